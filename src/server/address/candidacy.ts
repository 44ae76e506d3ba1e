/**
 * One server's part in holding one floating address (docs/design/address.md).
 *
 * Invariant: keepalived does not start before the address is known to be free or held by another candidate.
 */

import { parseRange } from '../../core/auth/ip-address.ts'
import type { AddressPlan, AddressReport } from '../../model/address/plan.ts'
import type { Timer } from '../../ports/clock.ts'
import { type Task, taskOf } from '../../ports/tasks.ts'
import { decide, fitness, isMajority, priorityOf } from './decide.ts'
import { delay, drainConnections } from './drain.ts'
import { GatewayWatch } from './gateway-watch.ts'
import { connectionMemoryMs, Peers } from './peers.ts'
import type { AddressEnv, Connection } from './ports.ts'
import { Unit } from './unit.ts'

const tickMs = 500
/** For the interfaces, a probe, and the gateway of a machine without clients. */
const slowTicks = 4
const listTicks = connectionMemoryMs / 4 / tickMs
/** A candidate that is silent for this long may be cut off. */
const lateMs = 1200
const unheardMs = 5000
/** The priority stays low until two holders have met after a partition. */
const cutOffMemoryMs = 5000
/** A packet may be lost, and Linux answers only one in 0.5 s on a connection. */
const resetPausesMs = [0, 600, 1400]
/** The remaining holder announces the address once a second. Until then, the clients' answers do not reach it. */
const ownResetPausesMs = [0, 550, 550, 550, 1400]
const releaseMs = 1000

export class Candidacy {
  plan: AddressPlan
  readonly #env: AddressEnv
  readonly #name: string
  readonly #onChange: () => void
  readonly #task: Task
  readonly #unit: Unit
  readonly #peers: Peers
  readonly #gateway: GatewayWatch
  #timer: Timer
  #ticks = 0
  /** This machine's address on the network of the floating one, and those of the other candidates. */
  #route: { readonly source: string; readonly peers: readonly string[] } | undefined
  #isCertified = false
  #isCleared = false
  /** The other host that answered the last probe. */
  #user: string | undefined
  #hasClients = false
  #newClients: Connection[] = []
  #cutOffMs = Number.NEGATIVE_INFINITY
  #handover: Promise<void> | undefined
  #phase: 'serving' | 'paused' | 'released' = 'serving'
  #isLeaving = false
  #isClosed = false

  /** `onChange` is called whenever the report may have changed. */
  constructor(env: AddressEnv, name: string, plan: AddressPlan, onChange: () => void) {
    this.plan = plan
    this.#env = env
    this.#name = name
    this.#onChange = onChange
    this.#task = taskOf(env, 'hold the floating address', { everyMs: tickMs })
    this.#gateway = new GatewayWatch(env, () => this.#act())
    this.#unit = new Unit(env, {
      onMove: () => this.#moved(),
      onClient: (connection) => this.#accepted(connection),
      onProbed: (user) => {
        this.#user = user
        this.#isCleared ||= user === undefined
      },
    })
    this.#peers = new Peers(
      env,
      name,
      () => this.plan,
      (hasReleased) => {
        if (hasReleased) this.#spawn(this.#resetClients())
        this.#act()
      },
    )
    this.#timer = env.clock.after(0, () => this.#tick())
  }

  get report(): AddressReport {
    const isSettled = this.#ticks * tickMs > unheardMs
    const names = isSettled ? this.#peers.others.map(({ name }) => name) : []
    return {
      address: this.plan.address,
      holds: this.#unit.holds,
      canHold: this.#fitness > fitness.unfit,
      problem: this.#ticks === 0 ? '' : this.#problem,
      isElsewhere: this.#ticks > 0 && this.#route === undefined,
      unheard: names.filter((name) => !this.#peers.heartbeatOf(name, unheardMs + this.#gateway.patienceMs)),
    }
  }

  checkGateway(): void {
    this.#spawn(this.#gateway.check(0, false))
  }

  /** Resolves when this machine no longer has the address, or no other can take it. */
  async leave(): Promise<void> {
    this.#isLeaving = true
    this.#act()
    await this.#handover
  }

  close(): void {
    this.#isClosed = true
    this.#timer.cancel()
    this.#unit.close()
    this.#peers.close()
    this.#task.close()
  }

  get #problem(): string {
    const { address } = this.plan
    if (this.#route === undefined) return `it has no interface on the network of ${address}`
    const found = this.#env.gateway.obstacle(address) || this.#unit.problem || this.#peers.problem
    if (found !== '' || this.#isCleared || this.#user === undefined) return found
    const advice = 'choose another address. If that is a server of this cluster, check the firewalls'
    return `${this.#user} already uses ${address}: ${advice}`
  }

  get #fitness(): number {
    const isPrepared = this.#isCleared && this.#isCertified && this.#route !== undefined && this.#unit.isUsable
    if (!isPrepared || !this.#gateway.isReady || this.#isLeaving) return fitness.unfit
    return this.plan.isInMaintenance ? fitness.lastResort : fitness.fit
  }

  get #decision(): ReturnType<typeof decide> {
    return decide({
      holds: this.#unit.holds,
      isGatewayReady: this.#gateway.isReady,
      own: this.#fitness,
      others: this.#peers.heartbeats(tickMs + this.#gateway.patienceMs).map((other) => other.fitness),
      candidates: this.plan.candidates.length,
    })
  }

  #spawn(work: Promise<void>): void {
    work.catch((error: unknown) => this.#task.failed(error))
  }

  #tick(): void {
    const { clock } = this.#env
    const nowMs = clock.monotonicMs()
    this.#timer = clock.after(tickMs, () => {
      this.#gateway.stalled(clock.monotonicMs() - nowMs - tickMs)
      this.#tick()
    })
    const isSlowTick = this.#ticks++ % slowTicks === 0
    if (isSlowTick || !this.#isCleared) this.#findRoute()
    if (!this.#isCleared) this.#clear(isSlowTick)
    if (!this.#isCertified) this.#spawn(this.#checkCertificate())
    const heard = this.#peers.heartbeats(lateMs).length
    if (!isMajority(heard, this.plan.candidates.length)) this.#cutOffMs = nowMs
    const isAtRest = !this.#hasClients && !this.#peers.haveClients && heard === this.#peers.others.length
    this.#spawn(this.#gateway.check(this.#unit.holds && !isAtRest ? 0 : slowTicks * tickMs, isAtRest))
    if (this.#hasClients && this.#ticks % listTicks === 0) this.#spawn(this.#shareClients())
    this.#act()
    this.#task.succeeded()
  }

  async #checkCertificate(): Promise<void> {
    const { gateway } = this.#env
    if (gateway.obstacle(this.plan.address) === '' && (await gateway.isCertified(this.plan.address)))
      this.#isCertified = true
  }

  /** A cluster may have its own network, so a candidate's advertised host is only a first guess. */
  #findRoute(): void {
    const { address, candidates } = this.plan
    const { host } = candidates.find(({ name }) => name === this.#name) ?? {}
    const networks = this.#env.network
      .interfaces()
      .map((cidr) => ({ source: cidr.split('/')[0] ?? '', contains: parseRange(cidr) }))
      .filter(({ source, contains }) => source !== address && contains?.(address) === true)
    // Another keepalived may add an address, and IPv6 adds temporary ones.
    const own = networks.find(({ source }) => source === host || source === this.#route?.source) ?? networks[0]
    const peers = this.#peers.others
      .map((other) => this.#peers.heartbeatOf(other.name)?.source || other.host)
      .filter((peer) => own?.contains?.(peer) === true)
    this.#route = own && { source: own.source, peers }
  }

  #clear(mayProbe: boolean): void {
    if (this.#route === undefined) return
    const holder = this.#peers.heartbeats(unheardMs).find(({ holds }) => holds)
    if (holder === undefined) return mayProbe ? this.#unit.probe(this.plan.address) : undefined
    this.#user = undefined
    // A new candidate that got no advertisements yet would take the address too.
    this.#isCleared = holder.advertisesTo.includes(this.#route.source)
  }

  #act(): void {
    if (this.#isClosed) return
    const { address, candidates } = this.plan
    const { source = '', peers = [] } = this.#route ?? {}
    const decision = this.#decision
    if (this.#isCleared && source !== '') this.#unit.want(address, source, peers, this.#env.gateway.ports)
    const position = candidates.findIndex(({ name }) => name === this.#name)
    const wasCutOff = this.#env.clock.monotonicMs() - this.#cutOffMs < cutOffMemoryMs
    const stands = decision !== 'release' && this.#phase !== 'released'
    const priority = stands ? priorityOf(position, candidates.length, wasCutOff) : 0
    this.#unit.lease(tickMs + this.#gateway.patienceMs, priority, this.#phase !== 'serving')
    this.#peers.beat({ holds: this.#unit.holds, fitness: this.#fitness, source, advertisesTo: peers })
    // A hung unit cannot give the address up, so the gateway would shed its connections without end.
    if (decision === 'hand-over' && !this.#unit.isHung)
      this.#handover ??= this.#handOver().catch((error: unknown) => this.#task.failed(error))
    this.#onChange()
  }

  async #handOver(): Promise<void> {
    const { clock, say } = this.#env
    const { address } = this.plan
    const enter = (phase: 'paused' | 'released'): void => {
      this.#phase = phase
      this.#act()
    }
    const isWanted = (): boolean => !this.#isClosed && this.#decision === 'hand-over'
    const isPaused = (): boolean => this.#unit.isPaused || !this.#unit.canPause
    try {
      const open = await drainConnections(this.#env, { address, isWanted, isPaused, pause: () => enter('paused') })
      if (!isWanted()) return
      if (open > 0) say(`the handover of ${address} breaks the connections that did not end in time (${open})`)
      enter('released')
      for (let waitedMs = 0; this.#unit.holds && waitedMs < releaseMs; waitedMs += 20) await delay(clock, 20)
    } finally {
      this.#phase = 'serving'
      this.#handover = undefined
    }
  }

  #moved(): void {
    const { holds } = this.#unit
    this.#env.say(`this machine ${holds ? 'now has' : 'no longer has'} the address ${this.plan.address}`)
    // The first clients may have come before the unit watched for them.
    this.#hasClients = holds
    this.#spawn(holds ? this.#shareClients() : this.#resetOwnClients())
    this.#spawn(this.#resetClients())
    this.#act()
  }

  #accepted(connection: Connection): void {
    this.#hasClients = true
    if (this.#newClients.push(connection) > 1) return
    this.#env.clock.after(0, () => this.#peers.share(this.#newClients.splice(0)))
  }

  async #shareClients(): Promise<void> {
    this.#hasClients = false
    const open = await this.#env.network.connections(this.plan.address, this.#env.gateway.ports)
    this.#hasClients ||= this.#unit.holds && open.length > 0
    this.#peers.share(open)
  }

  /** A client that waits for an answer from the former holder sends nothing, so it would wait until its own timeout. */
  async #resetClients(): Promise<void> {
    for (const pauseMs of resetPausesMs) {
      await delay(this.#env.clock, pauseMs)
      if (this.#isClosed || !this.#unit.holds) return
      this.#unit.reset(this.#peers.connections)
    }
  }

  /** Across a cut link, the remaining holder has not heard of the connections that this machine has accepted. */
  async #resetOwnClients(): Promise<void> {
    const open = await this.#env.network.connections(this.plan.address, this.#env.gateway.ports)
    for (const pauseMs of open.length > 0 ? ownResetPausesMs : []) {
      await delay(this.#env.clock, pauseMs)
      if (this.#isClosed || this.#unit.holds) return
      this.#unit.reset(open)
    }
  }
}

/** Servers with the real decisions in virtual time. The unit, keepalived and the gateway are models. */

import { Prng } from '../../../src/base/prng.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { AddressHolders } from '../../../src/meta/address/holders.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import { delay } from '../../../src/server/address/drain.ts'
import { FloatingAddress } from '../../../src/server/address/floating-address.ts'
import type { AddressGateway, AddressNetwork } from '../../../src/server/address/ports.ts'
import { SimProcess, simClock, World } from '../../../src/sim/world/clock.ts'
import { turns } from '../../../tools/turns.ts'

export const address = '10.0.0.10'

export class SimServer {
  readonly name: string
  readonly host: string
  readonly #site: SimSite
  interfaces: string[]
  floating!: FloatingAddress
  isReady = true
  isCertified = true
  isInMaintenance = false
  isCutOff = false
  dropsDatagrams = false
  stallsUntilMs = 0
  /** Each open connection, with the time at which its request ends. */
  readonly connections = new Map<string, number>()
  readonly resets = new Set<string>()
  readonly checks = { active: 0, passive: 0 }
  /** The connections that the kernel still lists after the address has gone. */
  stranded: string[] = []
  holds = false
  /** Its own address first, and then its peers. */
  wanted: string[] = []
  lease = { untilMs: 0, priority: 0, pauses: false }
  advertMs = 0
  onLine: ((line: string) => void) | undefined
  onDatagram: ((datagram: Uint8Array) => void) | undefined

  constructor(site: SimSite, number: number, clusterNetwork: string) {
    this.#site = site
    this.name = `m${number}`
    this.host = `${clusterNetwork}.${number}`
    this.interfaces = [`${this.host}/24`, `10.0.0.${number}/24`]
    this.start()
  }

  start(): void {
    const { clock } = this.#site
    const gateway: AddressGateway = {
      ports: [7480],
      obstacle: () => '',
      isCertified: async () => this.isCertified,
      isReady: async (isPassive) => {
        this.checks[isPassive ? 'passive' : 'active']++
        await delay(clock, Math.max(1, this.stallsUntilMs - clock.monotonicMs()))
        return this.isReady && !this.isCutOff
      },
      shedConnections: () => {
        for (const [one, endMs] of this.connections) if (endMs < clock.monotonicMs()) this.connections.delete(one)
      },
    }
    const env = { clock, crypto: nodeCrypto, gateway, network: this.#network(), say: () => undefined }
    this.floating?.close()
    this.floating = new FloatingAddress(env, this.name, () => this.checkIn())
  }

  checkIn(): void {
    if (!this.isCutOff) this.#site.leader.heard(this.name, address, this.floating.report)
  }

  accept(connection: string, forMs: number): void {
    this.connections.set(connection, this.#site.clock.monotonicMs() + forMs)
    this.onLine?.(`client ${connection}`)
  }

  tellState(): void {
    this.#site.soon(() => this.onLine?.(`state ${Number(this.holds)} ${Number(this.lease.pauses)} ok`))
  }

  #network(): AddressNetwork {
    return {
      interfaces: () => this.interfaces,
      connections: async () => [...this.connections.keys(), ...this.stranded],
      connectUnit: (onLine) => {
        this.onLine = onLine
        const close = (): void => void Object.assign(this, { onLine: undefined, wanted: [] })
        return { send: (text) => text.split('\n').forEach((line) => this.#obey(line)), close }
      },
      listen: (onDatagram) => {
        this.onDatagram = onDatagram
        return {
          close: () => void (this.onDatagram = undefined),
          send: ({ name }, datagram) => {
            const to = this.#site.servers.find((one) => one.name === name)!
            if (!this.isCutOff && !to.isCutOff && !to.dropsDatagrams) this.#site.soon(() => to.onDatagram?.(datagram))
          },
        }
      },
    }
  }

  #obey(line: string): void {
    const site = this.#site
    const [kind, ...words] = line.split(' ')
    if (kind === 'want') this.wanted = words.slice(2)
    if (kind === 'reset') this.resets.add(words.join(' '))
    if (kind === 'probe') {
      const isUsed = (): boolean => site.isUsedElsewhere || site.holders.length > 0
      site.clock.after(1500, () => this.onLine?.(`probed ${address} ${isUsed() ? '02:00:00:00:00:01' : 'free'}`))
    }
    if (kind !== 'lease') return
    const [forMs, priority, pauses] = words.map(Number)
    this.lease = { untilMs: site.clock.monotonicMs() + forMs!, priority: priority!, pauses: pauses === 1 }
    this.tellState()
  }
}

export class SimSite {
  readonly #world = new World({ turns })
  readonly clock: Clock = simClock(this.#world, Object.assign(new SimProcess('site'), { alive: true }))
  readonly leader: AddressHolders = new AddressHolders(this.clock)
  readonly random: Prng
  readonly servers: SimServer[]
  isUsedElsewhere = false
  dropsVrrp = false
  /** How often a machine that clients reach has taken the address. */
  moves = 0
  /** The connections that were open when their machine gave the address up. */
  broken = 0

  constructor({ seed = 1, count = 3, clusterNetwork = '10.0.0' } = {}) {
    this.random = new Prng(seed)
    this.servers = Array.from({ length: count }, (_, at) => new SimServer(this, at + 1, clusterNetwork))
    this.#every(100, () => this.#elect())
    this.#every(5000, () => this.servers.forEach((one) => one.checkIn()))
  }

  get holders(): SimServer[] {
    return this.servers.filter(({ holds, isCutOff }) => holds && !isCutOff)
  }

  get findings(): string {
    return this.leader
      .status(address)
      .findings.map(({ code, summary }) => `${code}: ${summary}`)
      .join()
  }

  soon(action: () => void): void {
    this.clock.after(1 + this.random.below(20), action)
  }

  /** Sends the current plan, and lets time pass. Resolves to a holder. */
  async pass(ms: number): Promise<SimServer> {
    const candidates = this.servers.map(({ name, host }) => ({ name, host, port: 7400 }))
    for (const { floating, isInMaintenance } of this.servers)
      floating.follow({ address, candidates, key: new Uint8Array(32), isInMaintenance })
    await this.#world.run(this.#world.nowMs + ms, () => undefined)
    return this.holders[0]!
  }

  #every(ms: number, action: () => void): void {
    this.clock.after(ms, () => {
      action()
      this.#every(ms, action)
    })
  }

  /** VRRP without preemption. */
  #elect(): void {
    const nowMs = this.clock.monotonicMs()
    for (const one of this.servers.toSorted((a, b) => b.lease.priority - a.lease.priority)) {
      const reached = one.isCutOff || this.dropsVrrp ? [] : this.holders
      const heard = reached.filter(({ wanted }) => wanted.slice(1).includes(one.wanted[0]!))
      const stands = one.wanted.length > 0 && one.lease.priority > 0 && nowMs < one.lease.untilMs
      if (!stands || heard.length > 0) one.advertMs = nowMs
      const isBest = heard.every(({ lease }) => lease.priority < one.lease.priority)
      const holds = stands && (one.holds ? isBest : nowMs - one.advertMs >= 700)
      if (holds === one.holds) continue
      one.holds = holds
      this.moves += Number(holds && !one.isCutOff)
      this.broken += one.connections.size
      one.stranded = holds ? [] : [...one.connections.keys()]
      one.connections.clear()
      one.tellState()
    }
  }
}

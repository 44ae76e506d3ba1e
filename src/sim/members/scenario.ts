/**
 * The real member controller under crashes and partitions. One machine grows to three members, and then each of the
 * first three is replaced: after 30 minutes down, or by `machine remove`. Faults strike while a member changes.
 * Every fifth seed has two servers and a witness instead, which grow, shrink and are replaced.
 *
 * A client that knows only the first machine's address writes all the time. Checked at every entry: there is at most
 * one learner, and the voters fall below three only for a lost member or an operator's removal of a dead machine.
 */

import { equalBytes } from '../../base/bytes.ts'
import { replaceAfterMs } from '../../core/machines/choose-members.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import { History } from '../check/history.ts'
import { Invariants } from '../check/invariants.ts'
import type { SimContext } from '../cluster/context.ts'
import type { Timers } from '../cluster/meta-config.ts'
import { bystander, type RunSummary, SimRun } from '../cluster/run.ts'
import { SimNet } from '../world/net.ts'
import type { LoggedEvent } from '../world/sinks.ts'
import { Fleet } from './fleet.ts'
import type { MachinePlace, SimMachine } from './machine.ts'

/** Slow, so that half an hour takes few events. A member that is silent for 2 s counts as unreachable. */
export const slowTimers: Timers = {
  raft: { tickMs: 400, heartbeatTicks: 4, electionTicks: 10, electionSpreadTicks: 6, leaseReads: false },
  health: { heartbeatMs: 5000, suspectMs: 15_000, downMs: 30_000 },
}
const netFaults = { delayMinMs: 0.2, delayMeanMs: 2, lossRate: 0, duplicateRate: 0 }
const bucket = 'members'
/** Covers a new member that stalls, the delay before its next attempt, and a wait that an election has restarted. */
const settleMs = 2 * replaceAfterMs
const failures = ['dies', 'is cut off'] as const
const removals = ['dies and is removed', 'is removed'] as const
const pairChanges = ['grows and shrinks', 'a server dies', 'the witness dies', 'a directory is lost'] as const
type Ending = (typeof failures | typeof removals)[number]

export class MembersScenario extends SimRun implements SimContext {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), netFaults)
  readonly scrubs = false
  readonly #fleet: Fleet = new Fleet(this, slowTimers)
  readonly invariants: Invariants = new Invariants([], new History())
  readonly #written = new Map<string, Uint8Array>()
  readonly #plan: string[] = []
  #votersMin = 1
  /** While false, no request may fail. */
  #hasFaults = false
  #pauseMs = 200
  #strikesLeft = 0
  #isStriking = false
  /** The machine whose member is being replaced. */
  #ending: SimMachine | undefined
  /** A machine that stays cut off. */
  #isolated: SimMachine | undefined

  #place(): MachinePlace {
    const number = this.#fleet.machines.length + 1
    return { name: `h${number}`, host: `10.0.0.${number}`, zone: 'z1' }
  }

  protected async steps(): Promise<void> {
    const fleet = this.#fleet
    const first = await this.during('create the cluster', 60_000, () => fleet.init(this.#place()))
    const store = createClient(this.env(bystander('client')), { meta: [first.address], chunkBytes: 64 * 1024 })
    await this.during('create a bucket', 60_000, async () => {
      await store.admin.defaults.set({ replicas: 'grow' })
      await store.buckets.create(bucket)
      await this.#healthy(store)
    })
    this.#load(store).catch((error: unknown) => this.fail(error))
    await (this.options.seed % 5 === 3 ? this.#changePair(store) : this.#changeThree(store, first))
    await this.during('read everything after one more leader has failed', 300_000, async () => {
      fleet.leader?.crash()
      await fleet.sleep(60_000)
      for (const [key, body] of new Map(this.#written)) {
        if (!equalBytes(await (await store.get(bucket, key)).bytes(), body)) throw new Error(`${key} has other bytes`)
      }
    })
  }

  async #changePair(store: Store): Promise<void> {
    const fleet = this.#fleet
    await this.during('join a server and a witness', 300_000, async () => {
      await fleet.createToken('witness')
      for (const role of this.random.shuffle(['server', 'witness'] as const)) await this.#join(role)
      await this.#settled(() => true)
      await this.#healthy(store)
      // The first storage node has only its own member's address until a heartbeat tells it the others.
      await fleet.sleep(2 * slowTimers.health.heartbeatMs)
    })
    this.#hasFaults = true
    this.#pauseMs = 20_000
    for (const change of this.random.shuffle([...pairChanges, 'grows and shrinks' as const])) {
      this.#plan.push(change)
      this.#votersMin = 3
      await this.during(change, settleMs, async () => {
        await this.#changePairOnce(store, change)
        await this.#settled(() => fleet.peers.some(({ role }) => role === 'witness'))
        await this.#healthy(store)
      })
    }
  }

  /** Two servers with two disks each hold three replicas. */
  #join(role: 'server' | 'witness'): Promise<SimMachine> {
    return this.#fleet.join(this.#place(), { role, storageCount: 2 })
  }

  async #changePairOnce(store: Store, change: (typeof pairChanges)[number]): Promise<void> {
    const fleet = this.#fleet
    const { random } = this
    if (change === 'a directory is lost') return this.#dropDirectory()
    this.#strikesLeft = random.below(3)
    if (change === 'grows and shrinks') {
      await this.#join('server')
      await this.#settled(() => fleet.peers.every(({ role }) => role !== 'witness'))
      await this.#healthy(store)
      this.#strikesLeft = random.below(3)
    }
    const role = change === 'the witness dies' ? 'witness' : 'server'
    const { name } = random.pick(fleet.records.filter((record) => record.role === role))
    this.#ending = fleet.machines.find(({ place }) => place.name === name)
    if (change === 'grows and shrinks') return this.#remove(store, name)
    this.#ending?.crash()
    this.#votersMin = role === 'server' ? 1 : 2
    const steps = [() => this.#remove(store, name), () => this.#join(role)]
    for (const step of random.shuffle(steps)) {
      await fleet.sleep(random.between(0, 90_000))
      await step()
    }
  }

  async #changeThree(store: Store, first: SimMachine): Promise<void> {
    const fleet = this.#fleet
    const firstThree = [first]
    await this.during('grow to three members', 120_000, async () => {
      while (firstThree.length < 3) {
        firstThree.push(await fleet.join(this.#place()))
        await fleet.sleep(this.random.between(0, 20_000))
      }
      await this.#settled(() => true)
    })
    this.#votersMin = 3
    this.#hasFaults = true
    this.#pauseMs = 120_000
    // Each failure costs half an hour, so only every fourth seed has three.
    const kinds = this.options.seed % 4 === 0 ? [failures, failures, failures] : [failures, removals, removals]
    const endings = this.random.shuffle(kinds.map((kind) => this.random.pick<Ending>(kind)))
    for (const [at, machine] of this.random.shuffle(firstThree).entries()) {
      await this.#replace(store, machine, endings[at] as Ending)
    }
    if (this.random.chance(0.5)) {
      await this.during('replace a member at once', replaceAfterMs / 2, async () => {
        await this.#dropDirectory()
        await this.#healthy(store)
      })
    }
  }

  async #replace(store: Store, machine: SimMachine, ending: Ending): Promise<void> {
    const fleet = this.#fleet
    const { name } = machine.place
    this.#ending = machine
    this.#plan.push(`${name} ${ending}`)
    await this.during('join a spare machine', 300_000, async () => {
      await fleet.join(this.#place())
      await this.#healthy(store)
    })
    const id = machine.meta?.host.id ?? ''
    this.#strikesLeft = this.random.below(3)
    if (ending === 'is cut off') this.#isolate(machine)
    else if (ending !== 'is removed') machine.crash()
    if (ending === 'dies' || ending === 'is cut off') {
      // A machine that is cut off searches without pause, so it is off for most of the wait.
      await this.runFor(60_000)
      machine.crash()
      await this.runFor(replaceAfterMs - 61_000)
      if (ending === 'is cut off') machine.restart()
      if (fleet.records.filter(({ member }) => member !== undefined).length > 3)
        throw new Error(`${id} is replaced early`)
      await this.during(`replace ${id}`, settleMs, () => this.#settled((voters) => !voters.includes(id)))
    } else if (ending === 'dies and is removed') this.#votersMin = 2
    await this.during(`remove ${name}`, settleMs, async () => {
      await this.#remove(store, name)
      await this.#settled((voters) => !voters.includes(id))
      // A machine that returns finds that it was removed.
      this.#isolated = undefined
      fleet.heal()
      await this.#healthy(store)
    })
    this.#votersMin = 3
  }

  /** A fault can make the removal unsafe for a while, or leave its outcome unknown. */
  async #remove(store: Store, name: string): Promise<void> {
    for (;;) {
      try {
        await store.admin.machines.remove(name)
        return
      } catch (error) {
        if (!isStoreError(error) || error.code === 'INTERNAL') throw error
        if (error.code === 'NOT_FOUND') return
        this.world.note('operator', error.message)
      }
      await this.#fleet.sleep(10_000)
    }
  }

  /** Resolves when the member is replaced. */
  async #dropDirectory(): Promise<void> {
    const machine = this.random.pick(
      this.#fleet.machines.filter(({ meta, isRunning }) => isRunning && meta !== undefined),
    )
    const id = machine.meta?.host.id ?? ''
    this.#plan.push(`${id} loses its directory`)
    this.#votersMin = 2
    this.#strikesLeft = this.random.below(2)
    machine.loseMeta()
    await this.#settled((voters) => !voters.includes(id))
  }

  #isolate(machine: SimMachine): void {
    this.#isolated = machine
    this.#fleet.cutOff(machine)
  }

  async #settled(accepts: (voters: readonly string[]) => boolean): Promise<void> {
    for (;;) {
      const voters = this.#fleet.settledVoters
      if (!this.#isStriking && voters?.length === 3 && accepts(voters)) break
      await this.#fleet.sleep(1000)
    }
    this.#strikesLeft = 0
  }

  async #healthy(store: Store): Promise<void> {
    for (;;) {
      const status = await store.admin.status().catch(() => undefined)
      const running = this.#fleet.records.flatMap(({ storageIds }) => storageIds).length
      const up = status?.nodes.filter(({ health }) => health === 'up').length
      if (status?.verdict === 'healthy' && up === running) return
      this.world.note('operator', status?.summary ?? 'no status')
      await this.#fleet.sleep(5000)
    }
  }

  protected override logged({ event, level, fields }: LoggedEvent): void {
    // Every meta node may exit, so its errors are excused one by one.
    if (level === 'error') this.fail(new Error(`an error was logged: ${event} ${JSON.stringify(fields)}`))
    const isChange = event.startsWith('meta member') || event.startsWith('a learner has caught up')
    if (!isChange || this.#isStriking || this.#strikesLeft === 0 || !this.random.chance(0.6)) return
    this.#strikesLeft--
    this.#strike().catch((error: unknown) => this.fail(error))
  }

  /** Crashes or cuts off the leader or the newest machine for a while. Some last long enough to stall a learner. */
  async #strike(): Promise<void> {
    const { random } = this
    const fleet = this.#fleet
    this.#isStriking = true
    await fleet.sleep(random.pick([0, 5, 50, 3000]) * random.unit())
    const victim = random.chance(0.5) ? fleet.leader : fleet.machines.at(-1)
    if (victim?.isRunning === true) {
      const crashes = random.chance(0.5)
      this.#plan.push(`(${crashes ? 'crash' : 'cut'} ${victim.place.name})`)
      // The operator then removes a dead machine.
      if (victim === this.#ending) this.#votersMin = Math.min(this.#votersMin, 2)
      if (crashes) victim.crash()
      else fleet.cutOff(victim)
      await fleet.sleep(random.pick([2000, 20_000, 200_000]))
      if (crashes) victim.restart()
      fleet.heal()
      if (this.#isolated !== undefined) fleet.cutOff(this.#isolated)
    }
    this.#isStriking = false
  }

  async #load(store: Store): Promise<void> {
    const random = this.random.fork('load')
    for (let number = 0; ; number++) {
      const body = random.bytes(300)
      try {
        await store.put(bucket, `key-${number}`, body)
        this.#written.set(`key-${number}`, body)
      } catch (error) {
        if (!this.#hasFaults || !isStoreError(error)) throw error
      }
      await this.#fleet.sleep(random.between(0, this.#pauseMs))
    }
  }

  protected checkEvent(): void {
    const { last } = this.world
    for (const { meta } of this.#fleet.machines) {
      if (meta?.node === undefined || last !== meta.host) continue
      const { appliedIndex } = meta
      meta.check()
      if (meta.appliedIndex === appliedIndex) continue
      const { role, peers } = meta.node.status()
      if (role !== 'leader' || this.#fleet.leader?.meta !== meta) continue
      const learners = peers.filter((peer) => peer.role === 'learner').length
      const voters = peers.length - learners
      if (learners > 1 || voters < this.#votersMin || peers.length > 4) {
        throw new Error(`the cluster has ${voters} voters and ${learners} learners`)
      }
    }
  }

  protected summary(): RunSummary {
    const applied = this.invariants.highestApplied
    return { operations: this.#written.size, applied, plan: this.#plan.join(', '), volumeRecoveries: 0 }
  }

  protected failure(cause: Error): Error {
    return new Error(`${cause.message} (${this.#plan.join(', ')})`, { cause })
  }
}

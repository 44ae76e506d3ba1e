/**
 * Checks liveness with the default timers. Each machine has a meta node, a storage node and a client. Faults come one at
 * a time, so each has a bound on the stall of the clients, and an exact number of leader changes.
 * Odd seeds begin with slow hosts. The same bounds hold afterwards, because the timeouts shrink again.
 */

import { equalBytes } from '../../base/bytes.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Store } from '../../sdk/api/types.ts'
import { createClient } from '../../sdk/client.ts'
import { History } from '../check/history.ts'
import { Invariants } from '../check/invariants.ts'
import type { SimContext } from '../cluster/context.ts'
import { metaAddress, metaConfig, type Timers } from '../cluster/meta-config.ts'
import { MetaHost } from '../cluster/meta-host.ts'
import type { SimOptions } from '../cluster/outcome.ts'
import { bystander, type RunSummary, SimRun } from '../cluster/run.ts'
import { RealStorageHost } from '../cluster/storage-host.ts'
import type { SimProcess } from '../world/clock.ts'
import { SimNet } from '../world/net.ts'
import type { LoggedEvent } from '../world/sinks.ts'
import { handoverMs, type Machine, type PartitionFault, partitionFaults, processesOf } from './faults.ts'
import { slowHosts } from './slow-hosts.ts'

const timers: Timers = {
  raft: { tickMs: 25, heartbeatTicks: 2, electionTicks: 10, electionSpreadTicks: 6, leaseReads: false },
  health: { heartbeatMs: 500, suspectMs: 3000, downMs: 10_000 },
}
const diskTimes = { writeMs: 0.2, syncMs: 2, stallRate: 0, stallMs: 0 }
const netFaults = { delayMinMs: 0.2, delayMeanMs: 1, lossRate: 0, duplicateRate: 0 }
const bucket = 'live'
const chunkBytes = 64 * 1024
const faultsPerRun = 3
/** A machine that returns must be usable after this time, because the next fault then begins. */
const rejoinMs = 3000
/** Slow hosts may change the leader until the timeouts have grown, and not in the time after that. */
const adaptMs = 20_000
const slowMs = 60_000
/** The estimate of the delay is forgotten by then. */
const calmMs = 35_000

export class PartitionScenario extends SimRun implements SimContext {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), netFaults)
  readonly invariants: Invariants
  readonly scrubs = false
  readonly #meta: readonly string[]
  readonly #machines: readonly Machine[]
  /** When each client began its current put and get. */
  readonly #beganMs = new Map<Machine, number>()
  readonly #plan: string[] = []
  #exempt: readonly Machine[] = []
  #fault: PartitionFault | undefined
  #longestMs = 0
  #changes = 0
  #operations = 0

  constructor(options: SimOptions) {
    super(options)
    const count = this.random.pick([3, 3, 5])
    const hasZones = this.random.chance(0.5)
    this.#plan.push(`${count} machines in ${hasZones ? count : 1} zones`)
    this.#meta = Array.from({ length: count }, (_, i) => metaAddress(i))
    this.#machines = this.#meta.map((_, i) => {
      const location = { machine: `host${i + 1}`, zone: `z${hasZones ? i + 1 : 1}` }
      const times = { heartbeatMs: timers.health.heartbeatMs, metaSilenceMs: 5000 }
      const place = { ...location, ...times, id: `s${i + 1}`, address: `10.0.0.${i + 1}:7500`, meta: this.#meta }
      return {
        meta: new MetaHost(this, { ...metaConfig(i, count, timers), ...location, gcGraceMs: 900_000 }, diskTimes, {}),
        storage: new RealStorageHost(this, place, diskTimes, 1),
        client: bystander(`c${i + 1}`),
      }
    })
    const disks = this.#machines.flatMap(({ storage }) => storage.disks)
    this.invariants = new Invariants(disks, new History(), () => this.#leader?.meta.peek())
  }

  get #leader(): Machine | undefined {
    return this.#machines.find(({ meta }) => !meta.host.paused && meta.node?.status().role === 'leader')
  }

  protected override logged({ event, fields }: LoggedEvent): void {
    if (event === 'elected leader') this.#changes++
    if (event === 'node down' && this.#fault?.losesNode !== true) {
      this.fail(new Error(`a healthy node was declared down: ${JSON.stringify(fields)}`))
    }
  }

  #connect(env: Env): Store {
    return createClient(env, { meta: this.random.shuffle(this.#meta), chunkBytes })
  }

  protected async steps(): Promise<void> {
    for (const { meta, storage } of this.#machines) {
      meta.start()
      storage.start()
    }
    const { seed } = this.options
    const kinds = Object.entries(slowHosts)
    const [name, slowness] = (seed % 2 === 1 ? kinds[(seed >>> 1) % kinds.length] : undefined) ?? []
    const endSlowStart = this.random.fork('slow').chance(0.5) ? slowness?.(this.net, this.#machines) : undefined
    if (name !== undefined) this.#plan.push(endSlowStart ? `${name} from the start` : name)
    if (endSlowStart)
      await this.during('elect a leader on slow hosts', 45_000, () => this.until(() => this.#changes > 0))
    await this.during('form the cluster', endSlowStart ? 45_000 : 20_000, () =>
      this.#connect(this.env(bystander('admin'))).buckets.create(bucket),
    )
    await this.runFor(2000)
    for (const machine of this.#machines) this.#load(machine).catch((error: unknown) => this.fail(error))
    await this.runFor(1000)
    const leaderFirst = this.#machines.toSorted((a, b) => Number(b === this.#leader) - Number(a === this.#leader))
    if (slowness) await this.#runSlowly(endSlowStart ?? slowness(this.net, leaderFirst))
    const faults = Object.entries(partitionFaults)
    const failovers = faults.filter(([fault]) => fault === 'silent-leader')
    for (let i = 0; i < faultsPerRun; i++)
      await this.#inject(...this.random.pick(slowness && i === 0 ? failovers : faults))
  }

  /** As at any other time, no call may fail and no node may be declared down. */
  async #runSlowly(end: () => void): Promise<void> {
    await this.runFor(adaptMs)
    const [startMs, operations] = [this.world.nowMs, this.#operations]
    this.#changes = 0
    await this.runFor(slowMs)
    if ([...this.#beganMs.values()].some((beganMs) => beganMs < startMs)) throw new Error('a slow client is not served')
    this.#plan.push(`${this.#plan.pop()} serves ${this.#operations - operations} puts`)
    end()
    await this.runFor(calmMs)
    this.#checkChanges({ changes: 0 })
  }

  async #inject(name: string, fault: PartitionFault): Promise<void> {
    const { net, random, world } = this
    const leader = this.#leader
    const [first, ...rest] = random.shuffle(this.#machines.filter((one) => one !== leader))
    if (leader === undefined || first === undefined) throw new Error('no meta node leads')
    world.note('nemesis', `${name}, while ${leader.meta.host.id} leads`)
    this.#plan.push(name)
    this.#fault = fault
    this.#changes = 0
    this.#longestMs = 0
    this.#exempt = fault.strike({ net, leader, others: [first, ...rest] })
    await this.runFor(handoverMs)
    this.#checkChanges(fault)
    await this.runFor(random.between(1000, 10_000))
    net.heal()
    leader.meta.device.heal()
    for (const host of processesOf(leader)) if (host.paused) world.resume(host)
    world.note('nemesis', 'healed')
    await this.runFor(rejoinMs)
    this.#checkChanges(fault)
    this.#plan.push(`${this.#plan.pop()} stalls ${Math.round(this.#longestMs)} ms`)
    // Their calls may be in a long backoff.
    const healedMs = world.nowMs - rejoinMs
    await this.during('serve the clients that were cut off', handoverMs, () =>
      this.until(() =>
        this.#exempt.every((machine) => (this.#beganMs.get(machine) ?? world.nowMs) > healedMs + rejoinMs),
      ),
    )
  }

  #checkChanges({ changes }: Pick<PartitionFault, 'changes'>): void {
    if (this.#changes !== changes) throw new Error(`the leader changed ${this.#changes} times instead of ${changes}`)
  }

  #sleep(host: SimProcess, delayMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(delayMs, 'pause of a client', host, resolve))
  }

  /** Now and then the client starts anew, and must find the leader and get a lease during the fault. */
  async #load(machine: Machine): Promise<void> {
    const random = this.random.fork(machine.client.id)
    const env = this.env(machine.client)
    let store = this.#connect(env)
    for (let number = 0; ; number++) {
      const [key, body] = [`${machine.client.id}/${number}`, random.bytes(random.chance(0.05) ? 2 * chunkBytes : 500)]
      this.#beganMs.set(machine, this.#beganMs.get(machine) ?? this.world.nowMs)
      try {
        await store.put(bucket, key, body)
        const bytes = await (await store.get(bucket, key)).bytes()
        if (!equalBytes(bytes, body)) throw new Error(`${key} has other bytes than were put`)
        this.#operations++
        this.#beganMs.delete(machine)
      } catch (error) {
        // A leader below its reserve rejects puts until it has handed over.
        if (!isStoreError(error) || (error.code !== 'NO_SPACE' && !this.#exempt.includes(machine))) throw error
      }
      await this.#sleep(machine.client, random.between(50, 400))
      if (!random.chance(0.05)) continue
      store.close().catch((error: unknown) => this.fail(error))
      store = this.#connect(env)
    }
  }

  protected checkEvent(): void {
    for (const [machine, beganMs] of this.#beganMs) {
      if (this.#fault === undefined || this.#exempt.includes(machine)) continue
      this.#longestMs = Math.max(this.#longestMs, this.world.nowMs - beganMs)
      if (this.#longestMs > this.#fault.stallMs) {
        throw new Error(`${machine.client.id} is stalled for more than ${this.#fault.stallMs} ms`)
      }
    }
  }

  protected summary(): RunSummary {
    const applied = this.#leader?.meta.appliedIndex ?? 0
    return { operations: this.#operations, applied, plan: this.#plan.join(', '), volumeRecoveries: 0 }
  }

  protected failure(cause: Error): Error {
    return new Error(`${cause.message} (${this.#plan.join(', ')})`, { cause })
  }
}

/** One of two simulated sites: a cluster of real nodes on machines, whose committed changes go to the oracle. */

import type { Entry } from '../../core/raft/types.ts'
import type { Env } from '../../ports/env.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import { History } from '../check/history.ts'
import { Invariants } from '../check/invariants.ts'
import { ClientHost, type WorkerFactory } from '../cluster/client-host.ts'
import type { SimContext } from '../cluster/context.ts'
import { masterKeyOnly, metaConfig, type Timers } from '../cluster/meta-config.ts'
import { MetaHost } from '../cluster/meta-host.ts'
import type { SimRun } from '../cluster/run.ts'
import { RealStorageHost } from '../cluster/storage-host.ts'
import type { SimProcess, World } from '../world/clock.ts'
import type { SimNet } from '../world/net.ts'
import type { Seeded } from '../world/seed.ts'
import type { LoggedEvent } from '../world/sinks.ts'
import { LogReplay } from './log-replay.ts'
import { judgeChange } from './oracle/changes.ts'
import { fields, type Ledger, show } from './oracle/ledger.ts'
import { lifecycleDayMs, type SiteName, siteNames, type SitePlan } from './plan.ts'

/** Slow, because heartbeats would otherwise be most of a run's events. */
const timers: Timers = {
  raft: { tickMs: 100, heartbeatTicks: 2, electionTicks: 6, electionSpreadTicks: 4, leaseReads: false },
  health: { heartbeatMs: 600, suspectMs: 1400, downMs: 2500 },
}
const diskTimes = { writeMs: 0.2, syncMs: 2, stallRate: 0.002, stallMs: 300 }

/** Its processes share a clock and stop together. */
export interface Machine {
  readonly name: string
  readonly metas: readonly MetaHost[]
  readonly storages: readonly RealStorageHost[]
  readonly clients: ClientHost[]
}

export class Site implements SimContext {
  readonly name: SiteName
  readonly plan: SitePlan
  readonly world: World
  readonly net: SimNet
  readonly random: Seeded
  readonly invariants: Invariants
  readonly scrubs = false
  /** The addresses of the meta nodes. */
  readonly meta: readonly string[]
  readonly metas: readonly MetaHost[]
  readonly storages: readonly RealStorageHost[]
  readonly clients: ClientHost[] = []
  readonly machines: readonly Machine[]
  readonly #run: SimRun
  readonly #ledger: Ledger
  readonly #replay: LogReplay
  readonly #security: NodeSecurity

  constructor(run: SimRun, name: SiteName, ledger: Ledger, crypto: Crypto) {
    this.#run = run
    this.#ledger = ledger
    this.#replay = new LogReplay(ledger.count)
    this.name = name
    this.plan = ledger.plan[name]
    this.world = run.world
    this.net = run.net
    this.random = run.random.fork(`site ${name}`)
    this.#security = masterKeyOnly(crypto, this.random)
    this.metas = this.#createMetas()
    this.meta = this.metas.map(({ address }) => address)
    this.machines = this.plan.machines.map((nodes, machine) => this.#createMachine(machine, nodes))
    this.storages = this.machines.flatMap(({ storages }) => storages)
    const newest = (): MetaHost | undefined =>
      this.metas.find((meta) => meta.node !== undefined && meta.appliedIndex >= this.invariants.highestApplied)
    this.invariants = new Invariants(
      this.storages.flatMap(({ disks }) => disks),
      new History(),
      () => newest()?.peek(),
    )
    this.invariants.onEntry = (entry) => this.#committed(entry)
  }

  #address(machine: number, port: number): string {
    return `10.${siteNames.indexOf(this.name) + 1}.0.${machine + 1}:${port}`
  }

  #machineName(machine: number): string {
    return `${this.name}-host${machine + 1}`
  }

  #createMetas(): MetaHost[] {
    const { metas, hasWitness } = this.plan
    const peers = metas.map((machine, i) => ({
      id: `${this.name}-m${i + 1}`,
      address: this.#address(machine, 7400 + i),
    }))
    return peers.map(({ id, address }, i) => {
      const place = { id, listen: address, advertise: [address], peers, machine: this.#machineName(metas[i] ?? 0) }
      const witness = hasWitness && i === peers.length - 1
      return new MetaHost(
        this,
        { ...metaConfig(i, peers.length, timers), ...place, witness, lifecycleDayMs },
        diskTimes,
        {},
      )
    })
  }

  #createMachine(machine: number, nodes: readonly number[]): Machine {
    const name = this.#machineName(machine)
    const shared = { zone: 'rack1', machine: name, meta: this.meta, heartbeatMs: timers.health.heartbeatMs }
    const storages = nodes.map((disks, i) => {
      const place = { ...shared, id: `${this.name}-s${machine + 1}${i + 1}`, address: this.#address(machine, 7500 + i) }
      return new RealStorageHost(this, place, diskTimes, disks)
    })
    return { name, storages, metas: this.metas.filter((_, i) => this.plan.metas[i] === machine), clients: [] }
  }

  /** Puts a client process on one of the machines. */
  addClient(id: string, make: WorkerFactory): ClientHost {
    const client = new ClientHost(this, `${this.name}-${id}`, make)
    this.clients.push(client)
    this.random.pick(this.machines).clients.push(client)
    return client
  }

  get leader(): MetaHost | undefined {
    return this.metas.find((meta) => meta.node?.status().role === 'leader')
  }

  env(host: SimProcess, excused?: (event: LoggedEvent) => boolean): Env {
    const members = this.plan.hasWitness ? this.metas.slice(0, -1) : this.metas
    const security = members.some((meta) => meta.host === host) ? this.#security : undefined
    return { ...this.#run.env(host, excused), crypto: this.#security.crypto, security }
  }

  watch(check: () => void): void {
    this.#run.watch(check)
  }

  fail(error: unknown): void {
    this.#run.fail(error)
  }

  #committed(entry: Entry): void {
    const changes = this.#replay.apply(entry)
    this.invariants.digest('the oracle', entry.index, this.#replay.digest)
    for (const change of changes) {
      const versions = change.versions.map((version) => {
        const set = fields.filter((field) => show(version, field) !== show({}, field))
        return [version.name, version.versionId, ...set.map((field) => show(version, field))].join(' ')
      })
      this.world.note('oracle', `site ${this.name}, ${change.key}, by ${change.actor}: ${versions.join(' | ')}`)
      judgeChange(this.#ledger, this.name, change)
    }
  }
}

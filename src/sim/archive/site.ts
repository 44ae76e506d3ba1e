/** A cluster of real nodes: the one that is archived, or one that a point is restored into. */

import { refillPoint } from '../../archive/restore/refill-point.ts'
import { restorePoint } from '../../archive/restore/restore-point.ts'
import type { Archive, ArchiveEnv, Point } from '../../archive/types.ts'
import { equalBytes } from '../../base/bytes.ts'
import type { MetaConfig } from '../../config/types.ts'
import type { Env } from '../../ports/env.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { createClient } from '../../sdk/client.ts'
import { History } from '../check/history.ts'
import { Invariants } from '../check/invariants.ts'
import { chunkBytes } from '../clients/store-worker.ts'
import { killProcess, type SimContext } from '../cluster/context.ts'
import { masterKeyOnly, metaConfig, type Timers } from '../cluster/meta-config.ts'
import { MetaHost } from '../cluster/meta-host.ts'
import { type FaultKind, Nemesis } from '../cluster/nemesis.ts'
import { bystander, type SimRun } from '../cluster/run.ts'
import { RealStorageHost } from '../cluster/storage-host.ts'
import type { SimProcess, World } from '../world/clock.ts'
import type { SimNet } from '../world/net.ts'
import type { Seeded } from '../world/seed.ts'
import type { LoggedEvent } from '../world/sinks.ts'

/** Slow, because heartbeats would otherwise be most of a run's events. */
const timers: Timers = {
  raft: { tickMs: 200, heartbeatTicks: 2, electionTicks: 6, electionSpreadTicks: 4, leaseReads: false },
  health: { heartbeatMs: 1500, suspectMs: 5000, downMs: 10_000 },
}
const diskTimes = { writeMs: 0.2, syncMs: 2, stallRate: 0, stallMs: 0 }
const faultKinds: readonly FaultKind[] = ['crash-leader', 'crash-meta', 'crash-storage', 'power-loss', 'split', 'pause']

interface Tuning extends Pick<SimContext, 'diskSizes'> {
  readonly meta?: Partial<MetaConfig>
}

export class Site implements SimContext {
  readonly world: World
  readonly net: SimNet
  readonly random: Seeded
  readonly invariants: Invariants
  readonly scrubs = false
  readonly diskSizes: SimContext['diskSizes']
  /** Begins the names of its processes. */
  readonly prefix: string
  readonly meta: readonly string[]
  readonly metas: readonly MetaHost[]
  readonly storages: readonly RealStorageHost[]
  /** The master key file of each meta node. */
  readonly keyFiles: readonly Uint8Array[][]
  /** The process of `store`, which is exempt from faults. */
  readonly operator: SimProcess
  readonly store: Store
  readonly #run: SimRun
  readonly #security: NodeSecurity

  /** Site 0 is the original. The others have one machine. */
  constructor(run: SimRun, number: number, crypto: Crypto, masterKey: Uint8Array, tuning: Tuning = {}) {
    this.diskSizes = tuning.diskSizes
    this.#run = run
    this.world = run.world
    this.net = run.net
    this.random = run.random.fork(`site ${number}`)
    this.#security = masterKeyOnly(crypto, this.random)
    const prefix = number === 0 ? '' : `r${number}-`
    this.prefix = prefix
    const machines = number === 0 ? [1, 2, 3, 4] : [1]
    const peers = machines.slice(0, 3).map((i) => ({ id: `${prefix}m${i}`, address: `10.${number}.0.${i}:7400` }))
    const meta = peers.map(({ address }) => address)
    this.meta = meta
    this.keyFiles = peers.map(() => [masterKey])
    this.metas = peers.map(({ id, address }, at) => {
      const place = { id, listen: address, advertise: [address], peers, machine: `host${at + 1}` }
      return new MetaHost(this, { ...metaConfig(at, peers.length, timers), ...place, ...tuning.meta }, diskTimes, {})
    })
    this.storages = machines.map((i) => {
      const place = { id: `${prefix}s${i}`, zone: 'z1', machine: `host${i}`, address: `10.${number}.0.${i}:7500`, meta }
      return new RealStorageHost(
        this,
        { ...place, metaSilenceMs: 5000, heartbeatMs: timers.health.heartbeatMs },
        diskTimes,
        1,
      )
    })
    this.invariants = new Invariants(
      this.storages.flatMap(({ disks }) => disks),
      new History(),
    )
    this.operator = bystander(`${prefix}operator`)
    this.store = createClient(this.env(this.operator), { meta, chunkBytes })
  }

  get leader(): MetaHost | undefined {
    return this.metas.find((meta) => meta.node?.status().role === 'leader')
  }

  async start(): Promise<void> {
    for (const node of [...this.metas, ...this.storages]) node.start()
    const { clock } = this.env(this.operator)
    while (
      (await this.store.admin.status()).nodes.filter(({ health }) => health === 'up').length < this.storages.length
    ) {
      await sleep(clock, 300, new AbortController().signal)
    }
  }

  /** It crashes, pauses and separates the nodes. */
  nemesis(random: Seeded, meanMs: number): Nemesis {
    const { world, net, metas, storages } = this
    return new Nemesis({
      world,
      net,
      metas,
      storages,
      clients: [],
      kinds: faultKinds,
      addedKinds: [],
      random,
      meanMs,
      leader: () => this.leader?.host.id,
      intactCopies: () => 0,
      everOn: () => 0,
      operate: () => undefined,
    })
  }

  destroy(): void {
    for (const node of [...this.metas, ...this.storages]) node.crash()
    killProcess(this.operator, this.net)
  }

  env(host: SimProcess, excused?: (event: LoggedEvent) => boolean): Env {
    const keys = this.keyFiles[this.metas.findIndex((meta) => meta.host === host)]
    return { ...this.#run.env(host, excused), crypto: this.#security.crypto, security: keys && this.#securityOf(keys) }
  }

  #securityOf(keys: Uint8Array[]): NodeSecurity {
    const store = {
      add: async (key: Uint8Array): Promise<void> => {
        if (!keys.some((one) => equalBytes(one, key))) keys.push(key)
      },
      makeFirst: async (key: Uint8Array): Promise<void> => {
        keys.splice(0, keys.length, key, ...keys.filter((one) => !equalBytes(one, key)))
      },
    }
    return { ...this.#security, masterKey: keys[0], masterKeyFiles: { read: () => [...keys], store } }
  }

  watch(check: () => void): void {
    this.#run.watch(check)
  }

  fail(error: unknown): void {
    this.#run.fail(error)
  }
}

/** Restores a point into a site that was never started. Resolves to the cause, if data is missing. */
export async function restoreInto(
  env: ArchiveEnv,
  site: Site,
  from: {
    readonly archive: Archive
    readonly point: Point
    readonly points: readonly Point[]
    readonly signal: AbortSignal
  },
): Promise<string | undefined> {
  for (const meta of site.metas) {
    meta.host.alive = true
    await restorePoint(env, meta.stores(env.entropy), {
      ...from,
      node: meta.host.id,
      addresses: site.meta,
      replicas: 1,
    })
  }
  await site.start()
  return (await refillPoint(env, { ...from, store: site.store }))?.cause
}

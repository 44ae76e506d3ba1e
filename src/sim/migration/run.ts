/** A cluster of real nodes whose replicator migrates a bucket from an S3 store in memory, or copies one to it. */

import type { Env } from '../../ports/env.ts'
import type { OpenHttpClient } from '../../ports/http/client.ts'
import type { CreateDigest } from '../../ports/compute/digests.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import { Supervisor } from '../../replication/jobs/supervisor.ts'
import type { Operator, Route } from '../../replication/migration/admin/operator.ts'
import { migrationRunner } from '../../replication/migration/runner.ts'
import { offsiteRunner } from '../../replication/offsite/runner.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { createClient } from '../../sdk/client.ts'
import { History } from '../check/history.ts'
import { Invariants } from '../check/invariants.ts'
import { chunkBytes } from '../clients/store-worker.ts'
import type { SimWorker } from '../clients/workload.ts'
import { ClientHost } from '../cluster/client-host.ts'
import type { SimContext } from '../cluster/context.ts'
import { masterKeyOnly, metaAddress, metaConfig, type Timers } from '../cluster/meta-config.ts'
import { MetaHost } from '../cluster/meta-host.ts'
import { SimFailure, type SimOptions } from '../cluster/outcome.ts'
import { bystander, SimRun } from '../cluster/run.ts'
import { RealStorageHost } from '../cluster/storage-host.ts'
import type { MemoryBucket } from '../s3/bucket.ts'
import { MemoryS3 } from '../s3/store.ts'
import type { SimProcess } from '../world/clock.ts'
import { SimNet } from '../world/net.ts'
import type { LoggedEvent } from '../world/sinks.ts'
import { type ListingDefect, withDefect } from './listings.ts'

/** Slow, because heartbeats would otherwise be most of a run's events. */
const timers: Timers = {
  raft: { tickMs: 200, heartbeatTicks: 2, electionTicks: 6, electionSpreadTicks: 4, leaseReads: false },
  health: { heartbeatMs: 1500, suspectMs: 5000, downMs: 10_000 },
}
const diskTimes = { writeMs: 0.2, syncMs: 2, stallRate: 0, stallMs: 0 }
const quietNet = { delayMinMs: 0.5, delayMeanMs: 2, lossRate: 0, duplicateRate: 0 }

export abstract class MigrationRun extends SimRun implements SimContext {
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), quietNet)
  readonly scrubs = false
  readonly invariants: Invariants
  readonly metas: readonly MetaHost[]
  readonly replicator: ClientHost
  readonly s3: MemoryS3
  readonly source: MemoryBucket
  /** Its process is exempt from faults. */
  readonly operator: Operator
  readonly store: Store
  readonly bucket = 'copy'
  defect: ListingDefect | undefined
  /** Set it before the replicator starts. Without it, stated checksums are not verified. */
  digests: (() => Promise<CreateDigest>) | undefined
  readonly #openHttp: OpenHttpClient
  readonly #storages: readonly RealStorageHost[]
  readonly #meta: readonly string[]
  readonly #security: NodeSecurity

  constructor(options: SimOptions, crypto: Crypto, metaCount: number, disksPerNode = 1) {
    super(options)
    this.#security = masterKeyOnly(crypto, this.random)
    const meta = Array.from({ length: metaCount }, (_, i) => metaAddress(i))
    this.#meta = meta
    this.metas = meta.map((_, i) => new MetaHost(this, metaConfig(i, metaCount, timers), diskTimes, {}))
    this.#storages = [1, 2, 3].map((i) => {
      const place = { id: `s${i}`, zone: `z${i}`, address: `10.0.1.${i}:7500`, meta, metaSilenceMs: 5000 }
      return new RealStorageHost(this, { ...place, heartbeatMs: timers.health.heartbeatMs }, diskTimes, disksPerNode)
    })
    const disks = this.#storages.flatMap((storage) => storage.disks)
    this.invariants = new Invariants(disks, new History(), () => this.leader?.peek())
    const env = this.env(bystander('operator'))
    this.s3 = new MemoryS3({ ...env, crypto })
    this.source = this.s3.createBucket('source')
    this.#openHttp = withDefect(this.s3.openHttp, this.source, () => this.defect)
    this.store = createClient(env, { meta, chunkBytes })
    const signal = new AbortController().signal
    this.operator = { store: this.store, env: { ...env, crypto, openHttp: this.#openHttp }, signal }
    this.replicator = new ClientHost(this, 'repl', (own) => this.#replicate(own))
  }

  override env(host: SimProcess, excused?: (event: LoggedEvent) => boolean): Env {
    const security = /^m\d$/.test(host.id) ? this.#security : undefined
    return { ...super.env(host, excused), crypto: this.#security.crypto, security }
  }

  #replicate(env: Env): SimWorker {
    const drivers = { crypto: this.#security.crypto, openHttp: this.#openHttp }
    // A rule closes its client, and the process has one network.
    const net = { call: env.net.call.bind(env.net), open: env.net.open.bind(env.net), close: async () => {} }
    const connect = (): Store => createClient({ ...env, net }, { meta: this.#meta, chunkBytes })
    const runners = {
      migration: migrationRunner({ ...drivers, digests: this.digests }),
      replication: offsiteRunner(drivers, connect),
    }
    const store = createClient(env, { meta: this.#meta, chunkBytes })
    const supervisor = new Supervisor({ env, store, holder: 'replicator', runners })
    return { stopped: false, done: 0, trouble: '', run: () => supervisor.run(new AbortController().signal) }
  }

  get leader(): MetaHost | undefined {
    return this.metas.find((meta) => meta.node?.status().role === 'leader')
  }

  get route(): Route {
    return {
      source: { origin: this.s3.origin, bucket: 'source' },
      credentials: this.s3.credentials,
      bucket: this.bucket,
    }
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.operator.env.clock, delayMs, this.operator.signal)
  }

  protected async startCluster(): Promise<void> {
    for (const node of [...this.metas, ...this.#storages]) node.start()
    await this.during('start the cluster', 60_000, async () => {
      while ((await this.store.admin.status()).nodes.filter(({ health }) => health === 'up').length < 3)
        await this.sleep(500)
    })
    this.replicator.start()
  }

  protected checkEvent(): void {
    const { last } = this.world
    for (const meta of this.metas) if (last === undefined || last === meta.host) meta.check()
  }

  protected failure(cause: Error): Error {
    return new SimFailure(cause, [], { sdkClients: [], storage: 'real' })
  }
}

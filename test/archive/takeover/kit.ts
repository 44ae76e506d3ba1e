/** Two clusters of one machine in virtual time: the original, and one that is restored from its archive. */

import { restorePoint } from '../../../src/archive/restore/restore-point.ts'
import { newestSpecs, newSourceJob } from '../../../src/archive/restore/source-job.ts'
import { openArchive } from '../../../src/archive/store/open.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import type { ArchiveAccess, BucketAccess } from '../../../src/model/archive/place.ts'
import { type ArchiveSettings, newArchiveJob } from '../../../src/model/archive/spec.ts'
import type { Env } from '../../../src/ports/env.ts'
import { createArchives } from '../../../src/replication/archive/admin/archives.ts'
import type { Archives } from '../../../src/replication/archive/admin/types.ts'
import { markerIdOf } from '../../../src/replication/archive/directory/marker.ts'
import { takeOverWith } from '../../../src/replication/takeover/take-over.ts'
import type { TakeoverOptions } from '../../../src/replication/takeover/types.ts'
import { sleep } from '../../../src/sdk/call/scope.ts'
import { archiverHost, openFiles } from '../../../src/sim/archive/archiver.ts'
import { identityCompressor } from '../../../src/sim/archive/fakes.ts'
import { MemoryMountPoint } from '../../../src/sim/archive/mount-point.ts'
import { Site } from '../../../src/sim/archive/site.ts'
import type { ClientHost } from '../../../src/sim/cluster/client-host.ts'
import { bystander, type RunSummary, SimRun } from '../../../src/sim/cluster/run.ts'
import { MemoryS3 } from '../../../src/sim/s3/store.ts'
import type { SimProcess } from '../../../src/sim/world/clock.ts'
import { SimNet } from '../../../src/sim/world/net.ts'
import { turns } from '../../../tools/turns.ts'

const netFaults = { delayMinMs: 0.2, delayMeanMs: 1, lossRate: 0, duplicateRate: 0 }
const masterKey = new Uint8Array(32).fill(7)
const { signal } = new AbortController()

export class Clusters extends SimRun {
  /** How far all wall clocks have leapt. */
  #leaptMs = 0
  readonly net: SimNet = new SimNet(this.world, this.random.fork('net'), netFaults)
  readonly #env = { ...this.env(bystander('run')), crypto: nodeCrypto, compressor: identityCompressor }
  readonly s3: MemoryS3 = new MemoryS3(this.#env)
  readonly original: Site = new Site(this, 1, nodeCrypto, masterKey)
  readonly restored: Site = new Site(this, 2, nodeCrypto, masterKey)
  /** Both clusters have it. */
  readonly mountPoint: MemoryMountPoint = new MemoryMountPoint(this.#env)
  readonly originalsArchiver: ClientHost = archiverHost(this.original, 0, this.s3, nodeCrypto, this)
  /** The requests that could change the store, as `METHOD KEY`. */
  readonly writes: string[] = []
  readonly #s3Env = { ...this.#env, openHttp: this.s3.openHttp }
  readonly #script: (clusters: Clusters) => Promise<void>

  constructor(script: (clusters: Clusters) => Promise<void>) {
    super({ seed: 1, turns, chaosMs: 0, healMs: 0 })
    this.#script = script
    this.s3.intercept = ({ method, key }) =>
      void (!['GET', 'HEAD'].includes(method) && this.writes.push(`${method} ${key}`))
  }

  override env(host: SimProcess): Env {
    const env = super.env(host)
    return { ...env, clock: { ...env.clock, wallMs: () => env.clock.wallMs() + this.#leaptMs } }
  }

  access(bucket = 'vault'): BucketAccess {
    return { place: { origin: this.s3.origin, bucket, prefix: '' }, credentials: this.s3.credentials }
  }

  archivesOf({ store }: Site): Archives {
    return createArchives(store, () => Promise.resolve(this.#s3Env))
  }

  async addArchive(name: string, bucket: string, settings: Partial<ArchiveSettings> = {}): Promise<void> {
    const created = this.s3.createBucket(bucket)
    if (settings.lockMs) created.enableObjectLock()
    await this.original.store.admin.jobs.create(newArchiveJob(name, this.access(bucket), settings))
  }

  /** Resolves to its id. */
  async makePoint(site: Site = this.original): Promise<string> {
    return (await this.archivesOf(site).run({ wait: true }))!.id
  }

  /** Ten minutes after the original's archiver has stopped. The restored cluster's own refills the data. */
  async restore(id: string, access: ArchiveAccess = this.access()): Promise<void> {
    this.originalsArchiver.crash()
    this.writes.length = 0
    this.leap(600_000)
    const files = openFiles(this.#env, this.s3, this.access(), signal)
    const archive = openArchive(this.#env, { files, masterKeys: [masterKey] })
    const list = await archive.points()
    const point = list.points.find((one) => one.id === id)!
    const { restored } = this
    const meta = restored.metas[0]!
    meta.host.alive = true
    const options = { archive, point, node: meta.host.id, addresses: restored.meta, replicas: 1, signal }
    const { archives } = await restorePoint(this.#env, meta.stores(this.#env.entropy), options)
    await restored.start()
    await restored.store.admin.jobs.create(
      newSourceJob(
        { ...list, access, point, markerId: await markerIdOf(files) },
        archives,
        await newestSpecs(archive, list),
      ),
    )
    archiverHost(restored, 0, this.s3, nodeCrypto, this).start()
    await this.sleep(3000)
  }

  /** Each step as `STATE SUBJECT NAME: TEXT`. */
  async takeOver(options: TakeoverOptions = {}, { store }: Site = this.restored): Promise<string[]> {
    const { steps } = await takeOverWith(store, this.#s3Env, options)
    return steps.map(({ state, subject, name, text }) => `${`${state} ${subject} ${name}`.trim()}: ${text}`)
  }

  leap(ms: number): void {
    this.#leaptMs += ms
  }

  sleep(delayMs: number): Promise<void> {
    return sleep(this.#env.clock, delayMs, signal)
  }

  protected steps(): Promise<void> {
    return this.during('run the test', 600_000, async () => {
      await this.original.start()
      await this.original.store.admin.version.raise()
      await this.original.store.buckets.create('photos')
      this.originalsArchiver.start()
      await this.#script(this)
    })
  }

  protected override logged(): void {}

  protected checkEvent(): void {}

  protected failure(cause: Error): Error {
    return cause
  }

  protected summary(): RunSummary {
    return { operations: 0, applied: 0, plan: '', volumeRecoveries: 0 }
  }
}

export function onClusters(script: (clusters: Clusters) => Promise<void>): () => Promise<void> {
  return async () => void (await new Clusters(script).run())
}

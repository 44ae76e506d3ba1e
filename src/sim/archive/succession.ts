/**
 * A point is restored while the original prunes, and the restored cluster takes the archive over. The original runs on,
 * or stands still in the middle of a write and returns days later. It may finish one change, and must then say why it stops.
 */

import { keepingPoint } from '../../archive/restore/restore-notes.ts'
import { restorePoint } from '../../archive/restore/restore-point.ts'
import { newSourceJob } from '../../archive/restore/source-job.ts'
import type { Archive, ArchiveEnv, ListedPoint, Point } from '../../archive/types.ts'
import { assert } from '../../base/assert.ts'
import { isDataFile, pointIdOf } from '../../core/archive/names.ts'
import type { ArchiveAccess } from '../../model/archive/spec.ts'
import { takeOverWith } from '../../replication/takeover/take-over.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { ClientHost } from '../cluster/client-host.ts'
import type { SimRun } from '../cluster/run.ts'
import type { MemoryRequest } from '../s3/answers.ts'
import type { MemoryS3 } from '../s3/store.ts'
import type { Seeded } from '../world/seed.ts'
import { archiverHost } from './archiver.ts'
import { Site } from './site.ts'

const leapMs = 25 * 3_600_000
/** Above the numbers of the sites that judge the points. */
const heirNumber = 255

export interface SuccessionParts {
  readonly run: SimRun
  readonly env: ArchiveEnv
  readonly original: Site
  /** The original's, which is not running. */
  readonly archiver: ClientHost
  readonly s3: MemoryS3
  readonly access: ArchiveAccess
  readonly archive: Archive
  readonly keyOf: (point: Point) => Uint8Array
  readonly leap: (ms: number) => void
  readonly count: (event: string) => void
}

/** What one confirmation of the owner allows. Undefined for a request that can harm no point. */
function changeOf({ method, key }: MemoryRequest): string | undefined {
  if (method === 'GET' || method === 'HEAD') return undefined
  if (isDataFile(key)) return method === 'DELETE' ? 'DELETE of files' : undefined
  return `${method} of ${pointIdOf(key) ?? key}`
}

export class Succession {
  /** The point whose content the restored cluster has. */
  restored: ListedPoint | undefined
  readonly #parts: SuccessionParts
  readonly #random: Seeded
  readonly #signal = new AbortController().signal
  readonly #lateChanges = new Set<string>()
  #phase: 'restore' | 'freeze' | 'takeover' | 'replaced' = 'restore'

  constructor(parts: SuccessionParts, random: Seeded) {
    this.#parts = parts
    this.#random = random
  }

  /** Call it for each request that reaches the store. */
  observe(request: MemoryRequest): void {
    const { run, archiver } = this.#parts
    const change = run.world.last === archiver.host ? changeOf(request) : undefined
    if (change === undefined) return
    if (this.#phase === 'replaced' && this.#lateChanges.add(change).size > 1)
      run.fail(new Error(`the replaced cluster goes on: ${[...this.#lateChanges].join(', ')}`))
    if (this.#phase !== 'freeze' || !this.#random.chance(0.3)) return
    this.#phase = 'takeover'
    // Its own clock stands still too, so it keeps its lease. Only the owner file can stop it.
    archiver.host.paused = true
    archiver.host.setRate(run.world.nowMs, 0.001)
    this.#parts.count('frozen originals')
  }

  async run(): Promise<void> {
    const { run, env, archive, archiver, original } = this.#parts
    const list = await archive.points()
    const point = this.#random.pick(list.points.filter(({ state }) => state === 'complete'))
    this.restored = point
    const heir = new Site(run, heirNumber, env.crypto, this.#parts.keyOf(point))
    const heirsArchiver = archiverHost(heir, 0, this.#parts.s3, env.crypto)
    const onFailure = (cause: string): void => run.fail(new Error(cause))
    await keepingPoint(
      env,
      { files: archive.files, pointId: point.id, holder: 'sim', afterMs: 0, onFailure },
      async () => {
        archiver.start()
        await this.#passDays(2, original)
        await this.#restore(heir, point)
        heirsArchiver.start()
        if (this.#random.chance(0.5)) await this.#untilRefilled(heir)
        await this.#takeOver(heir)
        await this.#untilRefilled(heir)
      },
    )
    await this.#passDays(this.#random.below(3), heir)
    archiver.host.setRate(run.world.nowMs, 1)
    if (archiver.host.paused) run.world.resume(archiver.host)
    await this.#until(async () =>
      (await original.store.admin.status()).codes.some(({ summary }) => summary.includes('has taken over')),
    )
    await this.#passDays(1, heir)
    const { clusterId } = await heir.store.admin.status()
    await this.#until(async () => (await heir.store.admin.status()).archives?.at(-1)?.point?.clusterId === clusterId)
    for (const one of [archiver, heirsArchiver]) one.crash()
    heir.destroy()
    this.#parts.count('takeovers')
  }

  async #restore(heir: Site, point: ListedPoint): Promise<void> {
    const { env, archive, access } = this.#parts
    const [meta] = heir.metas
    assert(meta !== undefined, 'a site has a meta node')
    heir.keyFiles[0]?.push(...archive.masterKeys())
    meta.host.alive = true
    const options = { archive, point, node: meta.host.id, addresses: heir.meta, replicas: 1, signal: this.#signal }
    const { archives } = await restorePoint(env, meta.stores(env.entropy), options)
    await heir.start()
    await heir.store.admin.jobs.create(newSourceJob({ ...(await archive.points()), access, point }, archives))
  }

  async #takeOver(heir: Site): Promise<void> {
    const { env, s3, leap } = this.#parts
    if (this.#random.chance(0.7)) this.#phase = 'freeze'
    // Pruning becomes due at the original.
    leap(leapMs)
    // The leader learns a node's clock from its next heartbeat, and would refuse the takeover until then.
    await sleep(env.clock, this.#random.between(3000, 12_000), this.#signal)
    const { steps } = await takeOverWith(heir.store, { ...env, openHttp: s3.openHttp }, { force: true })
    const left = steps.find(({ state }) => state !== 'done')
    if (left !== undefined) throw new Error(`the takeover leaves the ${left.subject}: ${left.text}`)
    this.#phase = 'replaced'
  }

  #untilRefilled({ store }: Site): Promise<void> {
    return this.#until(async () => (await store.chunks.refill.list({ from: 0, scans: false })).awaitedBytes === 0)
  }

  /** One machine cannot confirm a leap by itself. */
  async #passDays(days: number, { store }: Site): Promise<void> {
    for (let day = 0; day < days; day++) {
      this.#parts.leap(leapMs)
      await sleep(this.#parts.env.clock, 3000, this.#signal)
      await store.admin.confirmClock()
      await sleep(this.#parts.env.clock, 8000, this.#signal)
    }
  }

  async #until(isReached: () => Promise<boolean>): Promise<void> {
    while (!(await isReached())) await sleep(this.#parts.env.clock, 1000, this.#signal)
  }
}

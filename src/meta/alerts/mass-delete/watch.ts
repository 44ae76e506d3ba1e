/** Counts deletes and overwrites on the leader, and stores what the next leader must know (docs/design/alerts.md). */

import { emptyBytes, utf8 } from '../../../base/bytes.ts'
import { decode } from '../../../base/schema.ts'
import { BurstCounter, sizeOf } from '../../../core/meta/mass-delete/bursts.ts'
import {
  actorIdOf,
  afterMassDelete,
  afterRestores,
  habitMs,
  noMassDeletes,
  remainingMax,
  withBurst,
} from '../../../core/meta/mass-delete/judge.ts'
import { describeMassDelete, type GivenUp, massDeleteNotices } from '../../../core/meta/mass-delete/notices.ts'
import {
  type Actor,
  type Burst,
  type Displaced,
  type MassDelete,
  massDeleteKeys,
  type MassDeleteRecord,
  massDeleteRecord,
} from '../../../core/meta/mass-delete/schema.ts'
import { bucketsMax } from '../../../core/meta/objects/buckets.ts'
import type { Effect, Reply } from '../../../core/meta/schema/commands.ts'
import { queueOf, takesDefault } from '../../../core/meta/undo/read.ts'
import type { ArchiveStatus } from '../../../model/archive/status.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { onCluster, type Rights } from '../../access/rights.ts'
import { type LeaderContext, Worker } from '../../control/runtime/leader-context.ts'
import { lossOf } from '../../undo/loss.ts'

const tracksMax = 4096
/** A smaller burst is neither judged nor stored. */
const noticedMin = 10
const passMs = 250
/** A burst is stored whenever it has doubled, and otherwise this often while it grows. */
const saveMs = 60_000
const pageObjects = 500
/** Keeps the counting of a versioned bucket to a few percent of the leader's time. */
const restMsPerObject = 0.25
const noChanges: readonly Displaced[] = []

/** One actor in one bucket. The times are monotonic. */
interface Track {
  readonly bucket: string
  readonly counter: BurstCounter
  savedSize: number
  savedMs: number
  /** The index of the burst that is known to have hit most of the bucket. */
  massIndex: number
  restsUntilMs: number
}

export class MassDeleteWatch {
  readonly #context: LeaderContext
  readonly #worker: Worker
  /** The changes of clients wait here for the handler of their call. That of `erase` takes none. */
  readonly #changes = new WeakMap<Reply, Displaced[]>()
  readonly #tracks = new Map<string, Track>()
  readonly #grown = new Set<Track>()
  /** The stored records, oldest first. */
  readonly #records = new Map<string, MassDeleteRecord>()
  /** The objects that reverts have restored in each bucket with a finding. */
  readonly #restored = new Map<string, { restored: number; before: number }>()
  #isLoaded = false

  constructor(context: LeaderContext) {
    this.#context = context
    this.#worker = new Worker(context, 'watch for mass deletes', () => this.#pass())
  }

  async load(): Promise<void> {
    const entries = await this.#context.queries.entries({ ...massDeleteKeys.all(), limit: 2 * bucketsMax })
    const records = entries.map(({ key, value }) => ({ key, record: decode(massDeleteRecord, value) }))
    records.sort((a, b) => a.record.savedMs - b.record.savedMs)
    for (const { key, record } of records) this.#records.set(massDeleteKeys.bucketOf(key), record)
    this.#isLoaded = true
    if (this.#grown.size > 0) this.#worker.kick()
  }

  applied(reply: Reply, effects: readonly Effect[]): void {
    let changes: Displaced[] | undefined
    for (const effect of effects) {
      if (effect.kind !== 'displaced') continue
      if (effect.by === 'client') (changes ??= []).push(effect)
      else this.count({ kind: effect.by, accessKeyId: '', user: '' }, effect)
    }
    if (changes !== undefined) this.#changes.set(reply, changes)
  }

  /** In the order of the command's operations. A repeated command has none. */
  changesOf(reply: Reply): readonly Displaced[] {
    return this.#changes.get(reply) ?? noChanges
  }

  count(actor: Actor, change: Displaced): void {
    // A drill gives its bucket a period of its own.
    if (!takesDefault(change.bucket)) return
    const id = `${change.bucketNumber} ${actorIdOf(actor)}`
    const track = this.#tracks.get(id) ?? this.#addTrack(id, actor, change)
    if (track.counter.add(actor, change) < noticedMin) return
    this.#grown.add(track)
    this.#worker.kick()
  }

  restored(bucket: string): void {
    if (this.#records.get(bucket)?.finding?.isReverted !== false) return
    const counts = this.#restored.get(bucket) ?? { restored: 0, before: 0 }
    counts.restored++
    this.#restored.set(bucket, counts)
    this.#worker.kick()
  }

  /** Without `rights`, the reader may see everything. */
  notices(rights: Rights | undefined, archives: readonly ArchiveStatus[]): HealthFinding[] {
    return massDeleteNotices(this.#records, {
      nowMs: this.#wallMs(),
      numberOf: this.#numberOf,
      givenUp: this.#givenUp,
      archiveOf: (bucket) =>
        archives.find(({ point, settings }) => point !== null && !settings.excluded.includes(bucket))?.name,
      seesNames: (bucket) => !rights || (rights.allows(onCluster('holdfast:ReadAccess')) && rights.seesBucket(bucket)),
    })
  }

  readonly #numberOf = (bucket: string): number | undefined => this.#context.points.bucket(bucket)?.number

  readonly #givenUp = (name: string, { burst, startMs }: MassDelete): GivenUp | undefined => {
    const { points } = this.#context
    const number = burst.bucketNumber
    const loss = lossOf(points, { name, number }, { atMs: startMs - 1, prefix: '', exact: false }, this.#wallMs())
    if (loss === undefined) return undefined
    const hasVersions = this.#numberOf(name) === number && points.bucketSettings(name).versioning !== undefined
    const keeps = (queueOf(points.records, number)?.objects ?? 0) > 0
    return { loss, keepsAny: hasVersions || (keeps && loss.atLeast < sizeOf(burst)) }
  }

  #wallMs(): number {
    return Math.floor(this.#context.env.clock.wallMs())
  }

  #addTrack(id: string, actor: Actor, { bucket, bucketNumber, timeMs }: Displaced): Track {
    if (this.#tracks.size >= tracksMax) {
      const slowest = [...this.#tracks].sort(([, a], [, b]) => a.counter.leadAt(timeMs) - b.counter.leadAt(timeMs))
      for (const [other, track] of slowest.slice(0, tracksMax / 2)) this.#dropTrack(other, track)
    }
    // From the state, because writes do not wait for `load`.
    const saved = this.#context.points.records
      .get(massDeleteKeys.of(bucket), massDeleteRecord)
      ?.bursts.find((one) => one.bucketNumber === bucketNumber && actorIdOf(one.actor) === actorIdOf(actor))
    const track = { bucket, counter: new BurstCounter(saved), savedSize: 0, savedMs: 0, massIndex: 0, restsUntilMs: 0 }
    this.#tracks.set(id, track)
    return track
  }

  #dropTrack(id: string, track: Track): void {
    this.#tracks.delete(id)
    this.#grown.delete(track)
  }

  async #pass(): Promise<void> {
    if (!this.#isLoaded) return
    // The entry that has caused the pass is still being counted.
    await this.#context.turn()
    // A copy, because a track that grows meanwhile would keep the pass from ending.
    const grown = [...this.#grown]
    for (const track of grown) {
      if (track.restsUntilMs <= this.#context.nowMs() && this.#grown.delete(track)) await this.#judge(track)
    }
    await this.#endReverted()
    await this.#forgetOld()
    await this.#context.sleep(passMs)
    if (this.#grown.size > 0) this.#worker.kick()
  }

  async #judge(track: Track): Promise<void> {
    const { bucket, counter } = track
    if (counter.burst === undefined) return
    const burst = { ...counter.burst }
    const isMass = track.massIndex === burst.index || (await this.#hasHitMost(track, burst))
    if (isMass) track.massIndex = burst.index
    const before = this.#records.get(bucket) ?? noMassDeletes
    const after = isMass ? afterMassDelete(before, burst, this.#wallMs()) : before
    const nowMs = this.#context.nowMs()
    if (after === before && sizeOf(burst) < 2 * track.savedSize && nowMs < track.savedMs + saveMs) return
    await this.#save(bucket, withBurst(after, burst))
    track.savedSize = sizeOf(burst)
    track.savedMs = nowMs
    if (after.finding === undefined || after.finding.foundMs === before.finding?.foundMs) return
    this.#restored.delete(bucket)
    // The log keeps the command for the plan, which itself reports a loss.
    const facts = { numberOf: this.#numberOf, givenUp: () => undefined, archiveOf: () => undefined }
    const { cause, next } = describeMassDelete(bucket, after.finding, facts)
    this.#context.log.warn('mass delete', { summary: `${cause}: ${next}` })
  }

  async #hasHitMost(track: Track, burst: Burst): Promise<boolean> {
    const { points, queries } = this.#context
    const limit = remainingMax(burst)
    const bucket = points.bucket(track.bucket)
    if ((bucket?.number === burst.bucketNumber ? bucket.objects : 0) <= limit) return true
    if (limit < 0 || points.bucketSettings(track.bucket).versioning === undefined) return false
    // No counter has the current objects of a versioned bucket.
    let from: Uint8Array = emptyBytes
    for (let left = limit + 1; left > 0; left -= pageObjects) {
      const wanted = Math.min(left, pageObjects)
      const last = (await queries.objects(burst.bucketNumber, emptyBytes, from, wanted))[wanted - 1]
      if (last === undefined) return true
      from = utf8(`${last.key}\0`)
      this.#worker.progressed()
      await this.#context.turn()
    }
    track.restsUntilMs = this.#context.nowMs() + limit * restMsPerObject
    return false
  }

  async #endReverted(): Promise<void> {
    for (const [bucket, counts] of this.#restored) {
      const before = this.#records.get(bucket) ?? noMassDeletes
      if (before.finding === undefined || counts.restored === counts.before) continue
      const hasLoss = (this.#givenUp(bucket, before.finding)?.loss.atLeast ?? 0) > 0
      const after = afterRestores(before, { ...counts, hasLoss })
      counts.before = counts.restored
      if (after === before) continue
      await this.#save(bucket, after)
      if (after.finding?.isReverted === true) this.#restored.delete(bucket)
      for (const [id, track] of this.#tracks) if (track.bucket === bucket) this.#dropTrack(id, track)
    }
  }

  /** It has no timer, so that an idle cluster writes nothing. */
  async #forgetOld(): Promise<void> {
    for (const [bucket, { savedMs }] of this.#records) {
      if (this.#records.size <= bucketsMax && this.#wallMs() - savedMs <= habitMs) return
      await this.#save(bucket, undefined)
      this.#restored.delete(bucket)
    }
  }

  async #save(bucket: string, changed: MassDeleteRecord | undefined): Promise<void> {
    const record = changed && { ...changed, savedMs: this.#wallMs() }
    await this.#context.propose({ kind: 'saveMassDeletes', bucket, record })
    this.#records.delete(bucket)
    if (record !== undefined) this.#records.set(bucket, record)
    this.#worker.progressed()
  }
}

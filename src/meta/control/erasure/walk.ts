/**
 * One walk over a bucket or its queue: finds the groups of chunks that are due for conversion, and adds up what is left.
 *
 * Conversion and surveys use the same walk, so a survey shows no pending bytes exactly when there is nothing to convert.
 * The steps need not be consistent with each other, because `apply` checks each seal again.
 */

import { type Groupable, groupChunks, unfitReason } from '../../../core/erasure/grouping.ts'
import { walkStart } from '../../../core/meta/conversion/schema.ts'
import { versionIdOf } from '../../../core/meta/objects/versions.ts'
import type { ErasurePolicy } from '../../../core/meta/stripes/schema.ts'
import type { SkippedData } from '../../../model/erasure/progress.ts'
import type { Scheme, SkipReason } from '../../../model/erasure/scheme.ts'
import type { ChunkId } from '../../../model/ids.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { chunksOf, type ListedObject, objectsAt } from './object-chunks.ts'
import { fittedScheme } from './readiness.ts'
import type { SharedManifests } from './shared-manifests.ts'

export interface Candidate extends Groupable {
  readonly id: ChunkId
  readonly part: number
  readonly page: number
}

/** The data members of a future stripe, longest first. */
export interface Group {
  readonly bucket: number
  readonly manifest: string
  readonly m: number
  readonly data: readonly Candidate[]
}

/** The bytes of one object that stay replicated. */
type Skips = Partial<Record<SkipReason, number>>

interface Verdict {
  pendingBytes: number
  /** The part of `pendingBytes` that has no valid replica. */
  unreadableBytes: number
  readonly skips: Skips
  /** False if a chunk is shared or waits for a higher replica limit, because that can end. */
  isFinal: boolean
  awaitsRefill: boolean
}

/** Undefined is a point at which the caller may pause. */
export type Steps<Result = void> = AsyncGenerator<Group | undefined, Result, void>

export interface WalkParts {
  readonly context: LeaderContext
  readonly topology: Topology
  readonly shared: SharedManifests
  readonly settled: SettledManifests
}

/** The chunks that are grouped at once. Larger objects lose at most one narrow stripe for each window. */
const windowChunks = 1024
const manifestsMax = 65_536

/** Manifests with nothing left to convert. A manifest never changes, so later walks need not read its chunks. */
export class SettledManifests {
  #known = new Map<string, Skips>()

  /** A walk keeps the map that it began with, so that it cannot put an outdated verdict into a newer one. */
  get current(): Map<string, Skips> {
    if (this.#known.size >= manifestsMax) this.#evict()
    return this.#known
  }

  /** A policy has changed, or a stripe has returned to replicas. */
  clear(): void {
    this.#known.clear()
    this.#known = new Map()
  }

  /** Makes room, because deleted manifests stay in the map. */
  #evict(): void {
    for (const name of this.#known.keys()) {
      if (this.#known.size <= manifestsMax * 0.9) return
      this.#known.delete(name)
    }
  }
}

export class Walk {
  readonly startedMs: number
  pendingBytes = 0
  youngBytes = 0
  unreadableBytes = 0
  /** The wall time at which the next young object is due. */
  nextDueMs = Number.POSITIVE_INFINITY
  readonly #parts: WalkParts
  readonly #bucket: number
  readonly #afterMs: number
  readonly #scheme: Scheme
  readonly #settled: Map<string, Skips>
  readonly #skipped = new Map<SkipReason, { objects: number; bytes: number }>()
  /** Shared manifests that this walk has counted, with the bytes that it skipped for lack of a reference. */
  readonly #sharedBytes = new Map<string, number>()

  constructor(parts: WalkParts, bucket: number, policy: ErasurePolicy) {
    this.#parts = parts
    this.#bucket = bucket
    this.#afterMs = policy.afterMs
    this.#scheme = fittedScheme(parts.topology, policy)
    this.#settled = parts.settled.current
    this.startedMs = parts.context.env.clock.wallMs()
  }

  get skipped(): SkippedData[] {
    return [...this.#skipped].flatMap(([reason, totals]) => (totals.objects > 0 ? [{ reason, ...totals }] : []))
  }

  get hasShared(): boolean {
    return this.skipped.some(({ reason }) => reason === 'shared')
  }

  /** Reads the whole bucket. */
  async *steps(): Steps {
    for (let cursor = walkStart; cursor.range !== 'end';) {
      const { listed, next } = await objectsAt(this.#parts.context.queries, this.#bucket, cursor)
      for (const one of listed) if (!this.#skipIfSettled(one)) yield* this.#visit(one)
      cursor = next
      yield undefined
    }
  }

  /** Reads one object. True if nothing of it is left to convert once its groups are sealed. */
  async *stepsOf(listed: ListedObject): Steps<boolean> {
    return this.#skipIfSettled(listed) || (yield* this.#visit(listed))
  }

  /** If an object of this time is too young, notes when it is due. */
  isDue(modifiedMs: number): boolean {
    const dueMs = modifiedMs + this.#afterMs
    if (this.#afterMs === 0 || dueMs <= this.#parts.context.env.clock.wallMs()) return true
    this.nextDueMs = Math.min(this.nextDueMs, dueMs)
    return false
  }

  #skipIfSettled({ object: { chunks, size, manifest } }: ListedObject): boolean {
    const known = chunks < this.#scheme.m ? { 'too-small': size } : this.#settled.get(this.#nameOf(manifest))
    if (known !== undefined) this.#skip(known)
    return known !== undefined
  }

  #nameOf(manifest: string): string {
    return `${manifest}${this.#scheme.k}+${this.#scheme.m}`
  }

  #skip(skips: Skips, sign: 1 | -1 = 1): void {
    for (const [reason, bytes] of Object.entries(skips) as [SkipReason, number][]) {
      if (bytes === 0) continue
      const before = this.#skipped.get(reason) ?? { objects: 0, bytes: 0 }
      this.#skipped.set(reason, { objects: before.objects + sign, bytes: before.bytes + sign * bytes })
    }
  }

  async *#visit({ key, object }: ListedObject): Steps<boolean> {
    const { context, shared } = this.#parts
    const { manifest } = object
    const record = await context.queries.manifest(manifest)
    if (record?.state !== 'committed') return true
    const isShared = record.references > 1
    const reference = { bucket: this.#bucket, key, versionId: versionIdOf(object) }
    const isCovered = !isShared || (await shared.covers(manifest, record.references, reference))
    // Shared chunks count once. They are judged again only if this was their last missing reference.
    const counted = this.#sharedBytes.get(manifest)
    if (counted !== undefined && (counted === 0 || !isCovered)) return false
    const isDue = this.isDue(object.modifiedMs)
    const verdict = yield* this.#judge(manifest, record.chunks, isCovered && isDue)
    const { pendingBytes, unreadableBytes, skips, isFinal } = verdict
    if (counted === undefined) this.#skip(skips)
    else this.#skip({ shared: counted }, -1)
    if (isShared && (counted !== undefined || this.#sharedBytes.size < manifestsMax)) {
      this.#sharedBytes.set(manifest, isCovered ? 0 : pendingBytes)
    }
    if (pendingBytes === 0) {
      shared.forget(manifest)
      if (isFinal && this.#settled.size < manifestsMax) {
        this.#settled.set(this.#nameOf(manifest), skips)
      }
    } else if (isCovered) this.#addPending(verdict, isDue)
    else this.#skip({ shared: pendingBytes })
    return isFinal && (pendingBytes === 0 || (isCovered && isDue && unreadableBytes === 0))
  }

  #addPending({ pendingBytes, unreadableBytes }: Verdict, isDue: boolean): void {
    this.pendingBytes += pendingBytes
    if (isDue) this.unreadableBytes += unreadableBytes
    else this.youngBytes += pendingBytes
  }

  /** Yields the object's groups only if `mayConvert`. */
  async *#judge(manifest: string, chunks: number, mayConvert: boolean): Steps<Verdict> {
    const { context, topology } = this.#parts
    const verdict: Verdict = { pendingBytes: 0, unreadableBytes: 0, skips: {}, isFinal: true, awaitsRefill: false }
    const window: Candidate[] = []
    for await (const placed of chunksOf(context.queries, manifest, chunks)) {
      for (const { record, ...place } of placed) {
        if (record.stripe !== undefined) continue
        const { length, copies } = record
        const reason = record.references > 1 || record.pinned ? 'shared' : unfitReason(record, this.#scheme)
        if (reason === 'shared' || record.requested !== undefined) verdict.isFinal = false
        if (reason !== undefined) addSkip(verdict, reason, length)
        else if (topology.counted(record.replicas).length > 0) window.push({ ...place, length, copies })
        else {
          // It is left out, so that it does not keep its neighbours from a stripe.
          verdict.pendingBytes += length
          verdict.unreadableBytes += length
          verdict.awaitsRefill ||= record.awaitsRefill === true
        }
      }
      if (window.length >= windowChunks) {
        const rest = yield* this.#group(manifest, window.splice(0), verdict, mayConvert)
        // The next window may have partners for them.
        window.push(...rest.splice(0, windowChunks / 4))
        for (const { length } of rest) addSkip(verdict, 'too-small', length)
      }
      yield undefined
    }
    const rest = yield* this.#group(manifest, window, verdict, mayConvert)
    for (const { length } of rest) addSkip(verdict, 'too-small', length)
    return verdict
  }

  /** Returns the chunks that found no stripe. */
  async *#group(manifest: string, window: Candidate[], verdict: Verdict, mayConvert: boolean): Steps<Candidate[]> {
    const { stripes, rest } = groupChunks(window, this.#scheme)
    for (const data of stripes) {
      verdict.pendingBytes += data.reduce((sum, { length }) => sum + length, 0)
      // The chunks that a restore has yet to bring would make a narrow or uneven stripe a better one.
      const isBest = data.length === this.#scheme.k && data[0]?.length === data.at(-1)?.length
      if (mayConvert && (isBest || !verdict.awaitsRefill))
        yield { bucket: this.#bucket, manifest, m: this.#scheme.m, data }
    }
    return rest
  }
}

function addSkip({ skips }: Verdict, reason: SkipReason, bytes: number): void {
  skips[reason] = (skips[reason] ?? 0) + bytes
}

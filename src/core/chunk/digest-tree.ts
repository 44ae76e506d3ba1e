/**
 * Digests of sets of chunk ids that can be updated one id at a time (docs/design/repair.md, "Reconciliation").
 *
 * A digest is a count and two sums of the ids' hashes, each modulo 2^32. Digests can therefore be added and subtracted
 * in any order. The tree has one for each non-empty span of ids, at three sizes of span. The hash and the sizes are
 * part of the stored formats and of the protocol.
 */

import { type Schema, struct, uint } from '../../base/schema.ts'
import type { ChunkId } from '../../model/ids.ts'

export interface IdDigest {
  readonly count: number
  readonly low: number
  readonly high: number
}

/** Span `n` of a level starts at id `n * spanSize(level)`. */
export type SpanDigests = Map<number, IdDigest>

/** The spans of one level from `from` to before `to`. */
export interface SpanRange {
  readonly level: number
  readonly from: number
  readonly to: number
}

/** The non-empty spans of a range that lie before span `until`. */
export interface DigestPage {
  readonly digests: SpanDigests
  readonly until: number
}

export const idDigestSchema: Schema<IdDigest> = struct({ count: uint, low: uint, high: uint })
export const emptyDigest: IdDigest = { count: 0, low: 0, high: 0 }

/** Level 0 has the leaves. Each further level would cost `apply` one more write for each replica. */
export const digestLevels: readonly number[] = [0, 1, 2]
export const topLevel = 2
/** A span of the top level covers 65,536 leases, so there are few even if every chunk has a lease of its own. */
export const fanOut = 1024
/** A leaf is listed in one page of a report. */
export const leafIds = 4096

function spanSize(level: number): number {
  return leafIds * (1 << (10 * level))
}

export function spanOf(id: ChunkId, level: number): number {
  return Math.floor(id / spanSize(level))
}

export function firstIdOf(span: number, level: number): ChunkId {
  return Math.min(Number.MAX_SAFE_INTEGER, span * spanSize(level))
}

/** The number of spans of a level. */
export function spansEnd(level: number): number {
  return spanOf(Number.MAX_SAFE_INTEGER, level) + 1
}

/** The finalizer of MurmurHash3. A linear hash such as a CRC would give many sets of nearby ids the same sum. */
function mix(word: number): number {
  const first = Math.imul(word ^ (word >>> 16), 0x85ebca6b)
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35)
  return (second ^ (second >>> 16)) >>> 0
}

export function digestOfId(id: ChunkId): IdDigest {
  const upper = mix(Math.floor(id / 2 ** 32) ^ 0x9e3779b9)
  const low = mix((id >>> 0) ^ upper)
  return { count: 1, low, high: mix((low + upper) >>> 0) }
}

/** `a + times * b`, for a small integer `times`. */
export function addDigests(a: IdDigest, b: IdDigest, times: number = 1): IdDigest {
  return {
    count: (a.count + times * b.count) >>> 0,
    low: (a.low + times * b.low) >>> 0,
    high: (a.high + times * b.high) >>> 0,
  }
}

export function equalDigests(a: IdDigest, b: IdDigest): boolean {
  return a.count === b.count && a.low === b.low && a.high === b.high
}

/** Removes a span that becomes empty. */
export function addToSpan(digests: SpanDigests, span: number, digest: IdDigest, times: number = 1): void {
  const next = addDigests(digests.get(span) ?? emptyDigest, digest, times)
  if (equalDigests(next, emptyDigest)) digests.delete(span)
  else digests.set(span, next)
}

/** The digests of a set of ids, or of the changes to one, in memory. */
export class DigestTree {
  readonly #levels: SpanDigests[] = []

  level(level: number): SpanDigests {
    return (this.#levels[level] ??= new Map())
  }

  /** A `times` of -1 removes the id. */
  add(id: ChunkId, times: number = 1): void {
    const digest = digestOfId(id)
    for (const level of digestLevels) addToSpan(this.level(level), spanOf(id, level), digest, times)
  }

  /** Adds this tree's digests of the range to `digests`. */
  addTo(digests: SpanDigests, { level, from, to }: SpanRange): SpanDigests {
    for (const [span, digest] of this.level(level)) if (span >= from && span < to) addToSpan(digests, span, digest)
    return digests
  }

  /** By level, then by span. */
  entries(): { level: number; span: number; digest: IdDigest }[] {
    return digestLevels.flatMap((level) =>
      [...this.level(level)].sort(([a], [b]) => a - b).map(([span, digest]) => ({ level, span, digest })),
    )
  }
}

/**
 * Groups the chunks of one object into stripes, so that they take the least space.
 *
 * Parity is as long as the longest data member, so chunks of similar length belong together. Chunks of equal length
 * keep their order, which lets a degraded sequential read decode from its neighbours.
 */

import type { Scheme, SkipReason } from '../../model/erasure/scheme.ts'
import { limits } from '../../model/limits.ts'
import { parityLayout, savedBytesOf } from './parity-layout.ts'

export interface Groupable {
  readonly length: number
  /** The replication factor. */
  readonly copies: number
}

export interface Grouping<Chunk> {
  /** Each has m to k chunks, longest first. */
  readonly stripes: Chunk[][]
  /** These stay replicated. */
  readonly rest: Chunk[]
}

/** Why no stripe of the scheme can take this chunk, whatever its other members are. */
export function unfitReason({ length, copies }: Groupable, { k, m }: Scheme): SkipReason | undefined {
  if (copies - 1 > m) return 'more-replicas'
  if (k * (copies - 1) <= m) return 'no-saving'
  return parityLayout(Array<number>(m).fill(length)).length > limits.chunkBytesMax ? 'chunk-too-large' : undefined
}

/** Dynamic programming over the chunks in order of length: each one begins a stripe or stays replicated. */
export function groupChunks<Chunk extends Groupable>(chunks: readonly Chunk[], { k, m }: Scheme): Grouping<Chunk> {
  const sorted = [...chunks].sort((a, b) => b.length - a.length)
  /** For each position: the most that the chunks from there on can save, and the width of the stripe that begins. */
  const saved = Array<number>(sorted.length + 1).fill(0)
  const widths = Array<number>(sorted.length).fill(0)
  for (let at = sorted.length - 1; at >= 0; at--) {
    let best = saved[at + 1] as number
    for (let width = m; width <= Math.min(k, sorted.length - at); width++) {
      const own = savingOf(sorted.slice(at, at + width), m)
      const total = own + (saved[at + width] as number)
      if (own <= 0 || total < best) continue
      best = total
      widths[at] = width
    }
    saved[at] = best
  }
  const grouping: Grouping<Chunk> = { stripes: [], rest: [] }
  for (let at = 0; at < sorted.length;) {
    const width = widths[at] as number
    if (width === 0) grouping.rest.push(sorted[at] as Chunk)
    else grouping.stripes.push(sorted.slice(at, at + width))
    at += Math.max(1, width)
  }
  return grouping
}

/** 0 if the parity would be longer than a chunk may be. */
function savingOf(data: readonly Groupable[], m: number): number {
  return parityLayout(data.map(({ length }) => length)).length > limits.chunkBytesMax ? 0 : savedBytesOf(data, m)
}

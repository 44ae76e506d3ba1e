/**
 * Detects diverged state machines. Each node sends its state digest at every checkpoint (a multiple of
 * `checkpointEntries`) and compares its peers' digests. A peer that differs is reported. If a majority of full members
 * agree on another digest, this node's state is wrong, and it must stop leading and serving reads. At most a minority
 * can stop for this reason (docs/design/metadata.md).
 */

import type { NodeId } from '../../model/ids.ts'

/** Entries between two digests that are compared. */
export const checkpointEntries = 256
/** Checkpoints kept for this node and for each peer. Ours must reach back to what a slow follower reports. */
const ownMax = 256
const peerMax = 8

export interface Checkpoint {
  readonly index: number
  readonly digest: number
}

/** The first checkpoint in `first..last`, or `last` if there is none. */
export function checkpointEnd(first: number, last: number): number {
  return Math.min(last, Math.ceil(first / checkpointEntries) * checkpointEntries)
}

export class Digests {
  /** Digests by index, oldest first. */
  readonly #own = new Map<number, number>()
  readonly #peers = new Map<NodeId, Checkpoint[]>()
  #newest: Checkpoint | undefined

  get newest(): Checkpoint | undefined {
    return this.#newest
  }

  /** Records this node's digest at a checkpoint. */
  reached(index: number, digest: number): void {
    this.#newest = { index, digest }
    this.#own.set(index, digest)
    const oldest = this.#own.keys().next().value
    if (this.#own.size > ownMax && oldest !== undefined) this.#own.delete(oldest)
  }

  /** A snapshot replaced the state, so the old digests no longer apply. */
  replaced(): void {
    this.#own.clear()
    this.#newest = undefined
  }

  heard(id: NodeId, checkpoint: Checkpoint): void {
    const known = this.#peers.get(id) ?? []
    if (known.at(-1)?.index === checkpoint.index && known.at(-1)?.digest === checkpoint.digest) return
    known.push(checkpoint)
    if (known.length > peerMax) known.shift()
    this.#peers.set(id, known)
  }

  /** Members whose newest comparable digest differs from ours. */
  diverged(members: readonly NodeId[]): NodeId[] {
    return members.filter((id) => {
      const newest = this.#peers.get(id)?.findLast((item) => this.#own.has(item.index))
      return newest !== undefined && newest.digest !== this.#own.get(newest.index)
    })
  }

  /** The newest checkpoint at which a majority of `members` (which include this node) agree on another digest. */
  outvoted(members: readonly NodeId[]): { readonly index: number; readonly by: readonly NodeId[] } | undefined {
    const claims = this.diverged(members).flatMap((id) => this.#peers.get(id) ?? [])
    for (const { index, digest } of claims.toSorted((a, b) => b.index - a.index)) {
      const own = this.#own.get(index)
      if (own === undefined || own === digest) continue
      const by = members.filter((id) =>
        this.#peers.get(id)?.some((item) => item.index === index && item.digest === digest),
      )
      if (by.length > members.length / 2) return { index, by }
    }
    return undefined
  }
}

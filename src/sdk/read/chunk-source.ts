/**
 * The reply of a meta node that named some chunks. Asking for it again renews both their capabilities and their
 * locations, and needs only the right that the first reply needed.
 */

import { capabilityLifeMs } from '../../core/capability/keys.ts'
import type { Clock } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import { Capabilities } from '../transport/capabilities.ts'
import { targetsOf } from '../write/placements.ts'
import { type ChunkLocations, type ChunkSource, locate, type LocatedChunk } from './read-failures.ts'

export interface ChunksReply {
  readonly chunks: readonly holdfast.v1.ChunkRef[]
  readonly disks: readonly holdfast.v1.DiskAddress[]
  /** As in StatChunkReply. */
  readonly ruined?: boolean
}

/** Several reads share a renewal, so none of them may cancel it. The client's retry limit and its `close` end it. */
const uncancelled = new AbortController().signal

type FetchChunks = (signal: AbortSignal) => Promise<ChunksReply>
type FetchStripes = (ids: readonly number[], signal: AbortSignal) => Promise<readonly holdfast.v1.Stripe[]>

class ReplySource implements ChunkSource {
  readonly capabilities: Capabilities
  readonly chunks: LocatedChunk[]
  readonly #fetchStripes: FetchStripes | undefined
  /** The locations from the latest renewal. */
  #renewed: Map<number, ChunkLocations> | undefined

  constructor(clock: Clock, { chunks, disks }: ChunksReply, fetch: FetchChunks, fetchStripes?: FetchStripes) {
    this.#fetchStripes = fetchStripes
    this.capabilities = new Capabilities(clock, disks, async () => {
      const reply = await fetch(uncancelled)
      const targets = targetsOf(reply.disks)
      const isUnrecoverable = reply.ruined === true
      this.#renewed = new Map(
        reply.chunks.map((ref) => {
          const { candidates, stripe, awaitsRefill } = locate(ref, targets)
          return [ref.id, { candidates, stripe, isUnrecoverable, awaitsRefill }]
        }),
      )
      return reply.disks
    })
    const targets = targetsOf(disks)
    this.chunks = chunks.map((ref) => locate(ref, targets, this))
  }

  locationsOf(chunk: LocatedChunk): ChunkLocations {
    return this.#renewed?.get(chunk.id) ?? chunk
  }

  renewAhead(): void {
    const { capabilities } = this
    if (!capabilities.areIssued || capabilities.ageMs < capabilityLifeMs / 2) return
    this.refresh(capabilities.serial)
  }

  refresh(serial: number): void {
    this.capabilities.renew(serial).catch(() => undefined)
  }

  fetchStripes(ids: readonly number[]): Promise<readonly holdfast.v1.Stripe[]> {
    return this.#fetchStripes?.(ids, uncancelled) ?? Promise.resolve([])
  }
}

/**
 * Joins the chunks of a reply to their nodes and capabilities. `fetch` asks meta for the same chunks again, and
 * `fetchStripes` for the stripes of some of them.
 */
export function locateAll(
  clock: Clock,
  reply: ChunksReply,
  fetch: FetchChunks,
  fetchStripes?: FetchStripes,
): LocatedChunk[] {
  return new ReplySource(clock, reply, fetch, fetchStripes).chunks
}

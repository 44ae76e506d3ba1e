/**
 * Finds the stripes of chunks. One call to meta covers the following chunks of the page too, so a sequential read does
 * not wait for meta at every chunk. The answers expire like other locations.
 */

import { type ParityLayout, parityLayout } from '../../../core/erasure/parity-layout.ts'
import { erasureLimits } from '../../../model/erasure/scheme.ts'
import { StoreError } from '../../../model/errors.ts'
import { formatChunkId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { withSignal } from '../../call/scope.ts'
import { TtlCache } from '../../meta/ttl-cache.ts'
import type { ReplicaChoice } from '../../transport/replica-choice.ts'
import { locateAll } from '../chunk-source.ts'
import { type ChunkSource, locatedBytes, type LocatedChunk, locationsOf } from '../read-failures.ts'

export interface LocatedStripe {
  readonly k: number
  /** The k data members, and then the parity members. */
  readonly members: readonly LocatedChunk[]
  readonly layout: ParityLayout
  /** The positions of the members of which no disk has an intact replica. */
  readonly ruined: readonly number[]
  /** The positions of members that were missing or corrupt in a read. They are tried late. */
  readonly suspects: Set<number>
  /** The block checksums of data members by position, once they have matched the manifest's root. */
  readonly sums: Map<number, Uint8Array>
}

/** The stripe of each data member, by chunk id. */
type Answer = Promise<Map<number, LocatedStripe>>

/** A chunk's share of an answer: its own location, at most one parity member's, and its block checksums. */
const bytesPerChunk = 4 * locatedBytes

/** True if the chunk has no replica that is expected to answer. */
export function isAway(choice: ReplicaChoice, chunk: LocatedChunk): boolean {
  return locationsOf(chunk).candidates.every((candidate) => choice.isAway(candidate))
}

export class StripeLookup {
  readonly #clock: Clock
  readonly #choice: ReplicaChoice
  readonly #answers: TtlCache<string, Answer>
  /** Answers are kept apart by source, because they renew their capabilities under its right. */
  readonly #numbers = new WeakMap<ChunkSource, number>()
  #sources = 0

  constructor(clock: Clock, choice: ReplicaChoice) {
    this.#clock = clock
    this.#choice = choice
    this.#answers = new TtlCache(clock, () => bytesPerChunk)
  }

  #keyOf(source: ChunkSource, id: number): string {
    const number = this.#numbers.get(source) ?? this.#sources++
    this.#numbers.set(source, number)
    return `${number} ${id}`
  }

  /** Resolves to undefined if the chunk is in no stripe any more. Rejects with meta's error. */
  async find(chunk: LocatedChunk, signal: AbortSignal): Promise<LocatedStripe | undefined> {
    const { source, id } = chunk
    if (source === undefined) return undefined
    const answer = this.#answers.get(this.#keyOf(source, id)) ?? this.#ask(source, chunk)
    return (await withSignal(answer, signal)).get(id)
  }

  forget({ source, id }: LocatedChunk): void {
    if (source !== undefined) this.#answers.delete(this.#keyOf(source, id))
  }

  #ask(source: ChunkSource, chunk: LocatedChunk): Answer {
    const first = source.chunks.indexOf(chunk)
    const asked = source.chunks.slice(first, first + erasureLimits.lookupChunksMax)
    const keys = asked.map(({ id }) => this.#keyOf(source, id))
    const answer = this.#fetch(source, asked)
    for (const key of keys) this.#answers.set(key, answer)
    answer.catch(() => {
      for (const key of keys) if (this.#answers.get(key) === answer) this.#answers.delete(key)
    })
    return answer
  }

  async #fetch(source: ChunkSource, asked: readonly LocatedChunk[]): Answer {
    const { serial } = source.capabilities
    const found = new Map<number, LocatedStripe>()
    for (const reply of await source.fetchStripes(asked.map(({ id }) => id))) {
      const named = asked.find(({ id }) => reply.members.some((member) => member.id === id))
      if (named === undefined) continue
      const stripe = this.#locate(reply, source, named.id)
      for (const { id } of stripe.members.slice(0, stripe.k)) found.set(id, stripe)
    }
    if (asked.some((chunk) => this.#isOutdated(chunk, found.get(chunk.id)))) source.refresh(serial)
    return found
  }

  /** True if the chunk has returned to replicas, or is available again, since its source named it. */
  #isOutdated(chunk: LocatedChunk, stripe: LocatedStripe | undefined): boolean {
    const member = stripe?.members.find(({ id }) => id === chunk.id)
    if (member === undefined) return locationsOf(chunk).stripe !== undefined
    return isAway(this.#choice, chunk) && !isAway(this.#choice, member)
  }

  /** `chunk` is a member that `source` names. */
  #locate(reply: holdfast.v1.Stripe, source: ChunkSource, chunk: number): LocatedStripe {
    const members = locateAll(this.#clock, { chunks: reply.members, disks: reply.disks }, async () => {
      const again = (await source.fetchStripes([chunk])).find(({ id }) => id === reply.id)
      if (again !== undefined) return { chunks: again.members, disks: again.disks }
      throw new StoreError('UNAVAILABLE', `chunk ${formatChunkId(chunk)} has left its stripe: locate it again`)
    })
    const k = reply.dataMembers
    const layout = parityLayout(members.slice(0, k).map(({ length }) => length))
    return { k, members, layout, ruined: reply.ruined, suspects: new Set(), sums: new Map() }
  }
}

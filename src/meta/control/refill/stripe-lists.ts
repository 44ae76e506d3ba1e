/**
 * Lists the stripes that a restore can write directly: groups of chunks that await refill, in buckets whose policy has no delay.
 *
 * A chunk does not know its object, so this walks the buckets. The walk lives in the leader's memory, and another leader
 * begins it again. What it misses is refilled as replicas, and `apply` checks each stripe.
 */

import { type Groupable, groupChunks, unfitReason } from '../../../core/erasure/grouping.ts'
import { walkStart } from '../../../core/meta/conversion/schema.ts'
import { bucketsMax } from '../../../core/meta/objects/buckets.ts'
import type { ObjectRecord } from '../../../core/meta/schema/records.ts'
import { bucketErasureRecord, erasureKeys } from '../../../core/meta/stripes/schema.ts'
import { codedWritesVersion, type Scheme } from '../../../model/erasure/scheme.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { chunksOf, objectsAt } from '../erasure/object-chunks.ts'
import { fittedScheme } from '../erasure/readiness.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

type Listed = holdfast.v1.RefillStripe.$Properties
/** Each step reads a bounded number of records. */
type Steps = AsyncGenerator<Listed[], void, void>

interface Page {
  readonly stripes: Listed[]
  readonly next: number
}

const windowChunks = 1024
const pageStripes = 256
const pageSteps = 256
const pagesKept = 8

/** The policy by which a restore encodes the bucket's chunks, if it does. */
export function refillPolicy({ points, version }: LeaderContext, bucket: number): Scheme | undefined {
  const policy = points.records.get(erasureKeys.bucket(bucket), bucketErasureRecord)?.policy[0]
  return version >= codedWritesVersion && policy?.afterMs === 0 ? policy : undefined
}

export class StripeLists {
  readonly #context: LeaderContext
  readonly #topology: Topology
  /** By `from`. A repeated call gets the same page. */
  readonly #pages = new Map<number, { readonly steps: Steps; page?: Promise<Page> }>()

  constructor(context: LeaderContext, topology: Topology) {
    this.#context = context
    this.#topology = topology
  }

  page(from: number): Promise<Page> {
    const known = this.#pages.get(from)
    return known === undefined ? this.#read(this.#buckets()) : (known.page ??= this.#read(known.steps))
  }

  async #read(steps: Steps): Promise<Page> {
    const stripes: Listed[] = []
    for (let i = 0; i < pageSteps && stripes.length < pageStripes; i++) {
      const step = await steps.next()
      if (step.done === true) return { stripes, next: 0 }
      stripes.push(...step.value)
    }
    // Random, so that no other leader knows it.
    const next = 1 + Math.floor(this.#context.env.entropy.unit() * 2 ** 48)
    this.#pages.set(next, { steps })
    for (const old of [...this.#pages.keys()].slice(0, -pagesKept)) this.#pages.delete(old)
    return { stripes, next }
  }

  async *#buckets(): Steps {
    const { queries } = this.#context
    for (const { record } of await queries.buckets('', bucketsMax)) {
      const policy = refillPolicy(this.#context, record.number)
      if (policy === undefined) continue
      const scheme = fittedScheme(this.#topology, policy)
      if (this.#topology.members.count[scheme.unit] < scheme.k + scheme.m) continue
      for (let cursor = walkStart; cursor.range !== 'end';) {
        const { listed, next } = await objectsAt(queries, record.number, cursor)
        for (const { object } of listed)
          if (object.chunks >= scheme.m) yield* this.#object(record.number, object, policy, scheme)
        cursor = next
        yield []
      }
    }
  }

  async *#object(bucket: number, { manifest, chunks }: ObjectRecord, { k, m }: Scheme, fitted: Scheme): Steps {
    const { queries } = this.#context
    // A copy may be in a bucket with another policy. The converter finds that out.
    if ((await queries.manifest(manifest))?.references !== 1) return yield []
    const window: (holdfast.v1.RefillMember.$Properties & Groupable)[] = []
    const group = (): Listed[] =>
      groupChunks(window.splice(0), fitted).stripes.map((data) => {
        return { bucket, manifest, k, m, copies: Math.max(...data.map(({ copies }) => copies)), data }
      })
    for await (const placed of chunksOf(queries, manifest, chunks)) {
      for (const { record, ...place } of placed) {
        const { length, root, copies, references, pinned, requested, awaitsRefill } = record
        const isOwn = references === 1 && !pinned && requested === undefined
        if (awaitsRefill !== true || !isOwn || unfitReason(record, fitted) !== undefined) continue
        // Equal chunks then leave no rest.
        if (window.push({ ...place, length, root, copies }) === windowChunks - (windowChunks % fitted.k)) yield group()
      }
      yield []
    }
    yield group()
  }
}

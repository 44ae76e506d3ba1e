/**
 * The stripes of one page of fsck. A member without a replica is lost only if it holds data and its stripe cannot be
 * decoded. A parity chunk is never lost, and it belongs to the object of its stripe's data.
 */

import { parityLayout } from '../../../core/erasure/parity-layout.ts'
import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { readStripe, type Stripe } from '../../../core/meta/stripes/read.ts'
import {
  erasureKeys,
  memberIds,
  schemeOf,
  type StripeId,
  stripeRecord,
  type StripeRecord,
} from '../../../core/meta/stripes/schema.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Topology } from '../nodes/topology.ts'
import { isAwaited } from '../repair/checking.ts'
import { mayReturn } from '../repair/lost-chunks.ts'
import { redundancyOf } from '../repair/redundancy.ts'
import { exposureOf } from '../repair/spread/exposure.ts'
import { memberFactsOf } from '../repair/chunk-facts.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'

export interface ListedChunk {
  readonly chunk: ChunkId
  readonly record: ChunkRecord
}

/** True for a replica that this check has just found corrupt or missing. */
export type IsBad = (chunk: ChunkId, disk: DiskNumber) => boolean

export interface Loss {
  /** The records of the chunks that are away, and whose return would help. */
  readonly away: readonly ChunkRecord[]
  /** The data stays lost even if every disk returns. */
  readonly isRuined: boolean
  /** It is no loss yet: the disks that are starting or reporting should have the data. */
  readonly isChecking: boolean
}

type Mismatch = Required<Pick<holdfast.v1.StripeMismatch, 'stripe' | 'chunk' | 'problem'>>

const stripesAtOnce = 256
/** For one reply. */
const mismatchesMax = 2048

/** The members are read asynchronously, so they may be newer than the record. */
async function withMembers(
  { queries }: LeaderContext,
  listed: readonly { readonly id: StripeId; readonly record: StripeRecord }[],
): Promise<Stripe[]> {
  if (listed.length === 0) return []
  const chunks = await queries.chunks(listed.flatMap(({ record }) => memberIds(record)))
  let at = 0
  return listed.map(({ id, record }) => {
    const members = memberIds(record).map((member) => ({ id: member, chunk: chunks[at++] }))
    return { id, record, ...schemeOf(record), members }
  })
}

export class PageStripes {
  readonly #topology: Topology
  readonly #stripes: ReadonlyMap<StripeId, Stripe>
  readonly #isBad: IsBad

  private constructor(topology: Topology, stripes: readonly Stripe[], isBad: IsBad) {
    this.#topology = topology
    this.#stripes = new Map(stripes.map((stripe) => [stripe.id, stripe]))
    this.#isBad = isBad
  }

  /** Reads the stripes that these records name. */
  static async read(
    { context, topology }: { readonly context: LeaderContext; readonly topology: Topology },
    records: readonly (ChunkRecord | undefined)[],
    isBad: IsBad = () => false,
  ): Promise<PageStripes> {
    const listed = [...new Set(records.flatMap((record) => record?.stripe ?? []))].flatMap((id) => {
      const record = context.points.records.get(erasureKeys.stripe(id), stripeRecord)
      return record === undefined ? [] : [{ id, record }]
    })
    return new PageStripes(topology, await withMembers(context, listed), isBad)
  }

  /** Undefined for a replicated chunk, and for one that its stripe does not list. */
  of({ chunk, record }: ListedChunk): Stripe | undefined {
    const stripe = record.stripe === undefined ? undefined : this.#stripes.get(record.stripe)
    return stripe?.members.some(({ id }) => id === chunk) === true ? stripe : undefined
  }

  isParity(listed: ListedChunk): boolean {
    return this.of(listed)?.record.parity.includes(listed.chunk) === true
  }

  /** The chunk by which a manifest refers to this one: for parity a data member, and otherwise the chunk itself. */
  namedAs(listed: ListedChunk): ListedChunk {
    if (!this.isParity(listed)) return listed
    const data = this.of(listed)?.members.find(({ chunk }) => chunk !== undefined)
    return data?.chunk === undefined ? listed : { chunk: data.id, record: data.chunk }
  }

  /** Undefined if the chunk can be read or decoded, or is parity. */
  lossOf(listed: ListedChunk): Loss | undefined {
    if (listed.record.awaitsRefill || this.#isAvailable(listed) || this.isParity(listed)) return undefined
    const stripe = this.of(listed)
    // A replicated chunk is like a stripe that needs its only member.
    const members = stripe?.members.flatMap(({ id, chunk }) => (chunk ? [{ chunk: id, record: chunk }] : [])) ?? [
      listed,
    ]
    const away = members.filter((member) => !this.#isAvailable(member))
    const lacking = (stripe?.k ?? 1) - (members.length - away.length)
    if (lacking <= 0) return undefined
    const suffice = (returns: (one: ListedChunk) => boolean): boolean =>
      returns(listed) || away.filter(returns).length >= lacking
    const topology = this.#topology
    // Scripts and released clients take a result without losses to mean that no node has to be started.
    const runs = ({ disk }: { readonly disk: DiskNumber }): boolean =>
      topology.disks.get(disk)?.check?.phase !== 'stopped'
    return {
      away: away.map(({ record }) => record),
      isChecking: suffice(({ record }) => isAwaited(topology, record.replicas.filter(runs))),
      isRuined: !suffice((member) => this.#mayReturn(member)),
    }
  }

  /** True if an earlier member depends on the same node, or disk if they may share a node, so that the two count as one. */
  sharesNode(listed: ListedChunk): boolean {
    const { members = [], unit = 'node' } = this.of(listed) ?? {}
    const nodes = members.map(({ chunk }) => {
      const [only, other] = this.#topology.counted(chunk?.replicas ?? [])
      return only === undefined || other !== undefined ? undefined : only[unit]
    })
    const position = members.findIndex(({ id }) => id === listed.chunk)
    return nodes[position] !== undefined && nodes.indexOf(nodes[position]) < position
  }

  /** True if the failure of one of several machines would lose the chunk. One member stands for its stripe. */
  dependsOnMachine(listed: ListedChunk): boolean {
    const { chunk, record } = listed
    const stripe = this.of(listed)
    const facts =
      stripe &&
      memberFactsOf(
        stripe,
        stripe.members.findIndex(({ id }) => id === chunk),
      )
    return exposureOf(this.#topology, facts ?? { wanted: record.copies, replicas: record.replicas }).singleMachine
  }

  /** A replica pending deletion is still read if no other is left. */
  #isAvailable({ chunk, record: { copies, replicas } }: ListedChunk): boolean {
    const { counted, spared } = redundancyOf(this.#topology, { wanted: copies, replicas })
    return [...counted.map(({ disk }) => disk), ...spared].some((disk) => !this.#isBad(chunk, disk))
  }

  #mayReturn({ chunk, record }: ListedChunk): boolean {
    const notRead = record.replicas.filter(({ disk }) => !this.#isBad(chunk, disk))
    return mayReturn(notRead, this.#topology)
  }
}

/** For each parity chunk among `named`, the first data member of its stripe, which a manifest lists in its place. */
export async function parityByData(
  parts: Parameters<typeof PageStripes.read>[0],
  named: readonly ChunkId[],
): Promise<ReadonlyMap<ChunkId, readonly ChunkId[]>> {
  const byData = new Map<ChunkId, ChunkId[]>()
  if (named.length === 0) return byData
  const records = await parts.context.queries.chunks(named)
  const stripes = await PageStripes.read(parts, records)
  for (const [i, chunk] of named.entries()) {
    const record = records[i]
    const data = record === undefined ? chunk : stripes.namedAs({ chunk, record }).chunk
    if (data !== chunk) byData.set(data, [...(byData.get(data) ?? []), chunk])
  }
  return byData
}

function mismatchesOf(stripe: Stripe | undefined): Mismatch[] {
  if (stripe === undefined) return []
  const { data, isUnsealing } = stripe.record
  const parity = { length: parityLayout(data.map(({ length }) => length)).length, copies: 1 }
  const problemOf = (chunk: ChunkRecord | undefined, { length, copies }: typeof parity): string | undefined => {
    if (chunk === undefined) return 'the member has no chunk record'
    if (chunk.stripe !== stripe.id) return 'the chunk record of the member does not name the stripe'
    if (!isReferenced(chunk)) return 'the member is unreferenced, so it will be deleted'
    if (chunk.length !== length) return `the member has ${chunk.length} bytes instead of ${length}`
    const wanted = isUnsealing ? copies : 1
    return chunk.copies === wanted ? undefined : `the member has a target of ${chunk.copies} replicas, not ${wanted}`
  }
  return stripe.members.flatMap(({ id, chunk }, position) => {
    const problem = problemOf(chunk, data[position] ?? parity)
    return problem === undefined ? [] : [{ stripe: stripe.id, chunk: id, problem }]
  })
}

/**
 * Compares the stripes with ids from `from` to before `next` (0: all the rest) with their members' records. Synchronous
 * reads confirm each mismatch, because a stripe may change between the asynchronous ones.
 */
export async function checkStripes(
  context: LeaderContext,
  from: StripeId,
  next: StripeId,
): Promise<{ stripes: number; mismatches: Mismatch[] }> {
  const found = { stripes: 0, mismatches: [] as Mismatch[] }
  for (let at = from; ;) {
    const scanned = await context.queries.stripesFrom(at, stripesAtOnce)
    const listed = scanned.filter(({ id }) => next === 0 || id < next)
    found.stripes += listed.length
    for (const stripe of await withMembers(context, listed)) {
      if (found.mismatches.length >= mismatchesMax || mismatchesOf(stripe).length === 0) continue
      found.mismatches.push(...mismatchesOf(readStripe(context.points.records, stripe.id)))
    }
    if (listed.length < stripesAtOnce) return found
    at = (listed.at(-1)?.id ?? at) + 1
  }
}

/** Undefined unless the chunk still names a stripe that does not list it. */
export function strayMember({ points }: LeaderContext, chunk: ChunkId): Mismatch | undefined {
  const id = points.chunk(chunk)?.stripe
  if (id === undefined) return undefined
  const record = points.records.get(erasureKeys.stripe(id), stripeRecord)
  if (record === undefined) return { stripe: id, chunk, problem: 'the chunk names a stripe that has no record' }
  if (memberIds(record).includes(chunk)) return undefined
  return { stripe: id, chunk, problem: 'the chunk names a stripe that does not list it' }
}

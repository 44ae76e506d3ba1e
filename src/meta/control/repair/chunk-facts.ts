/** The inputs to repair decisions about a chunk. */

import type { MemberUnit, PlacedScheme } from '../../../model/erasure/scheme.ts'
import type { ChunkRecord, ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { readStripe, type Stripe } from '../../../core/meta/stripes/read.ts'
import type { ChunkId, DiskNumber, ZoneId } from '../../../model/ids.ts'
import type { MetaPoints } from '../../state/queries.ts'

export interface ChunkFacts {
  readonly wanted: number
  readonly replicas: readonly ReplicaRecord[]
  /** The disk that the balancer is moving a replica off. */
  readonly moving?: DiskNumber | undefined
  /** Set if only undo keeps the chunk. Chunks of different times share their facts, so only its presence counts. */
  readonly keptMs?: number | undefined
  /** Undefined for a replicated chunk. */
  readonly stripe?: StripeFacts | undefined
}

/** A stripe as one of its members sees it. */
export interface StripeFacts extends PlacedScheme {
  readonly isParity: boolean
  readonly isUnsealing: boolean
  /** The replicas of each member, in stripe order. A summary lists only those that are not `settled`. */
  readonly members: readonly (readonly ReplicaRecord[])[]
  /** This member's index in `members`. */
  readonly position: number
  /** Set in the facts that the repair queue keeps (stripes/summary.ts). */
  readonly summary?: StripeSummary
}

/** Why a member has to move: it shares its node or disk with another member, or its machine or zone with too many. */
export type Crowding = MemberUnit | 'machine' | 'zone'

export interface StripeSummary {
  /** The zones of the other members that have one valid replica, on a node or disk of their own. */
  readonly settled: readonly ZoneId[]
  /** Their machines, in an unrelated order. */
  readonly machines: readonly string[]
  /** Their nodes, likewise. */
  readonly nodes: readonly string[]
  readonly crowding: Crowding | undefined
  /** The nodes or disks of the settled members. Undefined in a cluster so large that few stripes would share them. */
  readonly places: string | undefined
}

/** The facts of a chunk with this record. For a member, it reads the stripe from the applied state. */
export function factsOf(
  points: Pick<MetaPoints, 'records'>,
  chunk: ChunkId,
  { copies, replicas, stripe: id, keptMs }: Pick<ChunkRecord, 'copies' | 'replicas' | 'stripe' | 'keptMs'>,
): ChunkFacts {
  const stripe = id === undefined ? undefined : readStripe(points.records, id)
  const position = stripe?.members.findIndex((member) => member.id === chunk) ?? -1
  if (stripe === undefined || position < 0) return { wanted: copies, replicas, keptMs }
  const facts = stripeFactsOf(stripe, position)
  const members = facts.members.map((listed, i) => (i === position ? replicas : listed))
  return { wanted: copies, replicas, keptMs, stripe: { ...facts, members } }
}

/** The facts of the member at `position`. */
export function memberFactsOf(stripe: Stripe, position: number, moving?: DiskNumber): MemberFacts {
  const chunk = stripe.members[position]?.chunk
  const facts = stripeFactsOf(stripe, position)
  return { wanted: chunk?.copies ?? 0, replicas: chunk?.replicas ?? [], moving, keptMs: chunk?.keptMs, stripe: facts }
}

export interface MemberFacts extends ChunkFacts {
  readonly stripe: StripeFacts
}

function stripeFactsOf({ k, m, unit, record, members }: Stripe, position: number): StripeFacts {
  const replicas = members.map(({ chunk }) => chunk?.replicas ?? [])
  return { k, m, unit, isParity: position >= k, isUnsealing: record.isUnsealing, members: replicas, position }
}

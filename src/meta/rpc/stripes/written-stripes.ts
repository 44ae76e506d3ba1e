/** What the leader checks of a writer's stripes, and adds to them, before it proposes their page or commit. */

import { stripeHealth, stripeSurvives } from '../../../core/erasure/stripe-health.ts'
import type { CommittedChunk } from '../../../core/meta/schema/commands.ts'
import { readStripe, type Stripe, storedCopiesOf } from '../../../core/meta/stripes/read.ts'
import { bucketErasureRecord, erasureKeys, type WrittenStripes } from '../../../core/meta/stripes/schema.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { codedWritesVersion, erasureLimits } from '../../../model/erasure/scheme.ts'
import { StoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import { boundedCount, exactBytes, safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { isGoodLayout } from '../../control/placement/place-stripes.ts'
import type { MetaPoints } from '../../state/queries.ts'
import type { Caller } from '../callers.ts'
import type { HandlerDeps } from '../deps.ts'
import { requireVersion } from '../proposals.ts'
import { requireLeader } from '../propose.ts'
import { chunkId, diskNumber } from '../requests.ts'

type WrittenStripe = WrittenStripes['stripes'][number]

interface Page {
  readonly bucket: string
  readonly copies: number
  readonly chunks: readonly CommittedChunk[]
}

export interface CheckedStripes {
  readonly coded: WrittenStripes
  readonly refusal: StoreError | undefined
}

function toStripe({ first, count, parity }: holdfast.v1.WrittenStripe): WrittenStripe {
  boundedCount(parity, 'stripe.parity', erasureLimits.parityMin, erasureLimits.parityMax)
  return {
    first: safeCounter(first, 'stripe.first', limits.pageChunksMax),
    count: safeCounter(count, 'stripe.count', erasureLimits.dataMax),
    parity: parity.map(({ id, root, replicas }) => {
      boundedCount(replicas, 'parity.replicas', 1, 1)
      const [{ disk, generation }] = replicas as [holdfast.v1.Replica]
      return {
        id: chunkId(id, 'parity.id'),
        root: exactBytes(root, 'parity.root', 8),
        disk: diskNumber(disk, 'replica.disk'),
        generation: safeCounter(generation, 'replica.generation'),
      }
    }),
  }
}

/** `apply` checks the rest. It cannot know how many machine failures the cluster's best layout survives. */
export async function checkStripes(
  deps: HandlerDeps,
  { bucket, copies, chunks }: Page,
  sent: readonly holdfast.v1.WrittenStripe[],
  caller: Caller,
): Promise<CheckedStripes> {
  boundedCount(sent, 'stripes', 1, limits.pageChunksMax / erasureLimits.parityMin)
  const stripes = sent.map(toStripe)
  requireLeader(deps)
  const { context, topology } = await caller.wait(deps.control.loadedLeader())
  requireVersion(codedWritesVersion, context.version)
  const { points } = deps.machine
  const number = points.bucket(bucket)?.number
  const policy =
    number === undefined ? undefined : points.records.get(erasureKeys.bucket(number), bucketErasureRecord)?.policy[0]
  const unit = policy === undefined ? 'node' : topology.placedScheme(policy).unit
  const isGood = ({ first, count, parity }: WrittenStripe): boolean => {
    const members = [...chunks.slice(first, first + count).flatMap(({ acks }) => acks.slice(0, 1)), ...parity]
    const places = members.flatMap(({ disk }) => topology.locationOf(disk) ?? [])
    return places.length > parity.length && isGoodLayout(context, topology, { m: parity.length, unit, copies }, places)
  }
  const message = 'a stripe is not committed: its disks are not spread widely enough: store replicas instead'
  const refusal = stripes.every(isGood)
    ? undefined
    : new StoreError('FENCED', message, { details: { reason: 'stripe-refused' } })
  const { zone, machine, node } = topology.members.count
  return { coded: { stripes, byDisk: unit === 'disk', domains: { zone, machine, node } }, refusal }
}

/** The chunks of the page that are no members of its stripes. */
export function replicatedOf(chunks: readonly CommittedChunk[], coded?: WrittenStripes): readonly CommittedChunk[] {
  if (coded === undefined) return chunks
  return chunks.filter((_, at) => !coded.stripes.some(({ first, count }) => at >= first && at < first + count))
}

export interface StripeProtection {
  readonly stripe: Stripe
  /** As for replicas: the failures of disks and of zones that it survives, plus one. 0 if it cannot be decoded. */
  readonly durable: number
  readonly zones: number
}

/** The stripes of these chunks, by the committed state. */
export function protectionsOf(
  { records }: MetaPoints,
  chunks: readonly (ChunkRecord | undefined)[],
): StripeProtection[] {
  const stripes = [...new Set(chunks.map((chunk) => chunk?.stripe))].flatMap((id) => readStripe(records, id) ?? [])
  return stripes.map((stripe) => {
    const copies = storedCopiesOf(records, stripe)
    const { isDecodable, spare } = stripeHealth(stripe.k, copies, stripe.unit)
    if (!isDecodable) return { stripe, durable: 0, zones: 0 }
    return { stripe, durable: Math.max(0, spare) + 1, zones: stripeSurvives(stripe.k, copies, 'zone') + 1 }
  })
}

/**
 * Admits the stripes that a writer has encoded itself, with the page of their data members (erasure rule 18).
 *
 * Invariants: a stripe is taken whole or not at all. Its members are new chunks of the writer's lease. The records are
 * those that a seal leaves.
 */

import { codedWritesVersion } from '../../../model/erasure/scheme.ts'
import { formatChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { parityLayout, savedBytesOf } from '../../erasure/parity-layout.ts'
import { grantedCopies } from '../defaults/read.ts'
import type { Intake } from '../objects/acks.ts'
import { demand, refuse } from '../refuse.ts'
import { getChunk } from '../replicas/chunks.ts'
import { isSpent } from '../replicas/spent-ids.ts'
import type { CommittedChunk } from '../schema/commands.ts'
import type { Transaction } from '../view.ts'
import { checkShape, checkSpread, createStripe, type NewMember, putMember } from './create.ts'
import type { StripeRecord, WrittenStripes } from './schema.ts'
import { getBucketErasure } from './totals.ts'

/** Whom the stripes of a page belong to. `manifest` is that of the whole object, also for a part. */
export interface CodedPage extends WrittenStripes {
  readonly bucket: number
  readonly manifest: string
}

/** The writer answers this refusal by storing replicas. */
function mustHold(condition: boolean, problem: string): asserts condition {
  if (!condition) refuse('FENCED', `a stripe is not committed: ${problem}: store replicas instead`, 'stripe-refused')
}

/** Returns the disk failures that each data member survives, plus one, by its position in the page. */
export function takeStripes(
  tx: Transaction,
  page: CodedPage,
  chunks: readonly CommittedChunk[],
  intake: Intake,
): Map<number, number> {
  demand(tx.cluster().version >= codedWritesVersion, `written stripes need cluster version ${codedWritesVersion}`)
  const durable = new Map<number, number>()
  for (const { first, count, parity } of page.stripes) {
    const data = chunks.slice(first, first + count).map(dataMember)
    demand(data.length === count, 'a stripe names chunks beyond its page')
    const length = parityLayout(data.map((member) => member.length)).length
    takeStripe(
      tx,
      page,
      data,
      parity.map((member) => ({ ...member, length })),
      intake,
    )
    for (let at = first; at < first + count; at++) durable.set(at, parity.length + 1)
  }
  return durable
}

function dataMember({ id, length, root, acks, copying }: CommittedChunk): NewMember {
  const [ack] = acks
  const isAlone = ack !== undefined && acks.length === 1 && copying.length === 0
  demand(isAlone, `chunk ${formatChunkId(id)} is a member of a stripe: name exactly one replica`)
  return { id, length, root, ...ack }
}

function takeStripe(
  tx: Transaction,
  page: CodedPage,
  data: readonly NewMember[],
  parity: readonly NewMember[],
  intake: Intake,
): void {
  const members = [...data, ...parity]
  const { k, m } = checkShape(data, parity)
  for (const { id, length } of members) {
    const name = `chunk ${formatChunkId(id)}`
    demand(id >= intake.leaseId && id < intake.lease.end, `${name} is outside the lease: use ids of the lease`)
    demand(length <= limits.chunkBytesMax, `${name} cannot have ${length} bytes`)
    demand(getChunk(tx, id) === undefined, `${name} is in use: a member of a stripe needs a fresh id`)
    if (isSpent(tx, intake.lease, id))
      refuse('FENCED', `${name} was garbage-collected: write it again under a fresh id`)
  }
  const { copies } = intake
  const [policy] = getBucketErasure(tx, page.bucket).policy
  mustHold(policy?.m === m && policy.k >= k, 'the policy of the bucket has changed')
  mustHold(grantedCopies(tx, copies) === copies, 'its chunks wait for a higher replica limit')
  mustHold(m >= copies - 1, 'its replicas would tolerate more failures')
  const record: StripeRecord = {
    bucket: page.bucket,
    manifest: page.manifest,
    data: data.map(({ id, length }) => ({ id, length, copies })),
    parity: parity.map(({ id }) => id),
    isUnsealing: false,
    ...(page.byDisk && { byDisk: true }),
  }
  mustHold(savedBytesOf(record.data, m) > 0, 'it would save no space')
  checkSpread(tx, record, members, page.domains, mustHold)
  for (const member of members) putMember(tx, record, member, intake.commitId)
  createStripe(tx, record)
}

/**
 * Seals a stripe in one entry, so that no half-converted state exists (docs/RULES.md, rule 24).
 *
 * Invariants: a seal never lowers the number of disk failures that a chunk tolerates, and a stripe that spans several
 * zones, machines or nodes survives the loss of one. Its data members belong to one object and to nothing else.
 */

import { parityLayout, savedBytesOf } from '../../erasure/parity-layout.ts'
import { formatChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { openLease } from '../objects/leases.ts'
import { getManifest } from '../objects/manifests.ts'
import { demand, refuse } from '../refuse.ts'
import { getChunk } from '../replicas/chunks.ts'
import { putDeleting } from '../replicas/replicas.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { type ChunkRecord, pageRecord } from '../schema/records.ts'
import { getTable, partsNear } from '../uploads/table.ts'
import type { Transaction } from '../view.ts'
import { checkShape, checkSpread, createStripe, putMember } from './create.ts'
import { isBeingWritten, soundDisk } from './read.ts'
import { erasureKeys, memberIds, stripeRecord, type StripeRecord, type WrittenStripes } from './schema.ts'
import { getBucketErasure } from './totals.ts'

type Seal = Extract<Command, { kind: 'sealStripe' | 'sealDiskStripe' }>
type DataMember = Seal['data'][number]

function mustHold(condition: boolean, problem: string): asserts condition {
  if (!condition) refuse('CONDITION_FAILED', `the stripe is not sealed: ${problem}`)
}

/** A repeated command changes nothing. */
export function sealStripe(tx: Transaction, body: Seal): void {
  const scheme = checkShape(body.data, body.parity)
  const ids = [...body.data, ...body.parity].map(({ id }) => id)
  const id = ids[scheme.k] as number
  const known = tx.get(erasureKeys.stripe(id), stripeRecord)
  if (known !== undefined && memberIds(known).join() === ids.join()) return
  mustHold(!tx.cluster().deletesHeld, 'deletes are suspended')
  const [policy] = getBucketErasure(tx, body.bucket).policy
  mustHold(policy?.m === scheme.m && policy.k >= scheme.k, 'the policy of the bucket has changed')
  const data = body.data.map((member) => ({ ...member, chunk: checkData(tx, body, member) }))
  const record: StripeRecord = {
    bucket: body.bucket,
    manifest: body.manifest,
    data: data.map((member) => ({ id: member.id, length: member.chunk.length, copies: member.chunk.copies })),
    parity: ids.slice(scheme.k),
    isUnsealing: false,
    ...(body.kind === 'sealDiskStripe' && { byDisk: true }),
  }
  mustHold(savedBytesOf(record.data, scheme.m) > 0, 'it would save no space')
  checkSpread(tx, record, [...body.data, ...body.parity], domainsOf(tx, body, data), mustHold)
  addParity(tx, body, record)
  for (const member of data) {
    const givenUp = member.chunk.replicas.filter(({ disk, state }) => disk !== member.disk && state !== 'missing')
    putDeleting(tx, member.id, { ...member.chunk, copies: 1, stripe: id }, givenUp)
  }
  createStripe(tx, record)
}

function checkData(tx: Transaction, body: Seal, member: DataMember): ChunkRecord {
  const name = `chunk ${formatChunkId(member.id)}`
  const chunk = getChunk(tx, member.id)
  mustHold(chunk !== undefined && isInObject(tx, body.manifest, member), `${name} is not part of a live object`)
  mustHold(chunk.stripe === undefined, `${name} is in a stripe already`)
  mustHold(chunk.requested === undefined, `${name} waits for a higher replica limit`)
  mustHold(chunk.keptMs === undefined, `${name} is still marked as kept`)
  mustHold(chunk.references === 1 && !chunk.pinned, `${name} is shared`)
  mustHold(body.parity.length >= chunk.copies - 1, `the replicas of ${name} tolerate more failures`)
  const isKept = chunk.replicas.some(({ disk, state }) => disk === member.disk && state === 'current')
  mustHold(isKept, `${name} has no current replica on disk ${member.disk}`)
  mustHold(!isBeingWritten(tx, chunk), `${name} is still being written`)
  return chunk
}

function isInObject(tx: Transaction, manifest: string, { id, part, page }: DataMember): boolean {
  const record = getManifest(tx, manifest)
  // An open multipart upload has no pages, and its parts can still be replaced one by one.
  if (record?.state !== 'committed' || record.pages === 0) return false
  const table = getTable(tx, manifest)
  const owner = table ? partsNear(tx, manifest, table, part).find(({ number }) => number === part)?.manifest : manifest
  if (owner === undefined || page >= record.pages) return false
  return tx.get(keys.page(owner, page), pageRecord)?.some((chunk) => chunk.id === id) === true
}

/** The leader's count of zones, unless the replicas show that there are more. */
function domainsOf(
  tx: Transaction,
  body: Seal,
  data: readonly { readonly chunk: ChunkRecord }[],
): WrittenStripes['domains'] {
  const disks = [...body.parity, ...data.flatMap(({ chunk }) => chunk.replicas)]
  const places = disks.flatMap(({ disk }) => soundDisk(tx, disk) ?? [])
  const count = (level: 'zone' | 'machine' | 'node'): number => new Set(places.map((place) => place[level])).size
  return { zone: Math.max(body.zones, count('zone')), machine: count('machine'), node: count('node') }
}

/** The lease must be open, because its expiry lets the leader delete the parity as orphans. */
function addParity(tx: Transaction, body: Seal, record: StripeRecord): void {
  const { end } = openLease(tx, body.lease)
  const { length } = parityLayout(record.data.map((member) => member.length))
  demand(length <= limits.chunkBytesMax, `a parity chunk cannot have ${length} bytes`)
  for (const member of body.parity) {
    const isFresh = member.id >= body.lease && member.id < end && getChunk(tx, member.id) === undefined
    demand(isFresh, `parity chunk ${formatChunkId(member.id)} needs an unused id of the lease`)
    putMember(tx, record, { ...member, length }, body.manifest)
  }
}

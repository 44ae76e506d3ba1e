/**
 * Seals a stripe in one entry, so that no half-converted state exists (docs/RULES.md, rule 24).
 *
 * Invariants: a seal never lowers the number of disk failures that a chunk tolerates, and a stripe that spans several
 * zones, machines or nodes survives the loss of one. Its data members belong to one object and to nothing else.
 */

import { parityLayout, savedBytesOf } from '../../erasure/parity-layout.ts'
import { codedWritesVersion } from '../../../model/erasure/scheme.ts'
import { formatChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { openLease } from '../objects/leases.ts'
import { getManifest } from '../objects/manifests.ts'
import { demand, refuse } from '../refuse.ts'
import { getChunk, putChunk } from '../replicas/chunks.ts'
import { putDeleting } from '../replicas/replicas.ts'
import { isSpent } from '../replicas/spent-ids.ts'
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
type Making = Extract<Command, { kind: Seal['kind'] | 'refillStripe' }>
type DataMember = Seal['data'][number]

function mustHold(condition: boolean, problem: string): asserts condition {
  if (!condition) refuse('CONDITION_FAILED', `the stripe is not sealed: ${problem}`)
}

/** A repeated command changes nothing. */
export function sealStripe(tx: Transaction, body: Seal): void {
  if (isRepeated(tx, body)) return
  mustHold(!tx.cluster().deletesHeld, 'deletes are suspended')
  const { record, data } = checkStripe(tx, body, body.kind === 'sealDiskStripe')
  for (const { id, disk, chunk } of data) {
    const name = `chunk ${formatChunkId(id)}`
    const isKept = chunk.replicas.some((replica) => replica.disk === disk && replica.state === 'current')
    mustHold(isKept, `${name} has no current replica on disk ${disk}`)
    mustHold(!isBeingWritten(tx, chunk), `${name} is still being written`)
  }
  checkSpread(tx, record, [...body.data, ...body.parity], domainsOf(tx, body, data), mustHold)
  addParity(tx, body, record)
  for (const member of data) {
    const givenUp = member.chunk.replicas.filter(({ disk, state }) => disk !== member.disk && state !== 'missing')
    putDeleting(tx, member.id, { ...member.chunk, copies: 1, stripe: record.parity[0] as number }, givenUp)
  }
  createStripe(tx, record)
}

/** It gives up no replica, so it also works while a restored cluster suspends deletes. */
export function refillStripe(tx: Transaction, body: Extract<Making, { kind: 'refillStripe' }>): void {
  demand(tx.cluster().version >= codedWritesVersion, `refilled stripes need cluster version ${codedWritesVersion}`)
  if (isRepeated(tx, body)) return
  const { record, data } = checkStripe(tx, body, body.byDisk)
  for (const { id, chunk } of data) mustHold(chunk.awaitsRefill === true, `chunk ${formatChunkId(id)} awaits no refill`)
  const domains = { zone: body.zones, machine: body.machines, node: body.nodes }
  checkSpread(tx, record, [...body.data, ...body.parity], domains, mustHold)
  addParity(tx, body, record)
  for (const { id, disk, generation, chunk } of data) {
    const replicas = [{ disk, generation, state: 'current' as const }]
    putChunk(tx, id, { ...chunk, copies: 1, replicas, stripe: record.parity[0] as number })
  }
  createStripe(tx, record)
}

function isRepeated(tx: Transaction, { data, parity }: Making): boolean {
  const ids = [...data, ...parity].map(({ id }) => id)
  const known = tx.get(erasureKeys.stripe(ids[checkShape(data, parity).k] as number), stripeRecord)
  return known !== undefined && memberIds(known).join() === ids.join()
}

function checkStripe(
  tx: Transaction,
  body: Making,
  byDisk: boolean,
): { record: StripeRecord; data: (DataMember & { chunk: ChunkRecord })[] } {
  const m = body.parity.length
  const [policy] = getBucketErasure(tx, body.bucket).policy
  mustHold(policy?.m === m && policy.k >= body.data.length, 'the policy of the bucket has changed')
  const data = body.data.map((member) => ({ ...member, chunk: checkData(tx, body, member) }))
  const record: StripeRecord = {
    bucket: body.bucket,
    manifest: body.manifest,
    data: data.map((member) => ({ id: member.id, length: member.chunk.length, copies: member.chunk.copies })),
    parity: body.parity.map(({ id }) => id),
    isUnsealing: false,
    ...(byDisk && { byDisk }),
  }
  mustHold(savedBytesOf(record.data, m) > 0, 'it would save no space')
  return { record, data }
}

function checkData(tx: Transaction, body: Making, member: DataMember): ChunkRecord {
  const name = `chunk ${formatChunkId(member.id)}`
  const chunk = getChunk(tx, member.id)
  mustHold(chunk !== undefined && isInObject(tx, body.manifest, member), `${name} is not part of a live object`)
  mustHold(chunk.stripe === undefined, `${name} is in a stripe already`)
  mustHold(chunk.requested === undefined, `${name} waits for a higher replica limit`)
  mustHold(chunk.keptMs === undefined, `${name} is still marked as kept`)
  mustHold(chunk.references === 1 && !chunk.pinned, `${name} is shared`)
  mustHold(body.parity.length >= chunk.copies - 1, `the replicas of ${name} tolerate more failures`)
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
function addParity(tx: Transaction, body: Making, record: StripeRecord): void {
  const lease = openLease(tx, body.lease)
  const { length } = parityLayout(record.data.map((member) => member.length))
  demand(length <= limits.chunkBytesMax, `a parity chunk cannot have ${length} bytes`)
  for (const member of body.parity) {
    const isFresh = member.id >= body.lease && member.id < lease.end && getChunk(tx, member.id) === undefined
    demand(isFresh, `parity chunk ${formatChunkId(member.id)} needs an unused id of the lease`)
    // Only a client abandons ids of an open lease.
    const isSwept = body.kind === 'refillStripe' && isSpent(tx, lease, member.id)
    mustHold(!isSwept, `parity chunk ${formatChunkId(member.id)} was garbage-collected`)
    putMember(tx, record, { ...member, length }, body.manifest)
  }
}

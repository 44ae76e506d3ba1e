/**
 * Seals a stripe in one entry, so that no half-converted state exists (docs/RULES.md, rule 24).
 *
 * Invariants: a seal never lowers the number of disk failures that a chunk tolerates, and a stripe that spans several
 * zones, machines or nodes survives the loss of one. Its data members belong to one object and to nothing else.
 */

import { parityLayout, savedBytesOf } from '../../erasure/parity-layout.ts'
import { type MemberCopy, stripeHealth } from '../../erasure/stripe-health.ts'
import { isValidScheme, type MemberUnit } from '../../../model/erasure/scheme.ts'
import { formatChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import { openLease } from '../objects/leases.ts'
import { getManifest } from '../objects/manifests.ts'
import { demand, refuse } from '../refuse.ts'
import { getChunk, putChunk } from '../replicas/chunks.ts'
import { putDeleting } from '../replicas/replicas.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { type ChunkRecord, pageRecord } from '../schema/records.ts'
import { getTable, partsNear } from '../uploads/table.ts'
import { noValue, type Transaction } from '../view.ts'
import { isBeingWritten, soundDisk } from './read.ts'
import { erasureKeys, memberIds, schemeOf, stripeRecord, type StripeRecord } from './schema.ts'
import { countStripe, getBucketErasure } from './totals.ts'

type Seal = Extract<Command, { kind: 'sealStripe' | 'sealDiskStripe' }>
type DataMember = Seal['data'][number]

function mustHold(condition: boolean, problem: string): asserts condition {
  if (!condition) refuse('CONDITION_FAILED', `the stripe is not sealed: ${problem}`)
}

/** A repeated command changes nothing. */
export function sealStripe(tx: Transaction, body: Seal): void {
  const scheme = { k: body.data.length, m: body.parity.length }
  demand(isValidScheme(scheme), `a stripe cannot have ${scheme.k} data and ${scheme.m} parity chunks`)
  const ids = [...body.data, ...body.parity].map(({ id }) => id)
  demand(new Set(ids).size === ids.length, 'the members of a stripe must be distinct chunks')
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
  checkSpread(tx, body, schemeOf(record).unit, data)
  addParity(tx, body, id, parityLayout(record.data.map(({ length }) => length)).length)
  for (const member of data) {
    const givenUp = member.chunk.replicas.filter(({ disk, state }) => disk !== member.disk && state !== 'missing')
    putDeleting(tx, member.id, { ...member.chunk, copies: 1, stripe: id }, givenUp)
  }
  tx.put(erasureKeys.stripe(id), stripeRecord, record)
  tx.put(erasureKeys.bucketStripe(body.bucket, id), noValue, true)
  countStripe(tx, record, 1)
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

function checkSpread(
  tx: Transaction,
  body: Seal,
  unit: MemberUnit,
  data: readonly { readonly chunk: ChunkRecord }[],
): void {
  const members = [...body.data, ...body.parity].map(({ disk, generation }): MemberCopy[] => {
    const copy = soundDisk(tx, disk, generation)
    mustHold(copy !== undefined, `disk ${disk} has failed or restarted since the proof`)
    return [copy]
  })
  const health = stripeHealth(data.length, members, unit)
  mustHold(health.isWhole, `two members share a ${unit}`)
  // Apply cannot list the nodes. It takes the leader's count of zones, unless the replicas show that there are several.
  const replicas = data.flatMap(({ chunk }) => chunk.replicas.flatMap(({ disk }) => soundDisk(tx, disk) ?? []))
  const zones = new Set([...members.flat(), ...replicas].map(({ zone }) => zone))
  mustHold(health.zoneSpare >= 0 || Math.max(body.zones, zones.size) === 1, 'one zone has more than m members')
  // Below cluster version 4 every node is stored as its own machine, so this always holds.
  const machines = new Set([...members.flat(), ...replicas].map(({ machine }) => machine))
  mustHold(health.machineSpare >= 0 || machines.size === 1, 'one machine has more than m members')
  const nodes = new Set([...members.flat(), ...replicas].map(({ node }) => node))
  mustHold(health.nodeSpare >= 0 || nodes.size === 1, 'one node has more than m members')
}

/** The lease must be open, because its expiry lets the leader delete the parity as orphans. */
function addParity(tx: Transaction, body: Seal, stripe: number, length: number): void {
  const { end } = openLease(tx, body.lease)
  demand(length <= limits.chunkBytesMax, `a parity chunk cannot have ${length} bytes`)
  for (const { id, root, disk, generation } of body.parity) {
    const isFresh = id >= body.lease && id < end && getChunk(tx, id) === undefined
    demand(isFresh, `parity chunk ${formatChunkId(id)} needs an unused id of the lease`)
    putChunk(tx, id, {
      length,
      root,
      copies: 1,
      references: 1,
      pinned: false,
      commitId: body.manifest,
      committedMs: tx.nowMs,
      garbageMs: 0,
      replicas: [{ disk, generation, state: 'current' }],
      stripe,
    })
  }
}

/** Reads a stripe together with its members. Apply passes its transaction, and the leader passes `points.records`. */

import type { PlacedScheme } from '../../../model/erasure/scheme.ts'
import { storedMachine } from '../../../model/disks/machine.ts'
import type { MemberCopy } from '../../erasure/stripe-health.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { Schema } from '../../../base/schema.ts'
import { keys } from '../schema/keys.ts'
import { type ChunkRecord, chunkRecord, diskRecord, nodeRecord } from '../schema/records.ts'
import { erasureKeys, memberIds, schemeOf, type StripeId, stripeRecord, type StripeRecord } from './schema.ts'

interface Reader {
  get<T>(key: Uint8Array, schema: Schema<T>): T | undefined
}

export interface StripeMember {
  readonly id: ChunkId
  /** Undefined only if `meta recover` dropped the record. */
  readonly chunk: ChunkRecord | undefined
}

export interface Stripe extends PlacedScheme {
  readonly id: StripeId
  readonly record: StripeRecord
  /** The k data members, and then the m parity members. */
  readonly members: readonly StripeMember[]
}

/** `id` is the field `stripe` of a chunk record, which a replicated chunk lacks. */
export function readStripe(reader: Reader, id: StripeId | undefined): Stripe | undefined {
  if (id === undefined) return undefined
  const record = reader.get(erasureKeys.stripe(id), stripeRecord)
  if (record === undefined) return undefined
  const members = memberIds(record).map((member) => ({
    id: member,
    chunk: reader.get(keys.chunk(member), chunkRecord),
  }))
  return { id, record, ...schemeOf(record), members }
}

/** The location of a disk whose replicas are valid, and which has this generation if one is given. */
export function soundDisk(reader: Reader, number: DiskNumber, generation?: number): MemberCopy | undefined {
  const disk = reader.get(keys.disk(number), diskRecord)
  if (disk?.live !== true || !disk.reconciled || disk.state === 'failed') return undefined
  if (generation !== undefined && disk.generation !== generation) return undefined
  const node = reader.get(keys.node(disk.node), nodeRecord)
  return node && { disk: number, node: disk.node, zone: node.zone, machine: storedMachine(disk.node, node) }
}

/** A write to a disk that is down does not count, because it stays unresolved until the disk returns. */
export function isBeingWritten(reader: Reader, { replicas }: ChunkRecord): boolean {
  return replicas.some(({ disk, state }) => state === 'copying' && soundDisk(reader, disk) !== undefined)
}

/** The valid replicas of each member, by the stored state alone. */
export function storedCopiesOf(reader: Reader, { members }: Stripe): MemberCopy[][] {
  return members.map(({ chunk }) =>
    (chunk?.replicas ?? []).flatMap(({ disk, state }) => (state === 'current' && soundDisk(reader, disk)) || []),
  )
}

/**
 * Values of a disk's index. LevelDB does not verify reads, so each value ends in an 8-byte XXH64 over its key and body.
 * A chunk record is a u32 length, the checksummed record of that length, and then the bytes of a small chunk. If only
 * those bytes are damaged, the record still locates the log's copy.
 *
 * The decoders return undefined for damaged input. The caller decides whether that is corruption.
 */

import { concatBytes, emptyBytes, equalBytes, getU32, putU32 } from '../../base/bytes.ts'
import { bool, bytes, decode, encode, fixed, type Schema, SchemaError, struct, text, uint } from '../../base/schema.ts'
import type { TypeOf } from '../../base/schema.ts'
import { blockCount } from '../../model/limits.ts'
import { emptyDigest, equalDigests, type IdDigest, idDigestSchema } from './digest-tree.ts'
import { indexKeys } from './keyspace.ts'
import type { Position } from './position.ts'
import {
  type Freed,
  isRepeatedQuarantine,
  type Location,
  locationSchema,
  type LogRecord,
  type QuarantineLogRecord,
} from './record.ts'
import { type Sum, sumBytes, sumOf } from './sums.ts'

const chunkSchema = struct({
  version: uint,
  length: uint,
  lease: uint,
  root: fixed(8),
  blockSums: bytes,
  location: locationSchema,
})
export interface ChunkRecord extends Omit<TypeOf<typeof chunkSchema>, 'version'> {
  /** The bytes of a small chunk. Covered by the block checksums, not by the record's checksum. */
  readonly inline: Uint8Array | undefined
}

const quarantineSchema = struct({ version: uint, location: locationSchema, finding: text })
export type QuarantineRecord = Omit<TypeOf<typeof quarantineSchema>, 'version'>

const extentSchema = struct({ version: uint, liveBytes: uint })

const indexedSchema = struct({ version: uint, extent: uint, offset: uint })

const checkpointSchema = struct({
  version: uint,
  extent: uint,
  offset: uint,
  /** Checksum of the header of the last group before the position. */
  chain: fixed(8),
  chunks: uint,
  /** True only after a clean shutdown. */
  clean: bool,
})
/** Everything in the log before (extent, offset) is in the index, durably. */
export type Checkpoint = Omit<TypeOf<typeof checkpointSchema>, 'version'>

const digestSchema = struct({ version: uint, digest: idDigestSchema })

/** The position and chain are those of the checkpoint that saved the digests. */
const digestStateSchema = struct({
  version: uint,
  extent: uint,
  offset: uint,
  chain: fixed(8),
  isBuilt: bool,
  nextLeaf: uint,
})

/** The state of the scan that recomputes the digests from the chunk records. */
export interface DigestScan {
  /** A scan has ended since the digests were last void. */
  readonly isBuilt: boolean
  readonly nextLeaf: number
}

const version = 1

function seal<T>(schema: Schema<T>, key: Uint8Array, value: T, sum: Sum): Uint8Array {
  const body = encode(schema, value)
  const out = new Uint8Array(body.length + sumBytes)
  out.set(body)
  out.set(sumOf(sum, [key, body]), body.length)
  return out
}

function unseal<T extends { version: number }>(
  schema: Schema<T>,
  key: Uint8Array,
  value: Uint8Array,
  sum: Sum,
): T | undefined {
  if (value.length < sumBytes) return undefined
  const body = value.subarray(0, value.length - sumBytes)
  if (!equalBytes(sumOf(sum, [key, body]), value.subarray(body.length))) return undefined
  try {
    const out = decode(schema, body)
    return out.version === version ? out : undefined
  } catch (error) {
    if (error instanceof SchemaError) return undefined
    throw error
  }
}

export function encodeChunkRecord(id: number, record: ChunkRecord, sum: Sum): Uint8Array {
  const { length, lease, root, blockSums, location, inline } = record
  const sealed = seal(chunkSchema, indexKeys.chunk(id), { version, length, lease, root, blockSums, location }, sum)
  const head = new Uint8Array(4)
  putU32(head, 0, sealed.length)
  return concatBytes([head, sealed, inline ?? emptyBytes])
}

/** The record, or undefined when it is damaged. Byte fields are views on `value`. */
export function decodeChunkRecord(id: number, value: Uint8Array, sum: Sum): ChunkRecord | undefined {
  if (value.length < 4) return undefined
  const end = 4 + getU32(value, 0)
  if (end > value.length) return undefined
  const record = unseal(chunkSchema, indexKeys.chunk(id), value.subarray(4, end), sum)
  if (record === undefined || record.blockSums.length !== blockCount(record.length) * sumBytes) return undefined
  const { length, lease, root, blockSums, location } = record
  return { length, lease, root, blockSums, location, inline: end < value.length ? value.subarray(end) : undefined }
}

export function decodeQuarantine(key: Uint8Array, value: Uint8Array, sum: Sum): QuarantineRecord | undefined {
  return unseal(quarantineSchema, key, value, sum)
}

export function encodeExtentRecord(sequence: number, liveBytes: number, sum: Sum): Uint8Array {
  return seal(extentSchema, indexKeys.extent(sequence), { version, liveBytes }, sum)
}

export function decodeExtentRecord(sequence: number, value: Uint8Array, sum: Sum): number | undefined {
  return unseal(extentSchema, indexKeys.extent(sequence), value, sum)?.liveBytes
}

/** Says that the log was synced up to this position, whatever the next start finds there. */
export function indexedChange({ extent, offset }: Position, sum: Sum): IndexChange {
  const key = indexKeys.indexed()
  return { type: 'put', key, value: seal(indexedSchema, key, { version, extent, offset }, sum) }
}

export function decodeIndexed(value: Uint8Array, sum: Sum): Position | undefined {
  return unseal(indexedSchema, indexKeys.indexed(), value, sum)
}

export function encodeCheckpoint(checkpoint: Checkpoint, sum: Sum): Uint8Array {
  return seal(checkpointSchema, indexKeys.checkpoint(), { version, ...checkpoint }, sum)
}

export function decodeCheckpoint(value: Uint8Array, sum: Sum): Checkpoint | undefined {
  return unseal(checkpointSchema, indexKeys.checkpoint(), value, sum)
}

export function digestChange(key: Uint8Array, digest: IdDigest, sum: Sum): IndexChange {
  if (equalDigests(digest, emptyDigest)) return { type: 'del', key }
  return { type: 'put', key, value: seal(digestSchema, key, { version, digest }, sum) }
}

export function decodeDigest(key: Uint8Array, value: Uint8Array, sum: Sum): IdDigest | undefined {
  return unseal(digestSchema, key, value, sum)?.digest
}

export function digestStateChange({ extent, offset, chain }: Checkpoint, scan: DigestScan, sum: Sum): IndexChange {
  const key = indexKeys.digestState()
  return { type: 'put', key, value: seal(digestStateSchema, key, { version, extent, offset, chain, ...scan }, sum) }
}

export function decodeDigestState(value: Uint8Array, sum: Sum): TypeOf<typeof digestStateSchema> | undefined {
  return unseal(digestStateSchema, indexKeys.digestState(), value, sum)
}

/** One change of the index; the shape of the Kv port's operations. */
export type IndexChange =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: Uint8Array }

export function freedBy(location: Location, held: boolean): Freed {
  return { extent: location.extent, payload: location.payload, span: location.span, held }
}

/** Records quarantined bytes. Does not touch the chunk's own record. */
export function quarantineChange({ id, location, finding }: QuarantineLogRecord, sum: Sum): IndexChange {
  const key = indexKeys.quarantine(id, location.extent, location.payload)
  return { type: 'put', key, value: seal(quarantineSchema, key, { version, location, finding }, sum) }
}

/** What a log record changes in the index. `inline` are the bytes of a small chunk. */
export function indexChanges(
  record: LogRecord,
  location: Location,
  inline: Uint8Array | undefined,
  sum: Sum,
): IndexChange[] {
  if (record.kind === 'quarantine') {
    if (isRepeatedQuarantine(record)) return []
    return [{ type: 'del', key: indexKeys.chunk(record.id) }, quarantineChange(record, sum)]
  }
  if (record.kind === 'delete') {
    const changes: IndexChange[] = [{ type: 'del', key: indexKeys.chunk(record.id) }]
    for (const freed of record.frees) {
      if (!freed.held) changes.push({ type: 'del', key: indexKeys.quarantine(record.id, freed.extent, freed.payload) })
    }
    return changes
  }
  const { length, lease, root, blockSums } = record
  const value = encodeChunkRecord(record.id, { length, lease, root, blockSums, location, inline }, sum)
  const changes: IndexChange[] = [{ type: 'put', key: indexKeys.chunk(record.id), value }]
  for (const { extent, payload, span, held } of record.frees) {
    // An entry with no span frees nothing: it only keeps shadowing an older copy.
    if (!held && span > 0) changes.push({ type: 'del', key: indexKeys.quarantine(record.id, extent, payload) })
  }
  return changes
}

/** The records of the tables `locations` and `packs` (docs/formats/archive.md). */

import { allocateBytes, getU64, isSafeU64, putU64, utf8 } from '../../base/bytes.ts'
import { decode, encode, hex, type Schema, SchemaError, struct, text, uint } from '../../base/schema.ts'
import { StoreError } from '../../model/errors.ts'
import { type PageChunk, root } from '../meta/schema/records.ts'

export interface FileRef {
  readonly name: string
  /** Names the master key from which the file's key is derived. */
  readonly keyCheck: string
  /** Before encryption. */
  readonly bytes: number
}

export interface StoredChunk extends PageChunk {
  readonly pack: FileRef
  readonly offset: number
}

export interface PackUse {
  readonly pack: FileRef
  readonly usedBytes: number
}

export interface Entry {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

export const fileRef: Schema<FileRef> = struct({ name: text, keyCheck: hex(8), bytes: uint })
const location = struct({ pack: fileRef, offset: uint, length: uint, root })
const packUse: Schema<PackUse> = struct({ pack: fileRef, usedBytes: uint })

function malformed(why: string): StoreError {
  return new StoreError('CORRUPT', `a record of the archive is malformed: ${why}`)
}

/** Throws CORRUPT. */
export function decodeStored<T>(schema: Schema<T>, bytes: Uint8Array): T {
  try {
    return decode(schema, bytes)
  } catch (error) {
    throw error instanceof SchemaError ? malformed(error.message) : error
  }
}

export function locationKey(chunkId: number): Uint8Array {
  const key = allocateBytes(8)
  putU64(key, 0, chunkId)
  return key
}

export function encodeLocation(chunk: StoredChunk): Entry {
  return { key: locationKey(chunk.id), value: encode(location, chunk) }
}

export function decodeLocation({ key, value }: Entry): StoredChunk {
  const found = decodeStored(location, value)
  const { pack, offset, length } = found
  if (!isSafeU64(key, 0) || offset + length > pack.bytes) throw malformed('a location is out of range')
  return { id: getU64(key, 0), length, root: found.root, pack, offset }
}

export function encodePack(use: PackUse): Entry {
  return { key: utf8(use.pack.name), value: encode(packUse, use) }
}

export function decodePack({ value }: Entry): PackUse {
  return decodeStored(packUse, value)
}

/** Writes and lists the point files (docs/formats/archive.md). */

import { assert } from '../../base/assert.ts'
import { equalBytes, toHex, utf8 } from '../../base/bytes.ts'
import { bytes, encode, hex, list, oneOf, type Schema, struct, text, uint } from '../../base/schema.ts'
import { folders, pointIdOf, pointName } from '../../core/archive/names.ts'
import { decodeStored, fileRef } from '../../core/archive/records.ts'
import { plainLength } from '../../core/object/encrypted-size.ts'
import { isStoreError } from '../../model/errors.ts'
import type { StoredFile } from '../../ports/archive/files.ts'
import type { ListedPoint, Point, PointList, WriteOptions } from '../types.ts'
import { damagedFile, damageOnly, type EncryptedFiles, joinBlocks, lengthOf } from './encrypted-files.ts'
import { readAhead } from './read-ahead.ts'

const magic = utf8('HFPOINT1')
const headerBytes = 16
const fileBytesMax = 8 * 2 ** 20

const millis: Schema<number> = {
  write: (writer, value) => writer.varint(Math.floor(value)),
  read: (reader) => reader.varint(),
}
const content: Schema<{ readonly point: Point; readonly earlierKeys: readonly Uint8Array[] }> = struct({
  point: struct({
    id: text,
    sequence: uint,
    state: oneOf(['complete', 'partial', 'draft']),
    image: struct({
      clusterId: text,
      incarnation: uint,
      version: uint,
      index: uint,
      term: uint,
      timeMs: millis,
      masterKeyCheck: text,
      objects: uint,
      chunks: uint,
      bytes: uint,
      excluded: list(text),
    }),
    missingChunks: uint,
    sentBytes: uint,
    tookMs: millis,
    lockedUntilMs: millis,
    records: list(fileRef),
    locations: list(fileRef),
    packs: list(fileRef),
    affected: struct({ count: uint, names: list(struct({ bucket: text, key: text, versionId: text })) }),
  }),
  earlierKeys: list(bytes),
})

type Unreadable = PointList['unreadable'][number]

export async function writePoint(
  store: EncryptedFiles,
  point: Point,
  options: WriteOptions,
  confirmLease?: () => Promise<void>,
): Promise<void> {
  const { keyCheck } = options
  const name = pointName(point.id)
  const earlierKeys = store.keys.before(keyCheck)
  const plain = encode(content, { point, earlierKeys })
  const stored = [magic, encode(hex(8), keyCheck), ...store.encrypt({ name, keyCheck, bytes: plain.length }, [plain])]
  assert(pointIdOf(name) === point.id && lengthOf(stored) <= fileBytesMax, 'a reader accepts the point')
  await store.send(name, stored, options, confirmLease)
  store.keys.noteUse(keyCheck, earlierKeys)
}

/** Undefined if the file is damaged. Without `plain` if its key is unknown. */
function decryptPoint(
  store: EncryptedFiles,
  id: string,
  stored: Uint8Array,
): { keyCheck: string; plain?: Uint8Array } | undefined {
  const body = stored.subarray(headerBytes)
  if (plainLength(body.length) === 0 || !equalBytes(stored.subarray(0, magic.length), magic)) return undefined
  const keyCheck = toHex(stored.subarray(magic.length, headerBytes))
  if (!store.keys.has(keyCheck)) return { keyCheck }
  const plain = joinBlocks(store.decrypt({ name: pointName(id), keyCheck, bytes: plainLength(body.length) }, body))
  return plain && { keyCheck, plain }
}

async function readCopy(
  store: EncryptedFiles,
  id: string,
  { name, storedMs }: StoredFile,
  hasAllKeys: boolean,
): Promise<ListedPoint | Unreadable> {
  // While a version's key may still be found, an overwrite under a known key must not take its place.
  const opens = (stored: Uint8Array): boolean => {
    const version = decryptPoint(store, id, stored)
    return (hasAllKeys ? version?.plain : version) !== undefined
  }
  const opened = decryptPoint(store, id, await store.files.get(name, { offset: 0, length: fileBytesMax }, opens))
  if (opened === undefined) throw damagedFile(name)
  const { keyCheck, plain } = opened
  if (plain === undefined) return { id, storedMs, keyCheck }
  const { point, earlierKeys } = decodeStored(content, plain)
  if (point.id !== id) throw damagedFile(name)
  store.keys.noteUse(keyCheck, earlierKeys)
  return { ...point, storedMs }
}

/** Undefined if the point was removed after the listing. */
async function readPoint(
  store: EncryptedFiles,
  id: string,
  copies: readonly StoredFile[],
  hasAllKeys: boolean,
): Promise<ListedPoint | Unreadable | undefined> {
  let unreadable: Unreadable | undefined
  for (const copy of copies.toSorted((a, b) => a.storedMs - b.storedMs)) {
    const found = await readCopy(store, id, copy, hasAllKeys).catch(damageOnly)
    if (!isStoreError(found)) {
      if ('state' in found) return found
      unreadable = found
    } else if (found.code === 'CORRUPT') {
      store.onDamage(copy.name)
      unreadable ??= { id, storedMs: copy.storedMs }
    }
  }
  return unreadable
}

export async function listPoints(store: EncryptedFiles): Promise<PointList> {
  const unread = new Map<string, StoredFile[]>()
  for await (const file of store.files.list(folders.points)) {
    const id = pointIdOf(file.name)
    if (id !== undefined) unread.set(id, [...(unread.get(id) ?? []), file])
  }
  const points: ListedPoint[] = []
  const readRest = async (hasAllKeys: boolean): Promise<Unreadable[]> => {
    const keyCount = store.keys.all().length
    const unreadable: Unreadable[] = []
    for await (const found of readAhead([...unread], 8, ([id, copies]) => readPoint(store, id, copies, hasAllKeys))) {
      if (found === undefined) continue
      if ('state' in found) {
        points.push(found)
        unread.delete(found.id)
      } else unreadable.push(found)
    }
    // A point may hold the key of one that was tried before it.
    if (store.keys.all().length > keyCount) return readRest(false)
    return hasAllKeys ? unreadable : readRest(true)
  }
  const unreadable = (await readRest(false)).toSorted((a, b) => a.storedMs - b.storedMs)
  return { points: points.toSorted((a, b) => a.sequence - b.sequence || a.storedMs - b.storedMs), unreadable }
}

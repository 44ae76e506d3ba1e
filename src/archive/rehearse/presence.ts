/** Checks that each chunk of a point has a pack in the store, without reading the packs. */

import { equalBytes } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { folders } from '../../core/archive/names.ts'
import { decodeLocation, decodePack, type FileRef, type StoredChunk } from '../../core/archive/records.ts'
import { keyParts } from '../../core/meta/schema/keys.ts'
import { rawChunkRecord } from '../../core/meta/schema/records.ts'
import { encryptedLength } from '../../core/object/encrypted-size.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'
import { StoreError } from '../../model/errors.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import { mapped, scanPrefix } from '../image/records.ts'
import type { Archive, Point } from '../types.ts'

/** A sum of these compares the tables `locations` and `packs`, which have different orders, in constant memory. */
function weightOf({ name }: FileRef, bytes: number): number {
  return Math.imul(Number.parseInt(name.slice(-8), 16) | 1, bytes)
}

async function checkPacks(
  crypto: Crypto,
  archive: Archive,
  point: Point,
  onDamage: (name: string) => void,
): Promise<number> {
  const listing = archive.files.list(folders.packs)[Symbol.asyncIterator]()
  let listed = await listing.next()
  let weight = 0
  const keyChecks = new Set(archive.masterKeys().map((key) => masterKeyCheck(crypto, key)))
  for await (const batch of mapped(archive.table(point.packs).scan(), decodePack)) {
    for (const { pack, usedBytes } of batch) {
      weight = (weight + weightOf(pack, usedBytes)) | 0
      while (!listed.done && listed.value.name < pack.name) listed = await listing.next()
      const isListed =
        !listed.done && listed.value.name === pack.name && listed.value.bytes === encryptedLength(pack.bytes)
      if (isListed && keyChecks.has(pack.keyCheck)) continue
      // A listing can lag, or show another version of the file. Without the key, the read throws.
      if (!(await archive.verify(pack))) onDamage(pack.name)
    }
  }
  await listing.return?.()
  return weight
}

/** Reports the packs that are missing or cut off. Resolves to the number of chunks that are in no pack. */
export async function checkPresence(
  crypto: Crypto,
  archive: Archive,
  point: Point,
  onDamage: (name: string) => void,
): Promise<number> {
  let weight = await checkPacks(crypto, archive, point, onDamage)
  const locations = mapped(archive.table(point.locations).scan(), decodeLocation)[Symbol.asyncIterator]()
  let ahead: StoredChunk[] = []
  const advance = async (): Promise<boolean> => {
    const next = await locations.next()
    ahead = next.done ? [] : next.value.toReversed()
    for (const { pack, length } of ahead) weight = (weight - weightOf(pack, length)) | 0
    return ahead.length > 0
  }
  let missing = 0
  for await (const batch of scanPrefix(archive.table(point.records), 'c')) {
    for (const { key, value } of batch) {
      const id = keyParts.chunk(key)
      while ((ahead.length > 0 || (await advance())) && (ahead.at(-1)?.id ?? id) < id) ahead.pop()
      const [at, { length, root }] = [ahead.at(-1), decode(rawChunkRecord, value)]
      if (at?.id !== id || at.length !== length || !equalBytes(at.root, root)) missing++
    }
  }
  while (await advance()) continue
  if (weight !== 0) throw new StoreError('CORRUPT', "the point's list of packs does not match its chunks")
  return missing
}

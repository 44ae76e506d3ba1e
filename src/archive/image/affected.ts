/** Names the versions and uploads of a point that use certain chunks. */

import { getU32, toHex } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { versionIdOf } from '../../core/meta/objects/versions.ts'
import { keyParts } from '../../core/meta/schema/keys.ts'
import { bucketRecord, pageRecord } from '../../core/meta/schema/records.ts'
import { partOwnerRecord, uploadKeyParts } from '../../core/meta/schema/upload-records.ts'
import type { AffectedObject, AffectedObjects } from '../../model/archive/points.ts'
import type { Table } from '../types.ts'
import { forEach, scanPrefix, versionIn } from './records.ts'

const namesMax = 100

/** Current versions come first. An open upload has an empty version id. Memory grows with the number of `chunkIds`. */
export async function affectedObjects(table: Table, chunkIds: Iterable<number>): Promise<AffectedObjects> {
  const ids = new Set(chunkIds)
  const names: AffectedObject[] = []
  let count = 0
  if (ids.size === 0) return { count, names }
  const manifests = new Set<string>()
  await forEach(scanPrefix(table, 'p'), ({ key, value }) => {
    if (decode(pageRecord, value).some(({ id }) => ids.has(id))) manifests.add(toHex(key.subarray(1, -4)))
  })
  await forEach(scanPrefix(table, 'N'), ({ key, value }) => {
    if (manifests.has(toHex(key.subarray(1)))) manifests.add(decode(partOwnerRecord, value).table)
  })
  const buckets = new Map<number, string>()
  await forEach(scanPrefix(table, 'b'), ({ key, value }) => {
    buckets.set(decode(bucketRecord, value).number, keyParts.bucketName(key))
  })
  const add = (at: Uint8Array, key: string, versionId: string): void => {
    if (++count <= namesMax) names.push({ bucket: buckets.get(getU32(at, 1)) ?? '', key, versionId })
  }
  for (const letter of 'oW') {
    const nameOf = letter === 'o' ? keyParts.objectKey : keyParts.historyKey
    await forEach(scanPrefix(table, letter), (record) => {
      const version = versionIn(record)
      if (manifests.has(version.manifest)) add(record.key, nameOf(record.key), versionIdOf(version))
    })
  }
  await forEach(scanPrefix(table, 'M'), ({ key }) => {
    const upload = uploadKeyParts.upload(key)
    if (manifests.has(upload.id)) add(key, upload.key, '')
  })
  return { count, names }
}

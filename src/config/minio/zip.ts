/** Unpacks some files of a zip archive in bounded memory. */

import { createRequire } from 'node:module'
import type * as Fflate from 'fflate'
import { isStoreError, StoreError } from '../../model/errors.ts'

// An old Node.js would reject an import of this name before the SDK can say which version it needs.
const { crc32 } = process.getBuiltinModule('node:zlib')

const entriesMax = 256
const unpackedMiBMax = 64
/** A record of the central directory: its signature, and the offsets of its checksum and its file's name. */
const record = { signature: 0x02014b50, checksumAt: 16, nameAt: 46 } as const

export function badArchive(name: string, reason: string): StoreError {
  return new StoreError('INVALID_ARGUMENT', `archive ${name} ${reason}`)
}

export function damaged(name: string, reason: string): StoreError {
  return badArchive(name, `is damaged: ${reason}: run "mc admin cluster iam export" again`)
}

/** fflate does not verify it, and a changed bit could turn a policy into another valid one. */
function storedChecksum(zip: Buffer, path: string): number | undefined {
  const at = zip.lastIndexOf(path) - record.nameAt
  return at >= 0 && zip.readUInt32LE(at) === record.signature ? zip.readUInt32LE(at + record.checksumAt) : undefined
}

/** The files among `paths` that the archive has. `name` is for messages. */
export function unzip(zip: Buffer, paths: readonly string[], name: string): Map<string, Uint8Array> {
  const { unzipSync } = createRequire(import.meta.url)('fflate') as typeof Fflate
  let [entries, bytes] = [0, 0]
  // fflate unpacks into a buffer of the declared size, so a false size gives a wrong checksum and takes no more memory.
  const filter = (file: Fflate.UnzipFileInfo): boolean => {
    if (++entries > entriesMax) throw badArchive(name, `has more than ${entriesMax} files, so it is no export of users`)
    if (!paths.includes(file.name)) return false
    bytes += Math.max(file.originalSize, file.size)
    if (bytes > unpackedMiBMax * 2 ** 20)
      throw badArchive(name, `is too large: it unpacks to over ${unpackedMiBMax} MiB`)
    return true
  }
  try {
    const files = new Map(Object.entries(unzipSync(zip, { filter })))
    for (const [path, content] of files) {
      if (crc32(content) !== storedChecksum(zip, path)) throw damaged(name, `${path} has a wrong checksum`)
    }
    return files
  } catch (error) {
    if (isStoreError(error)) throw error
    throw damaged(name, `it is no complete zip file (${(error as Error).message})`)
  }
}

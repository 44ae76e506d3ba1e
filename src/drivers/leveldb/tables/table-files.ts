/**
 * Reads a store's tables without LevelDB, which would write to the directory, and may crash on a damaged file.
 *
 * It ignores the MANIFEST. Every block has a checksum and every write a sequence number, so any table that exists is valid.
 */

import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { systemCode } from '../../../model/disks/file-errors.ts'
import type { KvTableFiles, KvWrite } from '../../../ports/kv.ts'
import { Damage, footerBytes, type Handle, handleAt, handlesOf, prepareChecksums, verifiedBlock } from '../check.ts'
import { BlockSearch } from './blocks.ts'
import { tableName } from './unchecked.ts'

/** A running store may compact a table before it is read. The directory is then listed again, to find the new one. */
const listingsMax = 8

function unlessUnreadable(error: unknown): undefined {
  if (error instanceof Damage || systemCode(error) !== undefined) return undefined
  throw error
}

function blockOf(file: Uint8Array, handle: Handle): Uint8Array {
  if (handle.offset + handle.size > file.length) throw new Damage('a block lies outside')
  return verifiedBlock(file.subarray(handle.offset), handle, true)
}

/** All blocks, or only the one at the offset `only`. Rejects if the table is unfinished, or has lost its list of blocks. */
async function readTable(directory: string, table: number, only?: number): Promise<KvWrite[]> {
  const file = await readFile(join(directory, tableName(table)))
  await prepareChecksums(file.length)
  const footer = file.subarray(-footerBytes)
  const search = new BlockSearch()
  const writes: KvWrite[] = []
  for (const handle of handlesOf(blockOf(file, handleAt(footer, handleAt(footer, 0).end)))) {
    if (handle.offset !== (only ?? handle.offset)) continue
    try {
      for (const { key, value, sequence } of search.entries(blockOf(file, handle))) {
        writes.push({ key, value, sequence, table, block: handle.offset })
      }
    } catch (error) {
      unlessUnreadable(error)
    }
  }
  return writes
}

async function* writesIn(directory: string): AsyncGenerator<readonly KvWrite[]> {
  const read = new Set<number>()
  for (let listing = 0, hasChanged = true; hasChanged && listing < listingsMax; listing++) {
    hasChanged = false
    for (const name of (await readdir(directory).catch(unlessUnreadable)) ?? []) {
      const table = Number(/^(\d{1,15})\.ldb$/.exec(name)?.[1] ?? -1)
      if (table < 0 || read.has(table)) continue
      const writes = await readTable(directory, table).catch((error: unknown) => {
        hasChanged ||= systemCode(error) === 'ENOENT'
        return unlessUnreadable(error)
      })
      if (writes === undefined) continue
      read.add(table)
      yield writes
    }
  }
}

export function readTableFiles(directory: string): KvTableFiles {
  return {
    writes: () => writesIn(directory),
    writesAt: async ({ table, block }) => (await readTable(directory, table, block).catch(unlessUnreadable)) ?? [],
  }
}

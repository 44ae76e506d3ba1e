/** Reads an extent's header, which is stored in its first and last sector. */

import { equalBytes } from '../../../base/bytes.ts'
import { decodeExtentHeader, type ExtentHeader, newerExtentVersion } from '../../../core/chunk/extent-header.ts'
import { sectorBytes } from '../../../core/chunk/position.ts'
import type { Sum } from '../../../core/chunk/sums.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import type { ExtentFile, ExtentFiles } from '../../../ports/extents.ts'
import { isUnreadable, TransientReadError } from '../recovery/read-errors.ts'

/**
 * The first intact copy that names this file; undefined if both are damaged. Throws if none is intact and one is
 * unreadable, because a read error must not make the extent look empty.
 */
export async function readExtentHeader(file: ExtentFile, sum: Sum): Promise<ExtentHeader | undefined> {
  const sector = new Uint8Array(sectorBytes)
  let failure: Error | undefined
  for (const offset of [0, Math.max(0, file.size - sectorBytes)]) {
    let read = 0
    try {
      read = await file.read(sector, offset)
    } catch (error) {
      failure = error instanceof Error ? error : new Error(String(error))
    }
    if (read < sectorBytes) continue
    const header = decodeExtentHeader(sector, sum)
    if (header !== undefined && header.sequence === file.number) return header
    refuseNewer(file.number, sector, sum)
  }
  if (failure === undefined) return undefined
  if (isUnreadable(failure)) throw new TransientReadError(`the header of extent ${file.number} cannot be read`, failure)
  throw failure
}

/** Throws INCOMPATIBLE_VERSION for a newer format, which must not be treated as damage or overwritten. */
function refuseNewer(number: number, sector: Uint8Array, sum: Sum): void {
  const version = newerExtentVersion(sector, sum)
  if (version === undefined) return
  const message = `extent ${number} has format version ${version}, but this release supports only up to 1: use a newer Holdfast`
  throw new StoreError('INCOMPATIBLE_VERSION', message)
}

/** The state of both header copies. */
export interface FoundHeader {
  readonly header: ExtentHeader | undefined
  /** `none`: blank, or from an earlier use of the file, which is free. */
  readonly state: 'ok' | 'one copy' | 'damaged' | 'none'
  /** The file has the header of an earlier use. */
  readonly over: boolean
  /** The disk that made the file, where a header says so. */
  readonly diskId: Uint8Array | undefined
}

/** Reads the first and the last sector. One that cannot be read is damaged. */
export async function readExtentHeaders(file: ExtentFile, sum: Sum): Promise<FoundHeader> {
  const sector = new Uint8Array(sectorBytes)
  const found: ExtentHeader[] = []
  let blank = true
  for (const offset of [0, Math.max(0, file.size - sectorBytes)]) {
    sector.fill(0)
    try {
      await file.read(sector, offset)
    } catch (error) {
      if (!isUnreadable(error)) throw error
      blank = false
      continue
    }
    blank &&= sector.every((byte) => byte === 0)
    const header = decodeExtentHeader(sector, sum)
    if (header === undefined) refuseNewer(file.number, sector, sum)
    else found.push(header)
  }
  const own = found.filter((header) => header.sequence === file.number)
  const [header] = own
  const diskId = found[0]?.diskId
  if (header !== undefined) return { header, state: own.length === 2 ? 'ok' : 'one copy', over: false, diskId }
  const over = found.length > 0
  return { header, state: blank || over ? 'none' : 'damaged', over, diskId }
}

/** `free`: the header is from an earlier use. `foreign`: another disk's file. `log`: anything else. */
export type ExtentUse = 'log' | 'free' | 'foreign'

/** Without `diskId` no file is foreign. */
export async function useOf(extents: ExtentFiles, number: number, sum: Sum, diskId?: Uint8Array): Promise<ExtentUse> {
  const file = await extents.open(number).catch(() => undefined)
  // An unreadable file may hold live data.
  if (file === undefined) return 'log'
  try {
    const found = await readExtentHeaders(file, sum)
    if (diskId !== undefined && found.diskId !== undefined && !equalBytes(found.diskId, diskId)) return 'foreign'
    return found.over ? 'free' : 'log'
  } catch (error) {
    if (isStoreError(error) && error.code === 'INCOMPATIBLE_VERSION') throw error
    return 'log'
  } finally {
    await file.close()
  }
}

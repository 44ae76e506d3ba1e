/** Offline, read-only inspection of one chunk: its location in the index and the state of its bytes. */

import type { ChunkRecord } from '../../../core/chunk/index-record.ts'
import type { Location } from '../../../core/chunk/record.ts'
import { firstBadBlock, type Sum } from '../../../core/chunk/sums.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { limits } from '../../../model/limits.ts'
import type { ExtentFile, ExtentFiles } from '../../../ports/extents.ts'
import type { Files } from '../../../ports/files.ts'
import type { Kv } from '../../../ports/kv.ts'
import { ChunkIndex } from '../index/chunk-index.ts'
import type { HeldExtent } from '../log/extent-table.ts'
import { ExtentScanner, scanBufferBytes } from '../log/extent-walk.ts'
import { readExtentHeaders } from '../log/read-header.ts'
import { isUnreadable } from '../recovery/read-errors.ts'

export interface InspectDeps {
  readonly files: Files
  readonly extents: ExtentFiles
  /** The index; undefined when it does not open, for `indexReason`. */
  readonly kv: Kv | undefined
  readonly indexReason: string
  /** This is the old index, kept during an unfinished rebuild. The next start uses it. */
  readonly indexIsKept?: boolean
  readonly sum: Sum
}

export interface ChunkInspection {
  readonly id: ChunkId
  readonly state: 'held' | 'quarantined' | 'not held' | 'damaged record'
  readonly record: ChunkRecord | undefined
  readonly finding: string | undefined
}

export function isSamePlace(a: Location, b: Location): boolean {
  return a.extent === b.extent && a.group === b.group && a.record === b.record && a.payload === b.payload
}

/** What is wrong with a large payload, or undefined. */
export async function badPayload(
  file: ExtentFile,
  at: number,
  length: number,
  sums: Uint8Array,
  sum: Sum,
): Promise<string | undefined> {
  const into = new Uint8Array(Math.min(length, limits.frameBytes))
  for (let from = 0; from < length; from += limits.frameBytes) {
    const piece = into.subarray(0, Math.min(limits.frameBytes, length - from))
    try {
      if ((await file.read(piece, at + from)) < piece.length) return 'its extent ends early'
    } catch (error) {
      if (!isUnreadable(error)) throw error
      return `it cannot be read: ${error instanceof Error ? error.message : String(error)}`
    }
    const bad = firstBadBlock(sum, piece, from / limits.blockBytes, sums)
    if (bad !== undefined) return `block ${bad} does not match its checksum`
  }
  return undefined
}

/** True when the log has the chunk where the index says. `buffer` of `scanBufferBytes`. */
export async function isInLog(
  { extents, sum }: InspectDeps,
  id: ChunkId,
  { location }: ChunkRecord,
  buffer: Uint8Array,
): Promise<boolean> {
  const file = await extents.open(location.extent)
  try {
    const { header } = await readExtentHeaders(file, sum)
    const held: HeldExtent = { sequence: location.extent, file, header, release: () => undefined }
    const walk = new ExtentScanner(held, sum, buffer)
    for await (const group of walk.groups(location.group, location.group + 1)) {
      const { contents } = await walk.contents(group)
      return contents.some(
        ({ record, location: at }) => record.kind === 'put' && record.id === id && isSamePlace(at, location),
      )
    }
    return false
  } finally {
    await file.close()
  }
}

export async function inspectChunk(world: InspectDeps, id: ChunkId): Promise<ChunkInspection> {
  const { extents, kv, sum } = world
  const index = kv === undefined ? undefined : new ChunkIndex(kv, sum)
  const known = (await index?.get(id)) ?? { kind: 'none' as const }
  if (known.kind === 'damaged') return { id, state: 'damaged record', record: undefined, finding: undefined }
  if (known.kind === 'none') {
    const quarantined = ((await index?.quarantinesOf(id)) ?? []).length > 0
    return { id, state: quarantined ? 'quarantined' : 'not held', record: undefined, finding: undefined }
  }
  const { record } = known
  const { location, length, blockSums } = record
  if ((await extents.sizeOf(location.extent)) === undefined) {
    return { id, state: 'held', record, finding: `its extent ${location.extent} is missing` }
  }
  if (!(await isInLog(world, id, record, new Uint8Array(scanBufferBytes))))
    return { id, state: 'held', record, finding: 'its record in the log is damaged' }
  const file = await extents.open(location.extent)
  try {
    return { id, state: 'held', record, finding: await badPayload(file, location.payload, length, blockSums, sum) }
  } finally {
    await file.close()
  }
}

/**
 * Turns a backup of the metadata into the records of a point. They have the keys and schemas of the state, and do not
 * depend on where chunks are stored.
 */

import { copyBytes, getU32 } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { accessRecord } from '../../core/meta/schema/access-records.ts'
import { BackupReader } from '../../core/meta/schema/backup-format.ts'
import { keyParts } from '../../core/meta/schema/keys.ts'
import { appliedRecord, type PageChunk, rawChunkRecord } from '../../core/meta/schema/records.ts'
import { recordsFrom } from '../../meta/state/image.ts'
import type { ImageHead } from '../../model/archive/points.ts'
import type { Scratch } from '../../ports/archive/scratch.ts'
import type { KvEntry } from '../../ports/kv.ts'
import type { Admin } from '../../sdk/api/admin-types.ts'
import type { ArchiveEnv, Batches } from '../types.ts'
import { LiveRecords } from './live.ts'
import { letterOf, treatmentOf } from './prefixes.ts'
import { mapped } from './records.ts'
import { headBytes, Spool, SpoolFiles } from './spool.ts'

interface TakeOptions {
  readonly store: { readonly admin: Pick<Admin, 'backup'> }
  /** Holds one image at a time. */
  readonly scratch: Scratch
  /** The buckets whose versions and uploads are left out. */
  readonly excluded: readonly string[]
  readonly signal: AbortSignal
}

/** Both sequences are sorted, and can be read repeatedly until `close`. */
export interface Image {
  readonly head: ImageHead
  records(): Batches<KvEntry>
  chunks(): Batches<PageChunk>
  close(): Promise<void>
}

interface SpooledState {
  readonly spools: Map<string, Spool>
  timeMs: number
  masterKeyCheck: string
}

/** The caller's claim keeps the image's chunks from being deleted. */
export async function takeImage(env: Pick<ArchiveEnv, 'hasher'>, options: TakeOptions): Promise<Image> {
  const { store, scratch, excluded, signal } = options
  const files = new SpoolFiles(env.hasher, scratch, signal)
  const state: SpooledState = { spools: new Map(), timeMs: 0, masterKeyCheck: '' }
  const take = async (bytes: AsyncIterable<Uint8Array>): Promise<void> => {
    state.spools.clear()
    const reader = new BackupReader((from, into, at) => env.hasher.sumInto(from, into, at))
    await files.remove()
    for await (const data of bytes) {
      for (const part of reader.push(data)) if (part.kind === 'piece') await spoolPiece(files, state, part.piece)
    }
    reader.finish()
  }
  try {
    const backup = await store.admin.backup(take, { signal, isRecorded: false })
    const { clusterId, incarnation, version, index, term } = backup
    const { spools, ...facts } = state
    const live = new LiveRecords(files, spools)
    await live.mark(excluded)
    const totals = { objects: live.usage.objects, ...live.stored }
    return {
      head: { clusterId, incarnation, version, index, term, ...facts, ...totals, excluded },
      records: () => live.all(),
      chunks: () => mapped(live.of('c'), chunkIn),
      close: () => files.remove(),
    }
  } catch (error) {
    // The next image removes what stays.
    await files.remove().catch(() => undefined)
    throw error
  }
}

function chunkIn({ key, value }: KvEntry): PageChunk {
  const { length, root } = decode(rawChunkRecord, value)
  return { id: keyParts.chunk(key), length, root: copyBytes(root) }
}

/** The end of the records from `start` on whose keys begin with the same two bytes, and so have one treatment. */
function endOfKind(piece: Uint8Array, start: number): number {
  const kindAt = (at: number): number =>
    (piece[at + headBytes] ?? 0) * 512 + (getU32(piece, at) > 1 ? (piece[at + headBytes + 1] ?? 0) : 256)
  const kind = kindAt(start)
  let end = start
  while (end < piece.length && kindAt(end) === kind) end += headBytes + getU32(piece, end) + getU32(piece, end + 4)
  return end
}

async function spoolPiece(files: SpoolFiles, state: SpooledState, piece: Uint8Array): Promise<void> {
  for (let at = 0; at < piece.length;) {
    const end = endOfKind(piece, at)
    const records = piece.subarray(at, end)
    at = end
    const [first] = recordsFrom(records, 0)
    if (first === undefined || treatmentOf(first.key) === 'dropped') continue
    const letter = letterOf(first.key)
    if (letter === 'A') state.timeMs = decode(appliedRecord, first.value).timeMs
    if (letter === 'X') state.masterKeyCheck = decode(accessRecord, first.value).masterKeyCheck
    const spool = state.spools.get(letter) ?? new Spool(files)
    state.spools.set(letter, spool)
    await spool.addEncoded(records)
  }
}

/** Reads the next files of a pass over the whole archive: the packs and table files of all points, in the order of their names. */

import { utf8 } from '../../base/bytes.ts'
import { folders } from '../../core/archive/names.ts'
import { decodePack } from '../../core/archive/records.ts'
import { StoreError } from '../../model/errors.ts'
import type { WorkCount } from '../../model/tasks/progress.ts'
import type { Clock } from '../../ports/clock.ts'
import { sleep, throwIfAborted } from '../../sdk/call/scope.ts'
import type { Archive, FileRef, Point } from '../types.ts'
import { damageOnly } from './encrypted-files.ts'

export interface VerifyRequest {
  readonly archive: Archive
  /** The last file that was read, or empty. */
  readonly cursor: string
  readonly onCursor: (name: string) => void
  /** Bytes for each second. */
  readonly rate: number
  /** Default: about 4 GiB of full packs. */
  readonly packsMax?: number
  readonly onProgress: (count: Omit<WorkCount, 'work'>) => void
  readonly signal: AbortSignal
}

function byName(files: Iterable<FileRef>): FileRef[] {
  return [...new Map([...files].map((file) => [file.name, file])).values()].sort((a, b) => (a.name < b.name ? -1 : 1))
}

async function packsAfter(archive: Archive, point: Point, cursor: string, count: number): Promise<FileRef[]> {
  const packs: FileRef[] = []
  const collect = async (): Promise<void> => {
    for await (const batch of archive.table(point.packs).scan({ gte: utf8(`${cursor}\0`) }))
      if (packs.push(...batch.map((entry) => decodePack(entry).pack)) >= count) return
  }
  // Pruning marks a point whose table is damaged. The packs of the other points must still be read.
  await collect().catch(damageOnly)
  return packs
}

async function tableFilesOf(archive: Archive, points: readonly Point[]): Promise<FileRef[]> {
  let files: FileRef[] = []
  for (const point of points) {
    const own = await archive.tableFiles(point).catch(damageOnly)
    if (Array.isArray(own)) files = byName([...files, ...own])
  }
  return files
}

/** Pruning may have removed a file since the listing of the points. */
async function isNeeded(archive: Archive, { name }: FileRef): Promise<boolean> {
  const { points } = await archive.points()
  if (!name.startsWith(folders.packs)) return (await tableFilesOf(archive, points)).some((file) => file.name === name)
  for (const { packs } of points) if (await archive.table(packs).get(utf8(name)).catch(damageOnly)) return true
  return false
}

/** `onDamage` is awaited before the cursor passes the file. Resolves to true at the end of the pass. */
export async function verifyNext(
  clock: Clock,
  { archive, cursor, onCursor, rate, packsMax = 256, onProgress, signal }: VerifyRequest,
  onDamage: (name: string) => Promise<void>,
): Promise<boolean> {
  const points = (await archive.points()).points.filter(({ state }) => state !== 'draft')
  if (points.length === 0) throw new StoreError('NOT_FOUND', 'the store has no readable point')
  let files: FileRef[] = []
  for (const point of points)
    files = byName([...files, ...(await packsAfter(archive, point, cursor, packsMax))]).slice(0, packsMax)
  const isLast = files.length < packsMax
  // Their names sort after those of the packs.
  if (isLast) files = [...files, ...(await tableFilesOf(archive, points)).filter(({ name }) => name > cursor)]
  const total = files.reduce((sum, { bytes }) => sum + bytes, 0)
  let done = 0
  for (const file of files) {
    throwIfAborted(signal)
    const startedMs = clock.monotonicMs()
    if (!(await archive.verify(file)) && (await isNeeded(archive, file))) await onDamage(file.name)
    onCursor(file.name)
    onProgress({ subject: 'read the files', unit: 'bytes', done: (done += file.bytes), total })
    await sleep(clock, Math.max(0, startedMs + (1000 * file.bytes) / rate - clock.monotonicMs()), signal)
  }
  return isLast
}

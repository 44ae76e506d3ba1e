/**
 * Reads the files of a point that are due. The random name of a file gives it a fixed time in each cycle. So a late
 * rehearsal catches up, and a repeated one reads little. The limit of the traffic lengthens the cycle.
 */

import { folders } from '../../core/archive/names.ts'
import { decodePack } from '../../core/archive/records.ts'
import { cycleMs, readBytesMin, rehearsalEveryMs } from '../../model/archive/traffic.ts'
import { sleep, throwIfAborted } from '../../sdk/call/scope.ts'
import type { RehearsalRequest } from '../job/ports.ts'
import type { ArchiveEnv, FileRef } from '../types.ts'

export interface Findings {
  /** Of live chunks. */
  readBytes: number
  cursor: string
  readonly damaged: ReadonlySet<string>
  readonly onDamage: (name: string) => void
}

/** Rises with the name. */
function phaseMsOf({ name }: FileRef): number {
  const digits = name.slice(name.indexOf('/')).replaceAll('/', '').slice(0, 8)
  return Math.floor((Number.parseInt(digits, 16) / 2 ** 32) * cycleMs)
}

/** The times of the files that are due. The cursor is the store's time up to which all files were read. */
function windowOf({ cursor, point }: RehearsalRequest, nowMs: number): [fromMs: number, toMs: number] {
  const sinceMs = cursor === '' ? rehearsalEveryMs : nowMs - Number(cursor)
  // After the store's clock was set far back, it is unknown which files are due.
  if (!(sinceMs > -rehearsalEveryMs)) return [nowMs - cycleMs, nowMs]
  // All files are due. They keep their order, or limited rehearsals would read the same ones in each cycle.
  if (sinceMs > cycleMs) return [nowMs - cycleMs - (sinceMs % cycleMs), nowMs - (sinceMs % cycleMs)]
  return [nowMs - Math.min(cycleMs, Math.max(sinceMs, Math.ceil((cycleMs * readBytesMin) / point.image.bytes))), nowMs]
}

export async function scrub(
  { clock }: Pick<ArchiveEnv, 'clock'>,
  request: RehearsalRequest,
  found: Findings,
): Promise<void> {
  const { archive, point, rate, readBytesMax, signal } = request
  const nowMs = Math.floor(await archive.files.nowMs())
  const [fromMs, toMs] = windowOf(request, nowMs)
  const total = Math.round(Math.min(readBytesMax, (point.image.bytes * (toMs - fromMs)) / cycleMs))
  const isDue = (dueMs: number): boolean => fromMs <= dueMs && dueMs < toMs
  let packBytes = 0
  const read = async (file: FileRef, cycleStartMs: number, usedBytes: number): Promise<void> => {
    const dueMs = cycleStartMs + phaseMsOf(file)
    if (!isDue(dueMs)) return
    throwIfAborted(signal)
    const startedMs = clock.monotonicMs()
    if (!(await archive.verify(file))) found.onDamage(file.name)
    const done = (found.readBytes += usedBytes)
    request.onProgress({ subject: 'read the packs', unit: 'bytes', done, total: Math.max(done, total) })
    // Damage is saved only with the report, so an interrupted rehearsal must find it again.
    if (file.name.startsWith(folders.packs) && found.damaged.size === 0)
      request.onCursor((found.cursor = String(dueMs)))
    if (rate > 0) await sleep(clock, Math.max(0, startedMs + (1000 * file.bytes) / rate - clock.monotonicMs()), signal)
  }
  const tableFiles = await archive.tableFiles(point)
  for (let startMs = Math.floor(fromMs / cycleMs) * cycleMs; startMs < toMs; startMs += cycleMs) {
    for (const file of tableFiles) await read(file, startMs, 0)
    for await (const batch of archive.table(point.packs).scan()) {
      for (const { pack, usedBytes } of batch.map(decodePack)) {
        const dueMs = startMs + phaseMsOf(pack)
        if (!isDue(dueMs)) continue
        if (packBytes > 0 && packBytes + pack.bytes > readBytesMax) return void (found.cursor = String(dueMs))
        packBytes += pack.bytes
        await read(pack, startMs, usedBytes)
      }
    }
  }
  found.cursor = String(nowMs)
}

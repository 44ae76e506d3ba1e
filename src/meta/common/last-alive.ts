/**
 * The last-alive marker: a small file with the time at which this meta node last ran. After a power cut of the whole
 * cluster, it is the only record of when the outage began. A clean shutdown removes it.
 * Writing it also tests the drive (../wal/log-probe.ts).
 */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import type { Files } from '../../ports/files.ts'

const name = 'last-sign'

type MarkerFiles = Pick<Files, 'read' | 'overwrite' | 'remove'>

/** Wall time at which the previous process last ran; 0 if there was none or it shut down cleanly. */
export async function readLastAlive(files: MarkerFiles): Promise<number> {
  const bytes = await files.read(name).catch(() => undefined)
  const atMs = bytes === undefined ? 0 : Number(fromUtf8(bytes))
  return Number.isSafeInteger(atMs) && atMs > 0 ? atMs : 0
}

export function writeLastAlive(files: MarkerFiles, wallMs: number): Promise<void> {
  return files.overwrite(name, utf8(String(Math.floor(wallMs))))
}

/** Only a report depends on the marker, so a failure is ignored. */
export function removeLastAlive(files: MarkerFiles): Promise<void> {
  return files.remove(name).catch(() => undefined)
}

/** Tells that certificate files are unchanged without reading them. */

import { stat } from 'node:fs/promises'
import { isPemText } from './pem.ts'

/** Two changes within the resolution of a filesystem's times get the same time. */
const settledMs = 2000
/** Nodes that share a process watch the same files at the same moment. */
const pending = new Map<string, Promise<string | undefined>>()

async function readStamp(path: string): Promise<string | undefined> {
  try {
    const { dev, ino, size, ctimeMs } = await stat(path)
    return Math.abs(Date.now() - ctimeMs) < settledMs ? undefined : `${dev} ${ino} ${size} ${ctimeMs}`
  } catch {
    return undefined
  } finally {
    pending.delete(path)
  }
}

function stampOfFile(path: string): Promise<string | undefined> {
  const stamp = pending.get(path) ?? readStamp(path)
  pending.set(path, stamp)
  return stamp
}

/**
 * A text that stays the same while the files do. Undefined if only reading them can tell. Take it before reading.
 * A source is a path or PEM text. Never rejects.
 */
export async function stampOf(sources: readonly (string | undefined)[]): Promise<string | undefined> {
  const paths = sources.flatMap((source) => (source === undefined || isPemText(source) ? [] : source))
  const stamps = await Promise.all(paths.map(stampOfFile))
  return stamps.includes(undefined) ? undefined : stamps.join()
}

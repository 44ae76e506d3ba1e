/** Tells that certificate files are unchanged without reading them. */

import { statSync } from 'node:fs'
import { stat, statfs } from 'node:fs/promises'
import { every } from '../system/shared-timer.ts'
import { isPemText } from './pem.ts'

/** Two changes within the resolution of a filesystem's times get the same time. */
const settledMs = 2000
/** Nodes that share a process watch the same files at the same moment. */
const pending = new Map<string, Promise<string | undefined>>()
/** The types of ext4, XFS, Btrfs, ZFS, tmpfs and overlayfs. They answer a repeated `stat` from memory. */
const localTypes = new Set([0xef53, 0x5846_5342, 0x9123_683e, 0x2fc1_2fc1, 0x0102_1994, 0x794c_7630])
/** By path. A synchronous `stat` saves the wake-ups of the thread pool, but could hang on a network filesystem. */
const filesystems = new Map<string, { readonly dev: number; readonly isLocal: boolean }>()

async function readStamp(path: string): Promise<string | undefined> {
  try {
    const known = filesystems.get(path)
    const { dev, ino, size, ctimeMs } = known?.isLocal ? statSync(path) : await stat(path)
    if (known?.dev !== dev) filesystems.set(path, { dev, isLocal: localTypes.has((await statfs(path)).type) })
    return Math.abs(Date.now() - ctimeMs) < settledMs ? undefined : `${dev} ${ino} ${size} ${ctimeMs}`
  } catch {
    filesystems.delete(path)
    return undefined
  }
}

function stampOfFile(path: string): Promise<string | undefined> {
  const stamp = pending.get(path) ?? readStamp(path).finally(() => pending.delete(path))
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

/** Runs `poll` in each period, unless its last run has not ended. Returns a function that stops it. */
export function pollFiles(periodMs: number, poll: () => Promise<void>, repeat: typeof every = every): () => void {
  let isRunning = false
  const ended = (): void => {
    isRunning = false
  }
  return repeat(periodMs, () => {
    if (isRunning) return
    isRunning = true
    poll().then(ended, ended)
  })
}

/** Bounds a log file that a running child appends to. */

import { copyFileSync, statSync, truncateSync } from 'node:fs'

const logBytesMax = 16 * 1024 * 1024

/**
 * Moves the content of a large log to `PATH.1`. The child keeps its descriptor, so the file is copied and truncated, and
 * lines that another process writes in between are lost. Returns its error instead of throwing it.
 */
export function rotateLog(path: string, bytesMax: number = logBytesMax): unknown {
  try {
    if (statSync(path).size <= bytesMax) return undefined
    try {
      copyFileSync(path, `${path}.1`)
    } finally {
      // On a full filesystem the copy fails, and the space matters more than the old lines.
      truncateSync(path)
    }
    return undefined
  } catch (error) {
    // An operator may have deleted the log.
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? undefined : error
  }
}

/** Bounds a log file that a running child appends to. */

import { copyFileSync, statSync, truncateSync } from 'node:fs'

const logBytesMax = 16 * 1024 * 1024

/**
 * Moves the content of a large log to `PATH.1`. The child keeps its descriptor, so the file is copied and truncated, and
 * lines that another process writes in between are lost. Never throws.
 */
export function rotateLog(path: string, bytesMax: number = logBytesMax): void {
  try {
    if (statSync(path).size <= bytesMax) return
    try {
      copyFileSync(path, `${path}.1`)
    } finally {
      // On a full filesystem the copy fails, and the space matters more than the old lines.
      truncateSync(path)
    }
  } catch {
    // The next check tries again.
  }
}

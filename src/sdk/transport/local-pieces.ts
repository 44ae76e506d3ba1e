/** Reads a range from the files of a storage node on this machine. */

import { limits } from '../../model/limits.ts'
import type { ExtentLocation, LocalDisks } from '../../ports/files.ts'

/** A shorter range comes with the node's reply at less cost. */
export const localBytesMin: number = limits.blockBytes
/** The largest pooled buffer. Each piece costs a read, a socket write and a dozen promises. */
const pieceBytes = 2 * limits.frameBytes

/** Starts all reads at once, so that the disk sees one sequential run and the copies overlap with the caller's work. */
export function localPieces(disks: LocalDisks, location: ExtentLocation, bytes: number): Promise<Uint8Array>[] {
  const reads: Promise<Uint8Array>[] = []
  for (let at = 0; at < bytes; at += pieceBytes) {
    const read = disks.read(location, at, Math.min(pieceBytes, bytes - at))
    // The caller may stop before it awaits this read.
    read.catch(() => undefined)
    reads.push(read)
  }
  return reads
}

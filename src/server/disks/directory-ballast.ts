/**
 * The ballast of the data directory: a filler file that gives the meta node room after other programs have filled the
 * system disk. As on a data disk, it is released in halves, because those programs may take the space again.
 *
 * Invariant: it holds no data, so any size, including none, is valid after a crash.
 */

export const ballastName = 'ballast'

const MiB = 1024 * 1024
const firstBytes = 32 * MiB
const bytesMax = 256 * MiB
/** A running meta node leaves this part for its next start. */
const keptInUse = 1 / 4
/** Growth leaves the default of a meta node's `--reserve`, and as much as it takes. */
const reserveBytes = 256 * MiB

export interface BallastFacts {
  readonly heldBytes: number
  readonly freeBytes: number
  /** LevelDB's logs of the state, which a start rewrites as tables. */
  readonly logBytes: number
  readonly isMetaRunning: boolean
}

/** The size that the ballast should have now. */
export function ballastBytes({ heldBytes, freeBytes, logBytes, isMetaRunning }: BallastFacts): number {
  const wanted = Math.min(bytesMax, 2 ** Math.ceil(Math.log2(Math.max(firstBytes, logBytes / keptInUse))))
  if (heldBytes < wanted && freeBytes >= reserveBytes + 2 * wanted) return wanted
  const isShort = isMetaRunning ? freeBytes < heldBytes / 2 && heldBytes > wanted * keptInUse : freeBytes < heldBytes
  return isShort ? Math.floor(heldBytes / 2) : heldBytes
}

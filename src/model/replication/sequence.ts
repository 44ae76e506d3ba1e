/**
 * The sequence of a version orders the versions of one key, and gives the version id.
 *
 * In a bucket that was never paired, it is the Raft index of the write. From the pairing on, it is a hybrid logical
 * timestamp whose lowest bit is the side that wrote it. Both sides therefore order all versions alike, and never issue the
 * same one. Sequences stay safe integers until the year 2248.
 */

export type Side = 0 | 1

const ticksPerMs = 1024

/** The lowest sequence of `side` that is above `last` and not before `nowMs`. */
export function nextSequence(last: number, nowMs: number, side: Side): number {
  const lowest = Math.max(last + 1, nowMs * ticksPerMs)
  return lowest % 2 === side ? lowest : lowest + 1
}

/** Not before the cluster time of the write. A Raft index gives a time long before any pairing. */
export function timeOfSequence(sequence: number): number {
  return Math.floor(sequence / ticksPerMs)
}

/** Meaningful only for a version that was written after the pairing. */
export function sideOfSequence(sequence: number): Side {
  return sequence % 2 === 0 ? 0 : 1
}

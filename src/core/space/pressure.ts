/** Decides how many bytes each kind of claim must give up on a filesystem (docs/RULES.md, rule 27). */

import { limits } from '../../model/limits.ts'
import type { YieldingClaim } from './claims.ts'

export interface FilesystemRoom {
  /** Replicas, including those of deleted data. */
  readonly storedBytes: number
  /** What new chunks may take, now or after compaction. */
  readonly roomBytes: number
  /** Replicas that no claim covers any more, and that the node still reports as stored. */
  readonly releasedBytes: number
  /** Replicas that only wait for the last seconds of their grace period. */
  readonly expiringBytes: number
  /** The room that drains leave to clients. */
  readonly keptBytes: number
}

/** The room that the grace period gives way to. It must take the writes that arrive while space is being reclaimed. */
const headroomShare = 1 / 6
const headroomBytesMax = 16 * 2 ** 30
/** The room that backups and downloads give way to, beyond one chunk. */
const stepShare = 1 / 64
const stepBytesMax = 2 ** 30

function wantedBytes(claim: YieldingClaim, { storedBytes, roomBytes, keptBytes }: FilesystemRoom): number {
  // Not the capacity, because other programs may own most of a filesystem.
  const usableBytes = storedBytes + roomBytes
  if (claim !== 'grace') return limits.chunkBytesMax + Math.min(stepShare * usableBytes, stepBytesMax)
  const forMoves = Math.min(keptBytes + limits.chunkBytesMax, usableBytes / 2)
  return limits.chunkBytesMax + Math.max(Math.min(headroomShare * usableBytes, headroomBytesMax), forMoves)
}

export function isUnderPressure(room: FilesystemRoom): boolean {
  return room.roomBytes < wantedBytes('grace', room)
}

/** The bytes that claims of this kind must still give up. A stronger claim stays while waiting would make room. */
export function lackingBytes(claim: YieldingClaim, room: FilesystemRoom): number {
  const awaitedBytes = claim === 'grace' ? 0 : room.expiringBytes
  return Math.max(0, wantedBytes(claim, room) - room.roomBytes - room.releasedBytes - awaitedBytes)
}

/** What is lacking of the room that keeps writers from waiting. Recent undo gives way to no more than this. */
export function lackingForPuts(room: FilesystemRoom): number {
  const wanted = Math.max(wantedBytes('grace', room) / 2, wantedBytes('backup', room))
  return Math.max(0, wanted - room.roomBytes - room.releasedBytes)
}

/** The room once the reclamation in progress has ended. */
export function expectedBytes({ roomBytes, releasedBytes, expiringBytes }: FilesystemRoom): number {
  return roomBytes + releasedBytes + expiringBytes
}

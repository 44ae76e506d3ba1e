/** Decides which findings of the status the small disks of a soak explain. Pure. */

import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'

/** A move that only evens out the machines leaves this much of a small disk to puts. */
export const keptForPutsBytes = 32 * 2 ** 20

function hasOnly({ verdict, codes }: ClusterStatus, accepted: readonly string[]): boolean {
  return verdict === 'healthy' || (codes.length > 0 && codes.every(({ code }) => accepted.includes(code)))
}

/** The disks are too small for the temporary cluster of a rehearsal, which the status reports. */
export function isHealthy(status: ClusterStatus): boolean {
  return hasOnly(status, ['REHEARSAL_SKIPPED'])
}

/**
 * Deleted data that backups or recent undo need can fill the disks. It does not yield to a move that adds no protection.
 * The move must happen at the end of the soak, when the disks get room for it.
 */
export function isHealthyUnderLoad(status: ClusterStatus): boolean {
  const { nodes, repair } = status
  const isFull = nodes.some(({ disks }) => disks.every(({ freeForNewBytes }) => freeForNewBytes <= keptForPutsBytes))
  const misplaced = repair.queue['misplaced'] ?? 0
  const awaitsRoom = isFull && misplaced > 0 && (repair.parked['no-better-zone'] ?? 0) >= misplaced
  return awaitsRoom ? hasOnly(status, ['REHEARSAL_SKIPPED', 'CHUNKS_POORLY_SPREAD']) : isHealthy(status)
}

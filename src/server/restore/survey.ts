/** Lists the backups and journals on data disks. It only reads, so a storage node may be using them. */

import { BackupDamage } from '../../core/meta/schema/backup-format.ts'
import { withoutLostAdvice } from '../../meta/wal/format.ts'
import { corruptStoreAdvice } from '../../model/disks/advice.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { BackupDisk, StoredBackup } from '../backups/disk.ts'
import { newestFirst } from '../backups/names.ts'
import { listJournalFiles, listJournals, type StoredJournal } from '../journal/stored.ts'

export const doing = 'restore the metadata'

export interface Survey {
  /** A disk of each cluster that was found. */
  readonly clusters: Map<string, string>
  /** The highest cluster incarnation that the disks have seen. */
  readonly seen: number
  /** Both newest first. The backups are not verified. */
  readonly backups: readonly StoredBackup[]
  readonly journals: readonly StoredJournal[]
  /** One line for each disk or file that could not be used. */
  readonly skipped: readonly string[]
}

/** Why a source is skipped. Throws unless the fault is that of the source alone. */
export function faultOf(error: unknown): string {
  const { code, message } = asStoreError(error, doing)
  if (['INCOMPATIBLE_VERSION', 'LOCKED', 'NO_SPACE', 'CANCELLED'].includes(code)) throw error
  if (error instanceof BackupDamage) return error.problem
  return withoutLostAdvice(message).replace(corruptStoreAdvice, '')
}

/** Throws INCOMPATIBLE_VERSION if a newer release wrote a disk. `mayLackIdentity`: the caller knows that each is a disk. */
export async function surveyDisks(disks: readonly BackupDisk[], mayLackIdentity = false): Promise<Survey> {
  const clusters = new Map<string, string>()
  const backups: StoredBackup[] = []
  const journals: StoredJournal[] = []
  const skipped: string[] = []
  let seen = 1
  for (const disk of disks) {
    const { path } = disk
    try {
      const identity = await disk.identity()
      if (identity === undefined && !mayLackIdentity)
        skipped.push(`${path} has no identity file: it is empty or not mounted`)
      if (identity?.clusterId !== undefined) clusters.set(identity.clusterId, path)
      seen = Math.max(seen, identity?.clusterIncarnation ?? 1)
    } catch (error) {
      // A backup names its cluster itself, so it is still of use.
      skipped.push(`the identity of ${path} was not read: ${faultOf(error)}`)
    }
    try {
      backups.push(...(await disk.list()))
      const readable = await listJournals(disk)
      journals.push(...readable)
      for (const { id, name } of await listJournalFiles(disk)) {
        if (!readable.some((one) => one.id === id)) skipped.push(`${disk.pathOf(name)} was skipped: it is damaged`)
      }
    } catch (error) {
      skipped.push(`${path} was skipped: ${faultOf(error)}`)
    }
  }
  backups.sort(newestFirst)
  journals.sort((a, b) => newestFirst(a.end, b.end))
  return { clusters, seen: Math.max(seen, backups[0]?.incarnation ?? 1), backups, journals, skipped }
}

/** Throws WRONG_CLUSTER if there are several. */
export function checkOneCluster(pathOfCluster: ReadonlyMap<string, string>): void {
  if (pathOfCluster.size <= 1) return
  const found = [...pathOfCluster].map(([clusterId, path]) => `${path} belongs to cluster ${clusterId}`)
  throw new StoreError('WRONG_CLUSTER', `${doing}: ${found.join(', and ')}: give the disks of one cluster`)
}

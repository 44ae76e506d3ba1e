/** Finds the newest intact metadata backup on data disks. It only reads, so a storage node may be using them. */

import { resolve } from 'node:path'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { createXxHasher } from '../../drivers/system/hasher.ts'
import { BackupContents } from '../../meta/recovery/backup-contents.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { shortList } from '../../model/short-list.ts'
import type { BackupSummary } from '../../sdk/api/admin-types.ts'
import { BackupDisk, type StoredBackup } from '../../server/backups/disk.ts'
import { backupFolderName, newestFirst } from '../../server/backups/names.ts'
import { diskDirectory } from '../node/directories.ts'

const doing = 'restore the metadata'

export interface FoundBackup {
  readonly file: string
  readonly summary: BackupSummary
  /** By the clock of this machine. 0 if that is behind the backup's time. */
  readonly ageMs: number
  /** The highest cluster incarnation that the disks have seen. */
  readonly seen: number
  /** The meta nodes that the backup knows: its members, earlier ones of machines, and those with a revoked certificate. */
  readonly usedIds: readonly NodeId[]
  /** One line for each disk or newer file that could not be used. */
  readonly skipped: readonly string[]
  readonly contents: Pick<BackupContents, 'access' | 'storage'>
}

/**
 * Throws WRONG_CLUSTER for disks of several clusters, NOT_FOUND if they hold no backup, CORRUPT if none is intact, and
 * INCOMPATIBLE_VERSION if a newer release wrote a disk or the backup.
 */
export async function findBackup(paths: readonly string[]): Promise<FoundBackup> {
  const env = { clock: createNodeClock(), hasher: await createXxHasher() }
  const skipped: string[] = []
  const skip = (what: string, error: unknown): undefined => {
    const { code, message } = asStoreError(error, doing)
    if (code === 'INCOMPATIBLE_VERSION') throw error
    skipped.push(`${what}: ${message.replace(/^read the backup: |[:;] use another one$/g, '')}`)
    return undefined
  }
  const diskOfCluster = new Map<string, string>()
  const candidates: StoredBackup[] = []
  let seen = 1
  for (const path of new Set(paths.map((one) => resolve(one)))) {
    const disk = new BackupDisk(env, diskDirectory(path))
    // A backup names its cluster itself, so it is of use on a disk whose identity is lost.
    const identity = await disk
      .identity()
      .catch((error: unknown) => skip(`the identity of ${path} was not read`, error) ?? null)
    if (identity === undefined) skipped.push(`${path} has no identity file: it is empty or not mounted`)
    if (identity?.clusterId !== undefined) diskOfCluster.set(identity.clusterId, path)
    seen = Math.max(seen, identity?.clusterIncarnation ?? 1)
    candidates.push(...((await disk.list().catch((error: unknown) => skip(`${path} was skipped`, error))) ?? []))
  }
  checkOneCluster(diskOfCluster)
  for (const backup of candidates.sort(newestFirst)) {
    const { file, disk } = backup
    const contents = new BackupContents()
    const summary = await disk
      .verify(backup, (piece) => contents.add(piece))
      .catch((error: unknown) => skip(`${file} was skipped`, error))
    if (summary === undefined) continue
    if (!diskOfCluster.has(summary.clusterId)) checkOneCluster(diskOfCluster.set(summary.clusterId, file))
    const usedIds = [...new Set([...summary.members.map(({ id }) => id), ...contents.usedIds])]
    const ageMs = Math.max(0, Math.round(env.clock.wallMs() - summary.createdMs))
    return { file, summary, ageMs, seen, usedIds, skipped, contents }
  }
  const reasons = skipped.length === 0 ? '' : ` (${shortList(skipped)})`
  const advice = 'use the disks of another machine that ran a meta node'
  if (candidates.length > 0) throw new StoreError('CORRUPT', `${doing}: no backup is intact${reasons}: ${advice}`)
  throw new StoreError('NOT_FOUND', `${doing}: no disk has a backup in ${backupFolderName}${reasons}: ${advice}`)
}

function checkOneCluster(pathOfCluster: ReadonlyMap<string, string>): void {
  if (pathOfCluster.size <= 1) return
  const found = [...pathOfCluster].map(([clusterId, path]) => `${path} belongs to cluster ${clusterId}`)
  throw new StoreError('WRONG_CLUSTER', `${doing}: ${found.join(', and ')}: give the disks of one cluster`)
}

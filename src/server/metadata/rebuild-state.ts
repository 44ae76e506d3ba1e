/** Derives a state store from the backups and journals on a machine's disks. */

import { assert } from '../../base/assert.ts'
import type { AppliedRecord } from '../../core/meta/schema/records.ts'
import { readApplied } from '../../core/meta/view.ts'
import { type Replayed, replayJournals } from '../../meta/journal/replay.ts'
import { fillStore } from '../../meta/state/image.ts'
import type { Kv, KvFactory } from '../../ports/kv.ts'
import type { BackupDisk, StoredBackup } from '../backups/disk.ts'
import { newestFirst } from '../backups/names.ts'
import { piecesOf } from '../check/replay.ts'
import { findJournals } from '../journal/stored.ts'

export interface RebuiltState extends Replayed {
  readonly backup: StoredBackup
  /** The members at the time of the backup. */
  readonly memberIds: readonly string[]
  readonly applied: AppliedRecord
}

export interface RebuildOptions {
  readonly disks: readonly BackupDisk[]
  readonly clusterId: string
  readonly incarnation: number
  /** The state does not go beyond this index. */
  readonly lastIndex?: number
  /** The disks may hold several histories. False tries the next older backup. */
  accepts(state: Kv, rebuilt: RebuiltState): boolean | Promise<boolean>
}

/** The backups on those disks that can be listed, newest first. The files are not read. */
export async function findBackups(disks: readonly BackupDisk[]): Promise<StoredBackup[]> {
  return (await Promise.all(disks.map((disk) => disk.list().catch(() => [])))).flat().sort(newestFirst)
}

/**
 * Replaces the store `name`, which must not be the active one. It is durable and closed afterwards. Resolves to undefined,
 * and leaves no store, if no backup gives an accepted state.
 */
export async function rebuildState(
  stores: KvFactory,
  name: string,
  options: RebuildOptions,
): Promise<RebuiltState | undefined> {
  const { disks, clusterId, incarnation, lastIndex = Number.POSITIVE_INFINITY } = options
  assert(!/^state(-\d+)?$/.test(name) || (await stores.list?.())?.includes(name) !== true, `${name} is no state in use`)
  const journals = await findJournals(disks, clusterId)
  const tried = new Set<string>()
  for (const backup of await findBackups(disks)) {
    if (backup.incarnation !== incarnation || backup.index > lastIndex) continue
    const summary = await backup.disk.verify(backup).catch(() => undefined)
    if (summary?.clusterId !== clusterId || tried.has(`${summary.index} ${summary.createdMs}`)) continue
    tried.add(`${summary.index} ${summary.createdMs}`)
    await stores.destroy(name)
    const kv = await stores.open(name)
    let isAccepted = false
    try {
      await fillStore(kv, piecesOf(backup))
      const memberIds = summary.members.map(({ id }) => id)
      const rebuilt = {
        ...(await replayJournals(kv, journals, lastIndex)),
        backup,
        memberIds,
        applied: readApplied(kv),
      }
      isAccepted = await options.accepts(kv, rebuilt)
      if (isAccepted) return rebuilt
    } finally {
      await kv.close()
      if (!isAccepted) await stores.destroy(name)
    }
  }
  return undefined
}

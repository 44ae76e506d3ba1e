/**
 * The metadata backups on the disks of one machine: where a new one goes, and which old ones are deleted.
 *
 * Invariants: a backup is deleted only after a newer one was verified. The failure of one disk stops no other.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import type { BackupDisk, DiskRoom, StoredBackup } from './disk.ts'
import { assertPrunable, type PruneOptions, surplusFiles } from './prune.ts'
import type { Standings } from './standing.ts'

export const copiesWanted = 2
/** Older backups stay only while all backups of a disk fit into this part of its filesystem. */
const filesystemShare = 0.01
/** The errors that another disk may not have. */
const diskCodes = ['IO', 'NO_SPACE', 'DISK_FAILED', 'CORRUPT', 'WRONG_CLUSTER']

interface Usable extends DiskRoom {
  readonly disk: BackupDisk
}

interface OpenJournals {
  /** The paths of their disks. */
  readonly paths: readonly string[]
  isOpen(id: string): boolean
}

/** The older files that must stay. */
export type Kept = Pick<PruneOptions, 'firstInHold' | 'checkedIndexes'>

/** Make one for each round, because it looks at the disks only once. */
export class MachineBackups {
  /** Why disks were left out, by path. */
  readonly faults = new Map<string, string>()
  hasMetDamage = false
  readonly #clusterId: string
  readonly #disks: readonly BackupDisk[]
  readonly #journals: OpenJournals | undefined
  /** Those with a journal first, and then by their room. */
  #usable: readonly Usable[] = []

  private constructor(clusterId: string, disks: readonly BackupDisk[], journals: OpenJournals | undefined) {
    this.#clusterId = clusterId
    this.#disks = disks
    this.#journals = journals
  }

  static async open(
    clusterId: string,
    disks: readonly BackupDisk[],
    journals: OpenJournals | undefined,
  ): Promise<MachineBackups> {
    const backups = new MachineBackups(clusterId, disks, journals)
    const withJournal = journals?.paths ?? []
    const look = async (disk: BackupDisk): Promise<Usable> => {
      await disk.checkCluster(clusterId)
      await disk.io.list()
      // A read-only disk may still hold the newest backup.
      await backups.#try(disk, () => disk.removePartial())
      return { disk, ...(await disk.room()) }
    }
    const found = await Promise.all(disks.map((disk) => backups.#try(disk, () => look(disk))))
    const rank = ({ disk }: Usable): number => Number(withJournal.includes(disk.path))
    backups.#usable = found.flatMap((one) => one ?? []).sort((a, b) => rank(b) - rank(a) || b.roomBytes - a.roomBytes)
    return backups
  }

  /** The disks of the cluster that answer. */
  get disks(): BackupDisk[] {
    return this.#usable.map(({ disk }) => disk)
  }

  /** Those among `verified` are not read again. */
  async intactCopies(found: readonly StoredBackup[], verified: readonly StoredBackup[]): Promise<StoredBackup[]> {
    const copies: StoredBackup[] = []
    for (const backup of found) {
      const isKnown = verified.some(({ file, bytes }) => file === backup.file && bytes === backup.bytes)
      if (isKnown || (await this.#isIntact(backup))) copies.push(backup)
    }
    return copies
  }

  /** Calls `take` for one disk after another until one holds the backup. `take` passes its bytes to `store`. */
  async add(
    take: (store: (bytes: AsyncIterable<Uint8Array>) => Promise<void>) => Promise<void>,
  ): Promise<StoredBackup> {
    for (const target of this.#usable) {
      let stored: StoredBackup | undefined
      await this.#try(target.disk, async () => {
        await target.disk.checkRoom('backup')
        await take(async (bytes) => {
          stored = await target.disk.store(this.#clusterId, bytes)
        })
      })
      if (stored !== undefined) return stored
    }
    throw new StoreError('IO', `no disk can store a backup: ${[...this.faults.values()].join('; ')}`)
  }

  /** Copies a verified backup to a second disk, on another filesystem if possible. False if that copy is still missing. */
  async spread(copies: readonly StoredBackup[], source: StoredBackup): Promise<boolean> {
    if (copies.length >= Math.min(copiesWanted, this.#disks.length)) return true
    const own = this.#usable.find(({ disk }) => disk === source.disk)?.device
    const others = this.#usable
      .filter(({ disk }) => disk !== source.disk)
      .sort((a, b) => Number(a.device === own) - Number(b.device === own))
    for (const target of others) {
      const copy = await this.#try(target.disk, async () => {
        await target.disk.checkRoom('backup')
        return target.disk.store(this.#clusterId, source.disk.io.read(source.name))
      })
      if (copy !== undefined) return true
    }
    return false
  }

  /** Deletes the surplus among the files that are older than `verified`. A full disk keeps only those that `kept` names. */
  prune(standings: Standings, verified: StoredBackup, kept: Kept): Promise<void> {
    const bytesMax = (disk: BackupDisk): number =>
      (this.#usable.find((one) => one.disk === disk && one.roomBytes > 0)?.totalBytes ?? 0) * filesystemShare
    return this.#remove(standings, { ...kept, verified, bytesMax }, this.disks)
  }

  /** On a full disk, the older files make room for the next backup. */
  async makeRoom(standings: Standings, kept: Kept): Promise<void> {
    for (const { disk, roomBytes } of this.#usable) {
      const own = standings.backups.filter((one) => one.disk === disk)
      const verified = own.find(({ standing = 'contained' }) => standing === 'contained')
      // The state may have grown since.
      if (verified === undefined || own.length === 1 || roomBytes > 2 * verified.bytes) continue
      if (await this.#isIntact(verified))
        await this.#remove(standings, { ...kept, verified, bytesMax: () => 0 }, [disk])
    }
  }

  async #remove(
    standings: Standings,
    options: Omit<PruneOptions, 'isJournalOpen'>,
    from: readonly BackupDisk[],
  ): Promise<void> {
    const isJournalOpen = (id: string): boolean => this.#journals?.isOpen(id) === true
    const surplus = surplusFiles(standings, { ...options, isJournalOpen })
    for (const file of surplus) assertPrunable(standings, { ...options, isJournalOpen }, file)
    for (const { disk, name } of surplus) {
      if (from.includes(disk)) await this.#try(disk, () => disk.io.remove(name))
    }
  }

  async #isIntact(backup: StoredBackup): Promise<boolean> {
    return (await this.#try(backup.disk, () => backup.disk.verify(backup)))?.clusterId === this.#clusterId
  }

  /** Undefined if the disk has failed. */
  async #try<T>(disk: BackupDisk, work: () => Promise<T>): Promise<T | undefined> {
    try {
      return await work()
    } catch (error) {
      const { code, message } = asStoreError(error, 'store a backup')
      if (!diskCodes.includes(code)) throw error
      this.faults.set(disk.path, message)
      this.hasMetDamage ||= code === 'CORRUPT'
      return undefined
    }
  }
}

/**
 * The metadata backups on the disks of one machine: where a new one goes, and which old ones are deleted.
 *
 * Invariants: a backup is deleted only after a newer one was verified. The failure of one disk stops no other.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import type { BackupDisk, DiskRoom, StoredBackup } from './disk.ts'
import { backupNameOf, newestFirst } from './names.ts'

const backupsKept = 3
const copiesWanted = 2
/** Older backups stay only while all backups of a disk fit into this part of its filesystem. */
const filesystemShare = 0.01
/** The errors that another disk may not have. */
const diskCodes = ['IO', 'NO_SPACE', 'DISK_FAILED', 'CORRUPT', 'WRONG_CLUSTER']

interface Usable extends DiskRoom {
  readonly disk: BackupDisk
  readonly backups: readonly StoredBackup[]
}

/** Make one for each round, because it lists the disks only once. */
export class MachineBackups {
  /** Why disks were left out, by path. */
  readonly faults = new Map<string, string>()
  readonly #clusterId: string
  readonly #disks: readonly BackupDisk[]
  /** Most room first. */
  #usable: readonly Usable[] = []

  private constructor(clusterId: string, disks: readonly BackupDisk[]) {
    this.#clusterId = clusterId
    this.#disks = disks
  }

  static async open(clusterId: string, disks: readonly BackupDisk[]): Promise<MachineBackups> {
    const backups = new MachineBackups(clusterId, disks)
    const look = async (disk: BackupDisk): Promise<Usable> => {
      await disk.checkCluster(clusterId)
      // A read-only disk may still hold the newest backup.
      await backups.#try(disk, () => disk.removePartial())
      return { disk, backups: await disk.list(), ...(await disk.room()) }
    }
    const found = await Promise.all(disks.map((disk) => backups.#try(disk, () => look(disk))))
    backups.#usable = found.flatMap((one) => one ?? []).sort((a, b) => b.roomBytes - a.roomBytes)
    return backups
  }

  /** The intact copies of the backup at that Raft index. */
  async intactCopies(index: number): Promise<StoredBackup[]> {
    const copies: StoredBackup[] = []
    for (const backup of this.#usable.flatMap(({ backups }) => backups)) {
      if (backup.index === index && (await this.#isIntact(backup))) copies.push(backup)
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
        await this.#makeRoom(target)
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
        await this.#makeRoom(target)
        return target.disk.store(this.#clusterId, source.disk.io.read(source.name))
      })
      if (copy !== undefined) return true
    }
    return false
  }

  /** Deletes the surplus among the backups that are older than `verified`. */
  async prune(verified: StoredBackup): Promise<void> {
    const isOlder = (backup: StoredBackup): boolean => newestFirst(verified, backup) < 0
    const older = this.#usable.flatMap(({ backups }) => backups.filter(isOlder)).sort(newestFirst)
    const kept = [...new Set(older.map(backupNameOf))].slice(0, backupsKept - 1)
    for (const { disk, backups, totalBytes } of this.#usable) {
      let bytes = verified.bytes
      for (const backup of backups.filter(isOlder)) {
        bytes += backup.bytes
        if (kept.includes(backupNameOf(backup)) && bytes <= totalBytes * filesystemShare) continue
        await this.#try(disk, () => disk.remove(backup))
      }
    }
  }

  /** On a full disk, the older backups make room for the next one. Throws NO_SPACE if it cannot fit. */
  async #makeRoom({ disk, backups, roomBytes }: Usable): Promise<void> {
    const [newest, ...older] = backups
    // The state may have grown since.
    if (roomBytes > 2 * (newest?.bytes ?? 0)) return
    if (newest !== undefined && older.length > 0 && (await this.#isIntact(newest))) {
      for (const backup of older) await disk.remove(backup)
    }
    if ((await disk.room()).roomBytes <= 0) throw new StoreError('NO_SPACE', `disk ${disk.path} is full: add disks`)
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
      return undefined
    }
  }
}

/**
 * The metadata backups on one data disk.
 *
 * Invariants: nothing is written into a directory that lacks the cluster's disk identity. A file gets a backup's name only
 * after it was synced, read back and verified.
 */

import type { DiskIdentity } from '../../core/chunk/identity.ts'
import { BackupDamage } from '../../core/meta/schema/backup-format.ts'
import type { SumInto } from '../../core/object/sums.ts'
import { headroomOf, reserveOf } from '../../model/disks/reserve.ts'
import { StoreError } from '../../model/errors.ts'
import type { DatedMark } from '../../model/history/mark.ts'
import type { BackupSummary } from '../../sdk/api/admin-types.ts'
import { readIdentity } from '../../storage/engine/recovery/identity-file.ts'
import { readMark } from '../../storage/engine/recovery/mark-file.ts'
import type { DiskDirectory } from '../directories.ts'
import { type DiskEnv, DiskIo } from './disk-io.ts'
import { backupFolderName, backupNameOf, type BackupPosition, newestFirst, partialName, positionOf } from './names.ts'
import { leftOfReserve } from './room.ts'
import { verifyBytes } from './verify.ts'

/** The file is synced and the free space is read again after this much, so no sync takes long. */
const stepBytes = 8 * 1024 * 1024
/** The default of a storage node's `--reserve`. */
const reserveBytesDefault = 1024 * 1024 * 1024

export interface StoredBackup extends BackupPosition {
  readonly disk: BackupDisk
  readonly name: string
  /** The whole path. */
  readonly file: string
  readonly bytes: number
}

export interface DiskRoom {
  /** The free space above the storage node's reserve and headroom. */
  readonly roomBytes: number
  readonly totalBytes: number
  readonly device: number
}

export class BackupDisk {
  readonly path: string
  readonly io: DiskIo
  readonly sumInto: SumInto
  readonly #env: DiskEnv
  readonly #directory: DiskDirectory

  constructor(env: DiskEnv, directory: DiskDirectory) {
    this.path = directory.path
    this.io = new DiskIo(env, directory)
    this.sumInto = (bytes, out, at) => env.hasher.sumInto(bytes, out, at)
    this.#env = env
    this.#directory = directory
  }

  pathOf(name: string): string {
    return `${this.path}/${backupFolderName}/${name}`
  }

  /** Undefined if the directory is missing or is no disk. */
  identity(): Promise<DiskIdentity | undefined> {
    return this.io.run(() => readIdentity(this.#directory.files, this.path, this.sumInto))
  }

  /** The last change of data that its storage node heard of. Undefined below cluster version 5. */
  mark(): Promise<DatedMark | undefined> {
    return this.io.run(() => readMark(this.#directory.files))
  }

  /** Throws WRONG_CLUSTER unless the directory is a disk of that cluster. */
  async checkCluster(clusterId: string): Promise<void> {
    const own = (await this.identity())?.clusterId
    if (own === clusterId) return
    const finding = own === undefined ? 'is not mounted or has not joined the cluster' : `belongs to cluster ${own}`
    throw new StoreError('WRONG_CLUSTER', `disk ${this.path} ${finding}`)
  }

  async room(): Promise<DiskRoom> {
    const { freeBytes, totalBytes, device } = await this.io.run(() => this.#directory.space())
    const reserveBytes = reserveOf(reserveBytesDefault, totalBytes)
    const headroomBytes = headroomOf(reserveBytes, totalBytes)
    return { roomBytes: freeBytes - reserveBytes - headroomBytes, totalBytes, device }
  }

  /** The bytes that this kind of file may still take. Throws NO_SPACE if they are fewer than `neededBytes`. */
  async checkRoom(kind: keyof typeof leftOfReserve, neededBytes = 1): Promise<number> {
    const { freeBytes, totalBytes } = await this.io.run(() => this.#directory.space())
    const roomBytes = freeBytes - reserveOf(reserveBytesDefault, totalBytes) * leftOfReserve[kind]
    if (roomBytes < neededBytes) throw new StoreError('NO_SPACE', `disk ${this.path} is full: add disks`)
    return roomBytes
  }

  /** Newest first. The files are not read. */
  async list(): Promise<StoredBackup[]> {
    const found = (await this.io.list()).flatMap(({ name, bytes }) => {
      const position = positionOf(name)
      return position === undefined ? [] : [{ ...position, disk: this, name, file: this.pathOf(name), bytes }]
    })
    return found.sort(newestFirst)
  }

  /** Throws CORRUPT unless the file is intact and holds the backup that its name says. */
  async verify(backup: StoredBackup, onPiece?: (piece: Uint8Array) => void): Promise<BackupSummary> {
    const summary = await verifyBytes(this.#env.hasher, this.io.read(backup.name), onPiece)
    if (newestFirst(summary, backup) === 0) return summary
    throw new BackupDamage(`it was renamed from ${backupNameOf(summary)}`)
  }

  /** Stores a backup of the cluster durably. Throws NO_SPACE before it would take the space of the journal and the index. */
  async store(clusterId: string, bytes: AsyncIterable<Uint8Array>): Promise<StoredBackup> {
    await this.checkCluster(clusterId)
    try {
      await this.#write(bytes)
      const summary = await verifyBytes(this.#env.hasher, this.io.read(partialName))
      if (summary.clusterId !== clusterId) {
        throw new StoreError('WRONG_CLUSTER', `the backup is from cluster ${summary.clusterId}, not ${clusterId}`)
      }
      const { incarnation, index, fileBytes } = summary
      const name = backupNameOf(summary)
      const stored = { incarnation, index, disk: this, name, file: this.pathOf(name), bytes: fileBytes }
      // A history that was rolled back uses its indexes again.
      const existing = await this.verify(stored).catch(() => undefined)
      if (existing !== undefined && existing.createdMs !== summary.createdMs) {
        throw new StoreError('CONFLICT', `${stored.file} holds another backup`)
      }
      await this.io.run(() => this.#directory.backups.rename(partialName, name))
      return stored
    } catch (error) {
      await this.removePartial().catch(() => undefined)
      throw error
    }
  }

  removePartial(): Promise<void> {
    return this.io.remove(partialName)
  }

  async #write(bytes: AsyncIterable<Uint8Array>): Promise<void> {
    const writer = await this.io.create(partialName)
    try {
      let allowedBytes = 0
      for await (const piece of bytes) {
        if (piece.length > allowedBytes) {
          await writer.sync()
          allowedBytes = Math.min(await this.checkRoom('backup', piece.length), stepBytes)
        }
        await writer.append(piece)
        allowedBytes -= piece.length
      }
      await writer.sync()
    } finally {
      await writer.close()
    }
  }
}

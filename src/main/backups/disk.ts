/**
 * The metadata backups on one data disk.
 *
 * Invariants: nothing is written into a directory that lacks the cluster's disk identity. A file gets a backup's name only
 * after it was synced, read back and verified. No call waits longer than the time limit for the disk. A hung disk blocks
 * one I/O thread, because it gets no further request until that one returns.
 */

import { type FileHandle, mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { onAbort } from '../../base/async/on-abort.ts'
import type { DiskIdentity } from '../../core/chunk/identity.ts'
import { changeNames, createFiles, syncDirectory } from '../../drivers/fs/files.ts'
import { fileError, systemCode } from '../../model/disks/file-errors.ts'
import { filesystemSpace } from '../../drivers/fs/filesystem-space.ts'
import { headroomOf, reserveOf } from '../../model/disks/reserve.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { BackupSummary } from '../../sdk/api/admin-types.ts'
import { abortReason, throwIfAborted } from '../../sdk/call/scope.ts'
import { readIdentity } from '../../storage/engine/recovery/identity-file.ts'
import { backupFolderName, backupNameOf, type BackupPosition, newestFirst, positionOf } from './names.ts'
import { verifyBytes } from './verify.ts'

/** One name, so that interrupted backups leave at most one file. */
const partialName = 'partial.tmp'
const readBytes = 512 * 1024
/** The file is synced and the free space is read again after this much, so no sync takes long. */
const stepBytes = 8 * 1024 * 1024
/** Shorter than the 30 s for which a meta node waits for its reader. */
const timeoutMsDefault = 20_000
/** The default of a storage node's `--reserve`. */
const reserveBytesDefault = 1024 * 1024 * 1024

export interface DiskEnv extends Pick<Env, 'clock' | 'hasher'> {
  readonly signal?: AbortSignal | undefined
  readonly timeoutMs?: number | undefined
  readonly space?: typeof filesystemSpace | undefined
}

export interface StoredBackup extends BackupPosition {
  readonly disk: BackupDisk
  readonly file: string
  readonly bytes: number
}

export interface DiskRoom {
  /** The free space above what the storage node keeps from new data. */
  readonly roomBytes: number
  readonly totalBytes: number
  readonly device: number
}

export class BackupDisk {
  readonly path: string
  readonly #env: DiskEnv
  readonly #folder: string
  #isHung = false

  constructor(env: DiskEnv, path: string) {
    this.path = path
    this.#env = env
    this.#folder = join(path, backupFolderName)
  }

  /** Undefined if the directory is missing or is no disk. */
  identity(): Promise<DiskIdentity | undefined> {
    const sum = (bytes: Uint8Array, out: Uint8Array, at: number): void => this.#env.hasher.sumInto(bytes, out, at)
    return this.#io(() => readIdentity(createFiles(this.path), this.path, sum))
  }

  /** Throws WRONG_CLUSTER unless the directory is a disk of that cluster. */
  async checkCluster(clusterId: string): Promise<void> {
    const own = (await this.identity())?.clusterId
    if (own === clusterId) return
    const finding = own === undefined ? 'is not mounted or has not joined the cluster' : `belongs to cluster ${own}`
    throw new StoreError('WRONG_CLUSTER', `disk ${this.path} ${finding}`)
  }

  async room(): Promise<DiskRoom> {
    const { free, total } = await this.#io(() => (this.#env.space ?? filesystemSpace)(this.path))
    const { dev } = await this.#io(() => stat(this.path))
    const reserveBytes = reserveOf(reserveBytesDefault, total)
    return { roomBytes: free - reserveBytes - headroomOf(reserveBytes, total), totalBytes: total, device: dev }
  }

  /** Newest first. The files are not read. */
  async list(): Promise<StoredBackup[]> {
    const found: StoredBackup[] = []
    for (const name of (await this.#io(() => unlessMissing(readdir(this.#folder)))) ?? []) {
      const position = positionOf(name)
      const file = join(this.#folder, name)
      const there = position && (await this.#io(() => unlessMissing(stat(file))))
      if (position !== undefined && there?.isFile() === true)
        found.push({ ...position, disk: this, file, bytes: there.size })
    }
    return found.sort(newestFirst)
  }

  async *read(file: string): AsyncGenerator<Uint8Array> {
    const handle = await this.#open(file, 'r')
    try {
      for (;;) {
        const { buffer, bytesRead } = await this.#io(() => handle.read(new Uint8Array(readBytes), 0, readBytes, null))
        if (bytesRead === 0) return
        yield buffer.subarray(0, bytesRead)
      }
    } finally {
      release(handle)
    }
  }

  /** Throws CORRUPT unless the file is intact and holds the backup that its name says. */
  async verify(backup: StoredBackup, onPiece?: (piece: Uint8Array) => void): Promise<BackupSummary> {
    const summary = await verifyBytes(this.#env.hasher, this.read(backup.file), onPiece)
    if (newestFirst(summary, backup) === 0) return summary
    throw new StoreError('CORRUPT', `read the backup: it was renamed from ${backupNameOf(summary)}`)
  }

  /** Stores a backup of the cluster durably. Throws NO_SPACE before it would take the disk's reserve. */
  async store(clusterId: string, bytes: AsyncIterable<Uint8Array>): Promise<StoredBackup> {
    await this.checkCluster(clusterId)
    await this.#io(async () => {
      await mkdir(this.#folder, { mode: 0o700 }).catch((error: unknown) => {
        if (systemCode(error) !== 'EEXIST') throw error
      })
      await syncDirectory(this.path)
    })
    const partial = join(this.#folder, partialName)
    try {
      await this.removePartial()
      await this.#write(partial, bytes)
      const summary = await verifyBytes(this.#env.hasher, this.read(partial))
      if (summary.clusterId !== clusterId) {
        throw new StoreError('WRONG_CLUSTER', `the backup is from cluster ${summary.clusterId}, not ${clusterId}`)
      }
      const file = join(this.#folder, backupNameOf(summary))
      await this.#io(() => changeNames(this.#folder, () => rename(partial, file)))
      return { incarnation: summary.incarnation, index: summary.index, disk: this, file, bytes: summary.fileBytes }
    } catch (error) {
      await this.removePartial().catch(() => undefined)
      throw error
    }
  }

  remove({ file }: StoredBackup): Promise<void> {
    return this.#io(() => rm(file, { force: true }))
  }

  removePartial(): Promise<void> {
    return this.#io(() => rm(join(this.#folder, partialName), { force: true }))
  }

  async #write(file: string, bytes: AsyncIterable<Uint8Array>): Promise<void> {
    const handle = await this.#open(file, 'wx')
    try {
      let allowedBytes = 0
      for await (const piece of bytes) {
        if (piece.length > allowedBytes) {
          await this.#io(() => handle.datasync())
          const { roomBytes } = await this.room()
          if (piece.length > roomBytes) throw new StoreError('NO_SPACE', `disk ${this.path} is full: add disks`)
          allowedBytes = Math.min(roomBytes, stepBytes)
        }
        await this.#io(() => handle.writeFile(piece))
        allowedBytes -= piece.length
      }
      await this.#io(() => handle.sync())
    } finally {
      release(handle)
    }
  }

  async #open(file: string, flags: string): Promise<FileHandle> {
    let opening: Promise<FileHandle> | undefined
    try {
      return await this.#io(() => {
        opening = open(file, flags, 0o600)
        return opening
      })
    } catch (error) {
      opening?.then(release, () => undefined)
      throw error
    }
  }

  #io<T>(work: () => Promise<T>): Promise<T> {
    const { clock, signal, timeoutMs = timeoutMsDefault } = this.#env
    const hung = (): StoreError => new StoreError('DISK_FAILED', `disk ${this.path} hangs: replace it`)
    return new Promise((resolve, reject) => {
      throwIfAborted(signal)
      if (this.#isHung) throw hung()
      const stopListening = signal && onAbort(signal, () => giveUp(abortReason(signal)))
      const timer = clock.after(timeoutMs, () => giveUp(hung()))
      const end = (isHung: boolean): void => {
        this.#isHung = isHung
        timer.cancel()
        stopListening?.()
      }
      const giveUp = (error: StoreError): void => {
        end(true)
        reject(error)
      }
      work()
        .finally(() => end(false))
        .then(resolve, (error: unknown) => reject(isStoreError(error) ? error : fileError(error, `disk ${this.path}`)))
    })
  }
}

/** Not awaited, because a close waits for a request that hangs. */
function release(handle: FileHandle): void {
  handle.close().catch(() => undefined)
}

function unlessMissing<T>(work: Promise<T>): Promise<T | undefined> {
  return work.catch((error: unknown) => {
    if (systemCode(error) === 'ENOENT') return undefined
    throw error
  })
}

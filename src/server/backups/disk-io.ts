/**
 * The requests of one task to the backup folder of a data disk.
 *
 * Invariants: no call waits longer than the timeout. A hung disk blocks one I/O thread, because it gets no further request
 * until that one returns.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import { fileError } from '../../model/disks/file-errors.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { FileWriter, FolderEntry } from '../../ports/folder.ts'
import { abortReason, throwIfAborted } from '../../sdk/call/scope.ts'
import type { DiskDirectory } from '../directories.ts'

const readBytes = 512 * 1024
/** Shorter than the 30 s for which a meta node waits for its reader. */
const timeoutMsDefault = 20_000

export interface DiskEnv extends Pick<Env, 'clock' | 'hasher' | 'tasks'> {
  readonly signal?: AbortSignal | undefined
  readonly timeoutMs?: number | undefined
  /** Called after each request that has returned. */
  readonly onProgress?: (() => void) | undefined
}

type Closable = Pick<FileWriter, 'close'>

/** Not awaited, because a close waits for a request that hangs. */
function release(handle: Closable): void {
  handle.close().catch(() => undefined)
}

export class DiskIo {
  readonly #env: DiskEnv
  readonly #directory: DiskDirectory
  #isHung = false

  constructor(env: DiskEnv, directory: DiskDirectory) {
    this.#env = env
    this.#directory = directory
  }

  list(): Promise<FolderEntry[]> {
    return this.run(() => this.#directory.backups.list())
  }

  remove(name: string): Promise<void> {
    return this.run(() => this.#directory.backups.remove(name))
  }

  async *read(name: string): AsyncGenerator<Uint8Array> {
    const reader = await this.#open(() => this.#directory.backups.open(name))
    try {
      for (;;) {
        const bytes = await this.run(() => reader.read(readBytes))
        if (bytes.length === 0) return
        yield bytes
      }
    } finally {
      release(reader)
    }
  }

  async create(name: string): Promise<FileWriter> {
    const writer = await this.#open(() => this.#directory.backups.create(name))
    return {
      append: (bytes) => this.run(() => writer.append(bytes)),
      sync: () => this.run(() => writer.sync()),
      close: async () => release(writer),
    }
  }

  run<T>(work: () => Promise<T>): Promise<T> {
    const { clock, signal, timeoutMs = timeoutMsDefault } = this.#env
    const { path } = this.#directory
    const hung = (): StoreError => new StoreError('DISK_FAILED', `disk ${path} hangs: check it`)
    return new Promise((resolve, reject) => {
      throwIfAborted(signal)
      if (this.#isHung) throw hung()
      const stopListening = signal && onAbort(signal, () => giveUp(abortReason(signal)))
      const timer = clock.after(timeoutMs, () => giveUp(hung()))
      const end = (isHung: boolean): void => {
        this.#isHung = isHung
        if (!isHung) this.#env.onProgress?.()
        timer.cancel()
        stopListening?.()
      }
      const giveUp = (error: StoreError): void => {
        end(true)
        reject(error)
      }
      work()
        .finally(() => end(false))
        .then(resolve, (error: unknown) => reject(isStoreError(error) ? error : fileError(error, `disk ${path}`)))
    })
  }

  async #open<T extends Closable>(open: () => Promise<T>): Promise<T> {
    let opening: Promise<T> | undefined
    try {
      return await this.run(() => {
        opening = open()
        return opening
      })
    } catch (error) {
      opening?.then(release, () => undefined)
      throw error
    }
  }
}

/** The archive's ports in memory. */

import { assert } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import { StoreError } from '../../model/errors.ts'
import type { Compressor } from '../../ports/archive/compressor.ts'
import type { ArchiveFiles, ByteRange, StoredFile } from '../../ports/archive/files.ts'
import type { Scratch } from '../../ports/archive/scratch.ts'

interface MemoryFile {
  bytes: Uint8Array
  storedMs: number
  lockedUntilMs: number
}

export class MemoryArchiveFiles implements ArchiveFiles {
  /** Change it to damage or lose a file. */
  readonly stored: Map<string, MemoryFile> = new Map()
  /** Runs before each call, to count, delay or fail it. */
  before: (call: keyof ArchiveFiles, name: string) => Promise<void> | void = () => undefined
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  async put(
    name: string,
    body: readonly Uint8Array[],
    lockedUntilMs: number,
    confirm?: () => Promise<void>,
  ): Promise<void> {
    await confirm?.()
    await this.before('put', name)
    assert(!this.stored.has(name), `${name} is written once`)
    this.stored.set(name, { bytes: concatBytes(body), storedMs: this.#nowMs(), lockedUntilMs })
  }

  async get(name: string, range?: ByteRange): Promise<Uint8Array> {
    await this.before('get', name)
    return this.#file(name).bytes.slice(range?.offset, range && range.offset + range.length)
  }

  async *list(prefix: string, after = ''): AsyncIterable<StoredFile> {
    await this.before('list', prefix)
    for (const name of [...this.stored.keys()].filter((one) => one.startsWith(prefix) && one > after).toSorted()) {
      const file = this.stored.get(name)
      if (file !== undefined) yield { name, bytes: file.bytes.length, storedMs: file.storedMs }
    }
  }

  async lock(name: string, untilMs: number): Promise<void> {
    await this.before('lock', name)
    const file = this.#file(name)
    file.lockedUntilMs = Math.max(file.lockedUntilMs, untilMs)
  }

  async checkLifecycle(): Promise<boolean> {
    return true
  }

  async remove(name: string): Promise<boolean> {
    await this.before('remove', name)
    if ((this.stored.get(name)?.lockedUntilMs ?? 0) > this.#nowMs()) return false
    this.stored.delete(name)
    return true
  }

  async nowMs(): Promise<number> {
    await this.before('nowMs', '')
    return this.#nowMs()
  }

  #file(name: string): MemoryFile {
    const file = this.stored.get(name)
    if (file === undefined) throw new StoreError('NOT_FOUND', `the archive's file ${name} is missing`)
    return file
  }
}

export class MemoryScratch implements Scratch {
  readonly stored: Map<string, Uint8Array> = new Map()

  write(name: string, bytes: readonly Uint8Array[]): Promise<void> {
    this.stored.set(name, concatBytes(bytes))
    return Promise.resolve()
  }

  read(name: string): Promise<Uint8Array | undefined> {
    return Promise.resolve(this.stored.get(name)?.slice())
  }

  remove(name: string): Promise<void> {
    this.stored.delete(name)
    return Promise.resolve()
  }

  list(prefix: string): Promise<string[]> {
    return Promise.resolve([...this.stored.keys()].filter((name) => name.startsWith(prefix)).toSorted())
  }
}

/** Stands in for DEFLATE, whose threads the simulator cannot schedule. */
export const identityCompressor: Compressor = {
  compress: (bytes) => Promise.resolve(bytes),
  expand: (bytes) => Promise.resolve(bytes),
}

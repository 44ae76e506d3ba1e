/**
 * Simulated small files of one disk. `write` is atomic. An `overwrite` that fails or is interrupted leaves any mix of
 * small pieces of the old and new content, which is harsher than real sectors.
 */

import { assert } from '../../base/assert.ts'
import type { Files } from '../../ports/files.ts'
import type { SimProcess } from './clock.ts'
import type { SimDevice } from './disk.ts'
import type { Seeded } from './seed.ts'

const tornPieceBytes = 32

interface PendingWrite {
  readonly name: string
  readonly bytes: Uint8Array
  readonly atomic: boolean
}

/** The files of one simulated disk; they outlive their process. */
export class SimFilesDisk {
  readonly #random: Seeded
  readonly #device: SimDevice
  readonly #files = new Map<string, Uint8Array>()
  readonly #pending = new Set<PendingWrite>()
  #watcher: ((name: string) => void) | undefined

  constructor(random: Seeded, device: SimDevice) {
    this.#random = random
    this.#device = device
  }

  /** Called after each write of a file, for checks from outside. */
  onWrite(watcher: (name: string) => void): void {
    this.#watcher = watcher
  }

  crash(): void {
    for (const write of this.#pending) this.#half(write)
    this.#pending.clear()
  }

  /** Leaves the result of an interrupted write. */
  #half(write: PendingWrite): void {
    if (!write.atomic) this.#files.set(write.name, this.#torn(this.#files.get(write.name), write.bytes))
    else if (this.#random.chance(0.5)) this.#files.set(write.name, write.bytes)
  }

  wipe(): void {
    this.#files.clear()
    this.#pending.clear()
  }

  /** Replaces all files with what reads of `other` see. */
  copyFrom(other: SimFilesDisk): void {
    this.wipe()
    for (const [name, bytes] of other.#files) this.#files.set(name, bytes.slice())
  }

  get names(): string[] {
    return [...this.#files.keys()].sort()
  }

  peek(name: string): Uint8Array | undefined {
    return this.#files.get(name)
  }

  /** Changes a file from outside. Undefined removes it. */
  replace(name: string, bytes: Uint8Array | undefined): void {
    if (bytes === undefined) this.#files.delete(name)
    else this.#files.set(name, bytes)
  }

  has(name: string): boolean {
    return this.#files.has(name)
  }

  /** Flips a bit in a file. */
  flip(name: string, offset: number): void {
    const bytes = this.#files.get(name)
    assert(bytes !== undefined && offset < bytes.length, 'what rots is there')
    bytes[offset] = (bytes[offset] as number) ^ 0x10
  }

  /** The Files port for one incarnation of a process. */
  port(host: SimProcess): Files {
    const put = async (name: string, bytes: Uint8Array, atomic: boolean): Promise<void> => {
      const pending: PendingWrite = { name, bytes: bytes.slice(), atomic }
      this.#pending.add(pending)
      try {
        await this.#device.work('sync', host, `file ${name}`)
        this.#files.set(name, pending.bytes)
        this.#watcher?.(name)
      } catch (error) {
        this.#half(pending)
        throw error
      } finally {
        this.#pending.delete(pending)
      }
    }
    return {
      read: async (name) => this.#files.get(name)?.slice(),
      write: async (name, bytes) => await put(name, bytes, true),
      overwrite: async (name, bytes) => await put(name, bytes, false),
      // A note survives every crash here, which is the outcome that claims the most.
      openNote: async (name) => ({
        write: async (bytes) => {
          if (!this.#files.has(name)) return false
          this.#files.set(name, bytes.slice())
          return true
        },
        writeAt: async (bytes, offset) => {
          const old = this.#files.get(name)
          if (old === undefined || !host.alive) return
          const content = old.length >= offset + bytes.length ? old : new Uint8Array(2 * (offset + bytes.length))
          if (content !== old) content.set(old)
          content.set(bytes, offset)
          this.#files.set(name, content)
        },
        close: async () => {},
      }),
      remove: async (name) => {
        await this.#device.work('sync', host, `remove ${name}`)
        this.#files.delete(name)
      },
      list: async () => this.names,
      freeBytes: async () => this.#device.freeBytes(),
    }
  }

  #torn(old: Uint8Array | undefined, fresh: Uint8Array): Uint8Array {
    const out = new Uint8Array(Math.max(old?.length ?? 0, fresh.length))
    if (old !== undefined) out.set(old)
    for (let at = 0; at < fresh.length; at += tornPieceBytes) {
      if (this.#random.chance(0.5)) out.set(fresh.subarray(at, at + tornPieceBytes), at)
    }
    return out
  }
}

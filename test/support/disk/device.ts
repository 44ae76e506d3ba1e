/** A device under a simulated disk that fails or hangs on demand. */

import { concatBytes } from '../../../src/base/bytes.ts'
import type { ExtentFile, ExtentFiles } from '../../../src/ports/extents.ts'
import type { Kv } from '../../../src/ports/kv.ts'

type Operation = 'write' | 'sync' | 'read' | 'index'

/** What a device does with an operation: nothing special, fails it, or never answers. */
export class Device {
  readonly done = new Map<Operation, number>()
  readonly #errors = new Map<Operation, () => Error | undefined>()
  readonly #hanging = new Set<Operation>()
  #hung: (() => void)[] = []

  /** From now on; `error` may let some pass. */
  fail(operation: Operation, error: (() => Error | undefined) | undefined): void {
    if (error === undefined) this.#errors.delete(operation)
    else this.#errors.set(operation, error)
  }

  hang(operation: Operation): void {
    this.#hanging.add(operation)
  }

  /** Lets the hung operations complete normally. */
  release(): void {
    this.#hanging.clear()
    for (const resume of this.#hung.splice(0)) resume()
  }

  get hung(): number {
    return this.#hung.length
  }

  async #pass<T>(operation: Operation, work: () => Promise<T>): Promise<T> {
    if (this.#hanging.has(operation)) await new Promise<void>((resolve) => this.#hung.push(resolve))
    const error = this.#errors.get(operation)?.()
    if (error !== undefined) throw error
    this.done.set(operation, (this.done.get(operation) ?? 0) + 1)
    return work()
  }

  #file(file: ExtentFile): ExtentFile {
    const hasName = file.hasName?.bind(file)
    return {
      ...(hasName === undefined ? {} : { hasName }),
      number: file.number,
      size: file.size,
      write: (bytes, offset) => this.#pass('write', () => file.write(bytes, offset)),
      writeSynced: async (pieces, offset) => {
        await this.#pass('write', () => file.write(concatBytes(pieces), offset))
        await this.#pass('sync', () => file.sync())
      },
      sync: () => this.#pass('sync', () => file.sync()),
      read: (into, offset) => this.#pass('read', () => file.read(into, offset)),
      close: () => file.close(),
    }
  }

  extents(files: ExtentFiles): ExtentFiles {
    const probe = files.openProbe?.bind(files)
    return {
      alignment: files.alignment,
      mode: files.mode,
      arena: (size) => files.arena(size),
      list: () => files.list(),
      sizeOf: (number) => files.sizeOf(number),
      create: async (number, size) => this.#file(await files.create(number, size)),
      open: async (number) => this.#file(await files.open(number)),
      ...(probe === undefined ? {} : { openProbe: async () => this.#file(await probe()) }),
      rename: (from, to) => files.rename(from, to),
      remove: (number) => files.remove(number),
      space: () => files.space(),
    }
  }

  kv(kv: Kv): Kv {
    return {
      get: (key) => kv.get(key),
      getSync: (key) => kv.getSync(key),
      batch: (operations, options) => this.#pass('index', () => kv.batch(operations, options)),
      iterate: (range) => kv.iterate(range),
      snapshot: () => kv.snapshot(),
      flush: () => this.#pass('index', () => kv.flush()),
      close: () => kv.close(),
    }
  }
}

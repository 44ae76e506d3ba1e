/** In-memory key-value stores whose faults a test scripts. They crash as in the simulator (src/sim/world/stored-kv.ts). */

import { StoreError } from '../../../src/model/errors.ts'
import type { Kv, KvEntry, KvFactory } from '../../../src/ports/kv.ts'
import { StoredKv } from '../../../src/sim/world/stored-kv.ts'
import { FaultPlan } from '../disk/fault-plan.ts'

class Store extends StoredKv {
  open = false
}

export class MemoryKvFactory implements KvFactory {
  readonly #stores = new Map<string, Store>()
  /** Replaced after a crash, so that the calls of the crashed process stay stopped. */
  faults: FaultPlan
  /** Makes the next open of any store fail as a damaged one does. */
  corrupt = false
  /** Free bytes on the filesystem. A store does not open without any. */
  freeBytes: () => Promise<number> = () => Promise.resolve(1)

  constructor(faults: FaultPlan = new FaultPlan()) {
    this.faults = faults
  }

  /** Names of the stores that take space. */
  get names(): string[] {
    return [...this.#stores.keys()]
  }

  async open(name: string): Promise<Kv> {
    if (this.corrupt) throw new StoreError('CORRUPT', 'open store: damaged')
    const store = this.#stores.get(name) ?? new Store()
    this.#stores.set(name, store)
    if (store.open) throw new StoreError('LOCKED', 'open store: another process has locked it')
    if ((await this.freeBytes()) === 0) throw new StoreError('NO_SPACE', 'open store: No space left on device')
    store.open = true
    return memoryKv(store, this.faults)
  }

  destroy(name: string): Promise<void> {
    if (this.#stores.delete(name)) this.corrupt = false
    return Promise.resolve()
  }

  rename(from: string, to: string): Promise<boolean> {
    const store = this.#stores.get(from)
    if (store === undefined) return Promise.resolve(false)
    this.#stores.delete(from)
    this.#stores.set(to, store)
    return Promise.resolve(true)
  }

  /** Simulates a crash. Unsynced batches survive at random. */
  crash(chance: () => number, faults: FaultPlan): void {
    for (const store of this.#stores.values()) {
      store.crash(() => chance() < 0.5)
      store.open = false
    }
    this.faults = faults
  }

  /** Changes a stored value without the engine's knowledge. */
  tamper(name: string, key: Uint8Array, change: (value: Uint8Array) => void): void {
    const store = this.#stores.get(name)
    const value = store?.get(key)
    if (value === undefined) return
    change(value)
    store?.damage(key, value)
  }

  /** Silently drops the key. */
  lose(name: string, key: Uint8Array): void {
    this.#stores.get(name)?.damage(key, undefined)
  }
}

function memoryKv(store: Store, faults: FaultPlan): Kv {
  const alive = async (): Promise<void> => {
    if (faults.stopped) await new Promise<never>(() => undefined)
  }
  const look = (key: Uint8Array): void => {
    if (faults.failLookup?.(key) === true) throw new StoreError('IO', 'read store: IO error: Input/output error')
  }
  async function* read(entries: AsyncIterable<KvEntry>): AsyncIterable<KvEntry> {
    await alive()
    for await (const entry of entries) {
      look(entry.key)
      yield entry
    }
  }
  return {
    get: async (key) => {
      await alive()
      look(key)
      return store.get(key)
    },
    getSync: (key) => store.get(key),
    batch: async (operations, { sync }) => {
      const batch = store.begin(operations, sync)
      try {
        await faults.pass('batch')
      } catch (error) {
        store.fail(batch, true)
        throw error
      }
      store.finish(batch)
    },
    iterate: (range) => read(store.iterate(range)),
    snapshot: () => {
      const view = store.snapshot()
      return { ...view, iterate: (range) => read(view.iterate(range)) }
    },
    flush: async () => {
      const complete = store.beginFlush()
      await faults.pass('flush')
      complete()
    },
    close: () => {
      store.open = false
      return Promise.resolve()
    },
  }
}

/**
 * An ordered in-memory key-value store with realistic crashes. Like LevelDB, it keeps the synced state and a random
 * subset of the unsynced batches, each batch whole.
 */

import { fromHex, toHex } from '../../../src/base/bytes.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { Kv, KvEntry, KvFactory, KvOperation, KvRange } from '../../../src/ports/kv.ts'
import { FaultPlan } from '../disk/fault-plan.ts'

type State = Map<string, Uint8Array>

function applyTo(state: State, operations: readonly KvOperation[]): void {
  for (const operation of operations) {
    if (operation.type === 'put') state.set(toHex(operation.key), operation.value.slice())
    else state.delete(toHex(operation.key))
  }
}

class Store {
  durable: State = new Map()
  current: State = new Map()
  unsynced: (readonly KvOperation[])[] = []
  open = false

  crash(chance: () => number): void {
    for (const batch of this.unsynced) if (chance() < 0.5) applyTo(this.durable, batch)
    this.unsynced = []
    this.current = new Map(this.durable)
    this.open = false
  }

  harden(): void {
    for (const batch of this.unsynced) applyTo(this.durable, batch)
    this.unsynced = []
  }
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
    for (const store of this.#stores.values()) store.crash(chance)
    this.faults = faults
  }

  /** Changes a stored value without the engine's knowledge. */
  tamper(name: string, key: Uint8Array, change: (value: Uint8Array) => void): void {
    const store = this.#stores.get(name)
    const states = store === undefined ? [] : [store.durable, store.current]
    // What was flushed is one value in both: it is changed once.
    for (const value of new Set(states.map((state) => state.get(toHex(key))))) if (value !== undefined) change(value)
  }

  /** Silently drops the key. */
  lose(name: string, key: Uint8Array): void {
    const store = this.#stores.get(name)
    for (const state of store === undefined ? [] : [store.durable, store.current]) state.delete(toHex(key))
  }
}

function select(state: State, range: KvRange): KvEntry[] {
  // Hex sorts as the bytes do.
  const from = range.gte === undefined ? '' : toHex(range.gte)
  const to = range.lt === undefined ? undefined : toHex(range.lt)
  const keys = [...state.keys()].filter((key) => key >= from && (to === undefined || key < to)).sort()
  if (range.reverse === true) keys.reverse()
  const entries: KvEntry[] = []
  for (const hex of range.limit === undefined ? keys : keys.slice(0, range.limit)) {
    entries.push({ key: fromHex(hex) ?? new Uint8Array(0), value: state.get(hex)?.slice() ?? new Uint8Array(0) })
  }
  return entries
}

function memoryKv(store: Store, faults: FaultPlan): Kv {
  const alive = async (): Promise<void> => {
    if (faults.stopped) await new Promise<never>(() => undefined)
  }
  const look = (key: Uint8Array): void => {
    if (faults.failLookup?.(key) === true) throw new StoreError('IO', 'read store: IO error: Input/output error')
  }
  async function* iterate(state: State, range: KvRange): AsyncIterable<KvEntry> {
    await alive()
    for (const entry of select(state, range)) {
      look(entry.key)
      yield entry
    }
  }
  return {
    get: async (key) => {
      await alive()
      look(key)
      return store.current.get(toHex(key))?.slice()
    },
    getSync: (key) => store.current.get(toHex(key))?.slice(),
    batch: async (operations, options) => {
      const copy = operations.map((operation) => ({ ...operation }))
      store.unsynced.push(copy)
      await faults.pass('batch')
      applyTo(store.current, copy)
      if (options.sync) store.harden()
    },
    iterate: (range) => iterate(store.current, range),
    snapshot: () => {
      const state = new Map(store.current)
      return {
        get: (key) => Promise.resolve(state.get(toHex(key))?.slice()),
        iterate: (range) => iterate(state, range),
        close: () => Promise.resolve(),
      }
    },
    flush: async () => {
      const batches = [...store.unsynced]
      await faults.pass('flush')
      for (const batch of batches) applyTo(store.durable, batch)
      store.unsynced = store.unsynced.filter((batch) => !batches.includes(batch))
    },
    close: () => {
      store.open = false
      return Promise.resolve()
    },
  }
}

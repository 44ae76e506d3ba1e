/**
 * The key-value stores of one simulated disk: stored-kv.ts behind a device with latency and faults.
 *
 * Concurrent batches finish in any order. Reads resolve immediately, because their order is not under test.
 *
 * A failed write leaves a hole, as in LevelDB's log: its batch is invisible, but later batches are written. After a
 * failed sync, the batch may or may not be durable, and the store rejects writes until it is reopened.
 */

import { assert } from '../../base/assert.ts'
import { StoreError } from '../../model/errors.ts'
import type { Kv, KvEntry, KvFactory, KvSnapshot } from '../../ports/kv.ts'
import type { SimProcess } from './clock.ts'
import type { SimDevice } from './disk.ts'
import { bytesOf, keyOf, treeGet, treeScan } from './ordered-map.ts'
import type { Seeded } from './seed.ts'
import { StoredKv } from './stored-kv.ts'

const unsyncedMax = 64

/** A store outlives its process. */
class SimStore extends StoredKv {
  openBy: { host: SimProcess; incarnation: number } | undefined
  /** A sync failed: LevelDB takes no more writes until it is opened again. */
  latched = false
  /** One of its files is damaged, so it does not open. */
  isCorrupt = false
}

/** The key-value stores of one simulated disk. */
export class SimKvDisk {
  readonly #random: Seeded
  readonly #device: SimDevice
  readonly #stores = new Map<string, SimStore>()

  constructor(random: Seeded, device: SimDevice) {
    this.#random = random
    this.#device = device
  }

  /** What reads of an open store would see; for checks from outside. A view, not to be changed. */
  peek(name: string, key: Uint8Array): Uint8Array | undefined {
    return treeGet(this.#stores.get(name)?.visible, keyOf(key))
  }

  /** Keys and values of a store, for faults and checks from outside. */
  *entries(name: string, gte?: Uint8Array, lt?: Uint8Array): Generator<KvEntry> {
    const low = gte === undefined ? undefined : keyOf(gte)
    const high = lt === undefined ? undefined : keyOf(lt)
    for (const { key, value } of treeScan(this.#stores.get(name)?.visible, low, high, false)) {
      yield { key: bytesOf(key), value }
    }
  }

  /** Silently corrupts a stored value. The key must exist. */
  tamper(name: string, key: Uint8Array, change: (value: Uint8Array) => Uint8Array): void {
    const store = this.#stores.get(name)
    const old = store?.get(key)
    assert(store !== undefined && old !== undefined, 'what rots is there')
    store.damage(key, change(old))
  }

  crash(): void {
    for (const store of this.#stores.values()) {
      store.crash(
        () => this.#random.chance(0.5),
        (batches) => this.#random.shuffle(batches),
      )
      store.openBy = undefined
      store.latched = false
    }
  }

  /** Replaces the disk with an empty one. */
  wipe(): void {
    this.#stores.clear()
  }

  /** Replaces all stores with what reads of `other` see. */
  copyFrom(other: SimKvDisk): void {
    this.wipe()
    for (const [name, { visible, isCorrupt }] of other.#stores) {
      const store = Object.assign(new SimStore(unsyncedMax), { visible, isCorrupt })
      store.settle()
      this.#stores.set(name, store)
    }
  }

  get names(): string[] {
    return [...this.#stores.keys()].sort()
  }

  /** Damages a closed store as a lost MANIFEST does: it no longer opens, and its content is gone. */
  corrupt(name: string): void {
    this.#stores.set(name, Object.assign(new SimStore(unsyncedMax), { isCorrupt: true }))
  }

  remove(name: string): void {
    this.#stores.delete(name)
  }

  /** Replaces the closed store `to`. False if `from` is missing. */
  rename(from: string, to: string): boolean {
    const store = this.#stores.get(from)
    if (store === undefined) return false
    this.#stores.delete(from)
    this.#stores.set(to, store)
    return true
  }

  /** The KvFactory port for one incarnation of a process. */
  factory(host: SimProcess): KvFactory {
    return {
      open: async (name) => {
        const store = this.#stores.get(name) ?? new SimStore(unsyncedMax)
        this.#stores.set(name, store)
        if (store.isCorrupt) throw new StoreError('CORRUPT', `open store ${name} of ${host.id}: a file is damaged`)
        const { openBy } = store
        if (openBy !== undefined && openBy.host.alive && openBy.incarnation === openBy.host.incarnation) {
          throw new StoreError('LOCKED', `open store ${name} of ${host.id}: it is open already; close it first`)
        }
        store.openBy = { host, incarnation: host.incarnation }
        return this.#open(name, store, host)
      },
      destroy: async (name) => {
        const store = this.#stores.get(name)
        assert(store?.openBy === undefined, `store ${name} is closed before it is destroyed`)
        this.#stores.delete(name)
      },
    }
  }

  #open(name: string, store: SimStore, host: SimProcess): Kv {
    const check = (): void => assert(store.openBy?.host === host, `store ${name} of ${host.id} is open`)
    return {
      get: async (key) => {
        check()
        return store.get(key)
      },
      getSync: (key) => {
        check()
        return store.get(key)
      },
      batch: async (operations, { sync }) => {
        check()
        if (store.latched) throw new StoreError('IO', `${name}: an earlier sync failed, the store takes no writes`)
        const batch = store.begin(operations, sync)
        try {
          await this.#device.work(sync ? 'sync' : 'write', host, `${name} batch`)
          this.#device.checkRoom(`${name} batch`)
        } catch (error) {
          if (sync) store.latched = true
          store.fail(batch, this.#random.chance(0.5))
          throw error
        }
        store.finish(batch)
      },
      iterate: (range) => {
        check()
        return store.iterate(range)
      },
      snapshot: (): KvSnapshot => {
        check()
        return store.snapshot()
      },
      flush: async () => {
        const complete = store.beginFlush()
        await this.#device.work('sync', host, `${name} flush`)
        complete()
      },
      close: async () => {
        check()
        // LevelDB flushes its buffers on a clean close.
        if (!store.latched) store.settle()
        store.openBy = undefined
      },
    }
  }
}

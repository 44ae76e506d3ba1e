/**
 * One key-value store as it lies on a disk that can lose power, with LevelDB's crash behaviour. The simulator and the unit
 * tests' fakes share it.
 *
 * A batch is visible once it has finished, and durable if it was written with `sync`. A crash keeps all synced batches and
 * any subset (not a prefix) of the others, including those in flight. A failed batch is invisible, but a crash may bring
 * it back.
 */

import type { KvEntry, KvOperation, KvRange, KvSnapshot } from '../../ports/kv.ts'
import { bytesOf, keyOf, type Tree, treeDelete, treeGet, treePut, treeScan } from './ordered-map.ts'

interface StoredOperation {
  readonly key: string
  /** Undefined: deleted. */
  readonly value: Uint8Array | undefined
}

export interface StoredBatch {
  readonly operations: readonly StoredOperation[]
  synced: boolean
}

function applyTo(tree: Tree, operations: readonly StoredOperation[]): Tree {
  let out = tree
  for (const { key, value } of operations) out = value === undefined ? treeDelete(out, key) : treePut(out, key, value)
  return out
}

async function* scan(tree: Tree, range: KvRange): AsyncGenerator<KvEntry> {
  const gte = range.gte === undefined ? undefined : keyOf(range.gte)
  const lt = range.lt === undefined ? undefined : keyOf(range.lt)
  let left = range.limit ?? Number.POSITIVE_INFINITY
  if (left <= 0) return
  for (const entry of treeScan(tree, gte, lt, range.reverse === true)) {
    yield { key: bytesOf(entry.key), value: entry.value.slice() }
    if (--left <= 0) return
  }
}

function get(tree: Tree, key: Uint8Array): Uint8Array | undefined {
  return treeGet(tree, keyOf(key))?.slice()
}

export class StoredKv {
  visible: Tree = undefined
  /** What no crash can take away. */
  #durable: Tree = undefined
  /** Batches above `#durable`, oldest first. */
  #batches: StoredBatch[] = []
  readonly #inFlight = new Set<StoredBatch>()
  readonly #unsyncedMax: number

  /** Beyond `unsyncedMax`, older unsynced batches become durable, as when LevelDB flushes a memtable. */
  constructor(unsyncedMax: number = Number.POSITIVE_INFINITY) {
    this.#unsyncedMax = unsyncedMax
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return get(this.visible, key)
  }

  iterate(range: KvRange): AsyncIterable<KvEntry> {
    return scan(this.visible, range)
  }

  snapshot(): KvSnapshot {
    const view = this.visible
    return { get: async (key) => get(view, key), iterate: (range) => scan(view, range), close: async () => {} }
  }

  /** The batch is in flight until `finish` or `fail`. */
  begin(operations: readonly KvOperation[], synced: boolean): StoredBatch {
    const stored = operations.map((operation) => ({
      key: keyOf(operation.key),
      value: operation.type === 'put' ? operation.value.slice() : undefined,
    }))
    const batch = { operations: stored, synced }
    this.#inFlight.add(batch)
    return batch
  }

  finish(batch: StoredBatch): void {
    this.#inFlight.delete(batch)
    this.visible = applyTo(this.visible, batch.operations)
    this.#batches.push(batch)
    this.#fold()
  }

  fail(batch: StoredBatch, reachedDisk: boolean): void {
    this.#inFlight.delete(batch)
    if (reachedDisk) this.#batches.push({ ...batch, synced: false })
  }

  /** Begins a flush of the batches that have finished. The result completes it. */
  beginFlush(): () => void {
    const covered = [...this.#batches]
    return () => {
      for (const batch of covered) batch.synced = true
      this.#fold()
    }
  }

  /** Makes all that is visible durable. */
  settle(): void {
    this.#durable = this.visible
    this.#batches = []
  }

  /** `survives` decides about each batch that is not durable. `reorder` orders those in flight. */
  crash(survives: () => boolean, reorder = (batches: StoredBatch[]): StoredBatch[] => batches): void {
    for (const batch of reorder([...this.#inFlight])) if (survives()) this.#batches.push({ ...batch, synced: true })
    this.#inFlight.clear()
    for (const batch of this.#batches) {
      if (batch.synced || survives()) this.#durable = applyTo(this.#durable, batch.operations)
    }
    this.#batches = []
    this.visible = this.#durable
  }

  /** Silently replaces every stored value of a key. Undefined: the key is lost. */
  damage(key: Uint8Array, value: Uint8Array | undefined): void {
    const damaged = { key: keyOf(key), value }
    this.visible = applyTo(this.visible, [damaged])
    if (treeGet(this.#durable, damaged.key) !== undefined) this.#durable = applyTo(this.#durable, [damaged])
    this.#batches = this.#batches.map((batch) => ({
      ...batch,
      operations: batch.operations.map((one) => (one.key === damaged.key && one.value !== undefined ? damaged : one)),
    }))
  }

  /** Moves batches that cannot be lost any more into `#durable`. */
  #fold(): void {
    let folded = 0
    while (folded < this.#batches.length) {
      const batch = this.#batches[folded] as StoredBatch
      if (!batch.synced && this.#batches.length - folded <= this.#unsyncedMax) break
      folded++
    }
    if (folded === this.#batches.length) this.settle()
    else for (const batch of this.#batches.splice(0, folded)) this.#durable = applyTo(this.#durable, batch.operations)
  }
}

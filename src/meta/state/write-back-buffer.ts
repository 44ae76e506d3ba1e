/**
 * Buffers applied writes in memory and flushes them to the store, one synced batch at a time. The log can rebuild the
 * state, so replies need not wait for this sync, and many apply groups share one.
 *
 * Invariants: the state on disk is always that of one index, because each batch holds all writes between two indexes
 * and starts after the previous one is durable. Point reads see everything applied. Scans first wait for a flush. After
 * a failed write, nothing more is written or reported durable.
 */

import type { AppliedRecord } from '../../core/meta/schema/records.ts'
import { keyName, type StateReader, type StateWrite } from '../../core/meta/view.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Kv, KvEntry, KvRange, KvSnapshot } from '../../ports/kv.ts'

/** Delay before a flush, unless a caller is waiting for it. */
const flushDelayMs = 1000
/** A batch this large is written without waiting for more. */
const flushBytes = 1024 * 1024
/** Apply waits while more than this is not written. */
const pendingBytesMax = 32 * 1024 * 1024
/** What a write costs in memory beside its bytes. */
const writeOverheadBytes = 100

interface Waiter {
  readonly index: number
  readonly done: () => void
  readonly failed: (error: unknown) => void
}

/** The writes of one batch, by key name. The last write of a key wins. */
class Batch {
  readonly writes = new Map<string, StateWrite>()
  bytes = 0
  /** Index of the last entry whose writes are in. */
  index = 0
}

function valueOf(write: StateWrite): Uint8Array | undefined {
  return write.type === 'put' ? write.value : undefined
}

export class WriteBackBuffer implements StateReader {
  readonly #kv: Kv
  readonly #clock: Pick<Clock, 'after'> | undefined
  readonly #onFailure: (error: unknown) => void
  #filling = new Batch()
  #writing: Batch | undefined
  #durable: number
  #applied: number
  #timer: Timer | undefined
  #waiters: Waiter[] = []
  #failure: { readonly error: unknown } | undefined

  /** `stored` is the applied record in `kv`. Without a clock, every group is written at once. */
  constructor(
    kv: Kv,
    stored: Pick<AppliedRecord, 'index'>,
    clock: Pick<Clock, 'after'> | undefined,
    onFailure: (error: unknown) => void = () => undefined,
  ) {
    this.#kv = kv
    this.#durable = stored.index
    this.#applied = stored.index
    this.#clock = clock
    this.#onFailure = onFailure
  }

  /** Index of the state that is on disk. */
  get durableIndex(): number {
    return this.#durable
  }

  /** The value of `key` as applied. */
  getSync(key: Uint8Array, name: string = keyName(key)): Uint8Array | undefined {
    const write = this.#filling.writes.get(name) ?? this.#writing?.writes.get(name)
    return write === undefined ? this.#kv.getSync(key) : valueOf(write)
  }

  /** Like `getSync`, without blocking for the disk. */
  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    const write = this.#pending(key)
    return write === undefined ? this.#kv.get(key) : valueOf(write)
  }

  #pending(key: Uint8Array): StateWrite | undefined {
    const name = keyName(key)
    return this.#filling.writes.get(name) ?? this.#writing?.writes.get(name)
  }

  /** Reads sorted, nearby keys in one scan. */
  async getNear(sorted: readonly Uint8Array[], end: Uint8Array): Promise<(Uint8Array | undefined)[]> {
    const first = sorted[0]
    if (first === undefined) return []
    // Check the buffer before the scan starts, so that a concurrent flush cannot hide a write.
    const pending = sorted.map((key) => this.#pending(key))
    if (pending.every((write) => write !== undefined)) return pending.map(valueOf)
    const stored = new Map<string, Uint8Array>()
    for await (const { key, value } of this.#kv.iterate({ gte: first, lt: end })) stored.set(keyName(key), value)
    return sorted.map((key, i) => {
      const write = pending[i]
      return write === undefined ? stored.get(keyName(key)) : valueOf(write)
    })
  }

  /** Scans a state no older than the first iteration. */
  async *iterate(range: KvRange): AsyncGenerator<KvEntry> {
    await this.flushed()
    yield* this.#kv.iterate(range)
  }

  /** A consistent image of the state, not older than the call; must be closed. Its index is that of its applied record. */
  async snapshot(): Promise<KvSnapshot> {
    await this.flushed()
    return this.#kv.snapshot()
  }

  /** Throws the write failure, if there was one. */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }

  /** True if the next group must wait for a flush. */
  get isFull(): boolean {
    return this.#filling.bytes + (this.#writing?.bytes ?? 0) > pendingBytesMax
  }

  /** Takes the writes of an apply group that ends with `index`. */
  add(writes: readonly StateWrite[], index: number): void {
    const batch = this.#filling
    for (const write of writes) {
      const { key, name } = write
      batch.writes.set(name, write)
      batch.bytes += key.length + (write.type === 'put' ? write.value.length : 0) + writeOverheadBytes
    }
    batch.index = index
    this.#applied = index
    this.#schedule()
  }

  /** Resolves when everything applied so far is on disk. */
  flushed(): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure.error)
    if (this.#durable >= this.#applied) return Promise.resolve()
    const done = new Promise<void>((resolve, reject) => {
      this.#waiters.push({ index: this.#applied, done: resolve, failed: reject })
    })
    this.#schedule()
    return done
  }

  #schedule(): void {
    if (this.#writing !== undefined || this.#filling.writes.size === 0 || this.#failure !== undefined) return
    if (this.#clock === undefined || this.#waiters.length > 0 || this.#filling.bytes >= flushBytes) this.#write()
    else this.#timer ??= this.#clock.after(flushDelayMs, () => this.#write())
  }

  #write(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    if (this.#writing !== undefined) return
    const batch = this.#filling
    this.#writing = batch
    this.#filling = new Batch()
    // Names sort like keys. Sorted inserts have better memory locality in the store.
    const writes = [...batch.writes.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
    this.#kv.batch(writes, { sync: true }).then(
      () => this.#written(batch.index),
      (error: unknown) => this.#fail(error),
    )
  }

  #written(index: number): void {
    this.#writing = undefined
    this.#durable = index
    const waiters = this.#waiters
    this.#waiters = waiters.filter((waiter) => waiter.index > index)
    for (const waiter of waiters) if (waiter.index <= index) waiter.done()
    this.#schedule()
  }

  /** The failed batch stays readable, because it was applied and is in the log. */
  #fail(error: unknown): void {
    this.#failure = { error }
    this.#timer?.cancel()
    const waiters = this.#waiters
    this.#waiters = []
    for (const waiter of waiters) waiter.failed(error)
    this.#onFailure(error)
  }
}

/**
 * Hashes large bodies on worker threads. Node's thread pool cannot do that: it has no MD5 and no incremental hash.
 *
 * Each body is copied through its own ring buffer in shared memory, so a stalled body delays no other. Threads start on
 * demand and end when idle. A body never waits for a thread: if none is ready or has a free ring, the caller hashes it.
 */

import { availableParallelism } from 'node:os'
import { Worker } from 'node:worker_threads'
import { StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { BackgroundHash, BackgroundHashing, HashAlgorithm } from '../../ports/compute/digests.ts'
import type { HashOrder, HashReply } from './hash-queue.ts'
import type { SharedMemory } from './parallel-md5.ts'

declare const WebAssembly: { Memory: new (pages: { initial: number; maximum: number; shared: true }) => SharedMemory }

/** MD5 takes a millisecond for this much, so the two messages of an order cost little. */
const orderBytes = 512 * 1024
const ordersPerRing = 2
const ringBytes = ordersPerRing * orderBytes
const ringsPerThread = 16
/** Four threads hash more than one main thread can receive. */
const threadsMax = 4
const idleMs = 10_000
/** A page of WebAssembly. The first one is for the thread's own use, and the rings follow. */
const pageBytes = 64 * 1024

/** Undefined if the thread has ended. */
type Reply = readonly string[] | undefined

function sharedMemory(bytes: number): SharedMemory {
  try {
    return new WebAssembly.Memory({ initial: bytes / pageBytes, maximum: bytes / pageBytes, shared: true })
  } catch {
    // A WebAssembly memory reserves gigabytes of address space, which `ulimit -v` may forbid.
    return { buffer: new SharedArrayBuffer(bytes) }
  }
}

class HashThread {
  readonly #shared = sharedMemory(pageBytes + ringsPerThread * ringBytes)
  readonly memory = Buffer.from(this.#shared.buffer)
  /** Empty unless the thread is running. */
  freeRings: number[] = []
  bodies = 0
  readonly #worker: Worker
  /** For each ring, oldest first. */
  readonly #awaited = new Map<number, ((reply: Reply) => void)[]>()
  #ended: { readonly cause: unknown } | undefined

  constructor() {
    // Without these options, each thread would load the operator's preloaded modules.
    this.#worker = new Worker(new URL('hash-program.js', import.meta.url), {
      workerData: this.#shared,
      execArgv: [],
      env: {},
    })
    for (let i = 0; i < ringsPerThread; i++) this.#awaited.set(pageBytes + i * ringBytes, [])
    this.#worker.on('message', (reply: HashReply | 'ready') => {
      if (reply !== 'ready') this.#awaited.get(reply.ring)?.shift()?.(reply.digests)
      else if (this.#ended === undefined) this.freeRings = [...this.#awaited.keys()]
    })
    this.#worker.on('error', (error) => this.#end(error)).on('exit', (code) => this.#end(code))
  }

  get failure(): StoreError {
    return new StoreError('INTERNAL', 'hash a body: its thread has ended; try again', { cause: this.#ended?.cause })
  }

  run(order: HashOrder): Promise<Reply> {
    if (this.#ended !== undefined) return Promise.resolve(undefined)
    this.#worker.postMessage(order)
    return new Promise((resolve) => this.#awaited.get(order.ring)?.push(resolve))
  }

  release(ring: number): void {
    this.bodies--
    if (this.#ended === undefined) this.freeRings.push(ring)
  }

  #end(cause: unknown): void {
    this.#ended ??= { cause }
    this.freeRings = []
    for (const awaited of this.#awaited.values()) for (const resolve of awaited.splice(0)) resolve(undefined)
  }

  async stop(): Promise<void> {
    await this.#worker.terminate()
  }
}

class RingHash implements BackgroundHash {
  readonly #thread: HashThread
  readonly #ring: number
  readonly #algorithms: readonly HashAlgorithm[]
  /** The replies that were not awaited yet. Their parts of the ring are in use. */
  readonly #replies: Promise<Reply>[] = []
  #sent = 0
  #filled = 0

  constructor(thread: HashThread, ring: number, algorithms: readonly HashAlgorithm[]) {
    this.#thread = thread
    this.#ring = ring
    this.#algorithms = algorithms
    thread.bodies++
  }

  get #offset(): number {
    return this.#ring + (this.#sent % ordersPerRing) * orderBytes
  }

  async update(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      if (this.#replies.length === ordersPerRing) this.#checked(await this.#replies.shift())
      const piece = bytes.subarray(at, at + orderBytes - this.#filled)
      const offset = this.#offset + this.#filled
      // Unlike `set`, which copies to shared memory with atomic stores, this uses memcpy.
      this.#thread.memory.fill(piece, offset, offset + piece.length)
      this.#filled += piece.length
      at += piece.length
      if (this.#filled === orderBytes) this.#replies.push(this.#send(false))
    }
  }

  #send(isLast: boolean): Promise<Reply> {
    const algorithms = this.#sent === 0 ? this.#algorithms : undefined
    const order: HashOrder = { ring: this.#ring, algorithms, offset: this.#offset, length: this.#filled, isLast }
    this.#sent++
    this.#filled = 0
    return this.#thread.run(order)
  }

  #checked(reply: Reply): readonly string[] {
    if (reply === undefined) throw this.#thread.failure
    return reply
  }

  async digests(): Promise<readonly string[]> {
    return this.#checked(await this.#send(true))
  }

  async close(): Promise<void> {
    await this.#replies.at(-1)
    this.#thread.release(this.#ring)
  }
}

export class HashThreads implements BackgroundHashing {
  readonly #clock: Clock
  #threadsMax: number
  readonly #threads: HashThread[] = []
  #idle: Timer | undefined

  constructor(clock: Clock, cores: number = availableParallelism()) {
    this.#clock = clock
    this.#threadsMax = Math.min(threadsMax, cores - 1)
  }

  begin(algorithms: readonly HashAlgorithm[]): BackgroundHash | undefined {
    if (this.#threads.length < this.#threadsMax && this.#threads.every(({ bodies }) => bodies > 0)) this.#start()
    const [thread] = this.#threads.toSorted((a, b) => b.freeRings.length - a.freeRings.length)
    if (thread === undefined) return undefined
    this.#watchIdle()
    const ring = thread.freeRings.pop()
    return ring === undefined ? undefined : new RingHash(thread, ring, algorithms)
  }

  #start(): void {
    try {
      this.#threads.push(new HashThread())
    } catch {
      // The process is at its limit of threads or memory.
      this.#threadsMax = this.#threads.length
    }
  }

  #watchIdle(): void {
    this.#idle?.cancel()
    this.#idle = this.#clock.after(idleMs, () => {
      if (this.#threads.some(({ bodies }) => bodies > 0)) this.#watchIdle()
      else this.#stopThreads().catch(() => undefined)
    })
  }

  async #stopThreads(): Promise<void> {
    await Promise.all(this.#threads.splice(0).map((thread) => thread.stop()))
  }

  /** Fails the hashes in progress. */
  close(): Promise<void> {
    this.#threadsMax = 0
    this.#idle?.cancel()
    return this.#stopThreads()
  }
}

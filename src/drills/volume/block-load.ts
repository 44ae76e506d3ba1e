/**
 * The workload of the drill kill-volume-gateway: random writes, flushes and verified reads.
 *
 * Each worker has its own sectors, so the result of every read is known exactly. The ranges are small, so that most
 * sectors are overwritten, and 1 GiB apart, so that they are in different regions of the volume.
 */

import { Prng } from '../../base/prng.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { Series } from '../series.ts'
import { type LoadSlice, sliceMs } from '../types.ts'
import { Ledger, sectorBytes } from './ledger.ts'

const workers = 4
const rangeSectors = 4096
const strideSectors = 2 ** 30 / sectorBytes
const writeSectorsMax = 64
export const volumeBytes = workers * strideSectors * sectorBytes

/** A connection to a volume. Calls may overlap, and all reject once it has ended. */
export interface BlockDevice {
  /** Resolves when the connection has ended. */
  readonly ended: Promise<void>
  read(offset: number, length: number): Promise<Uint8Array>
  write(offset: number, bytes: Uint8Array): Promise<void>
  flush(): Promise<void>
  close(): void
}

export type BlockCalls = Pick<BlockDevice, 'read' | 'write' | 'flush'>

/** All times are on the monotonic clock. */
export class BlockLoad {
  readonly ledger = new Ledger()
  readonly series: Series
  readonly startMs: number
  readonly counts = { writes: 0, reads: 0, flushes: 0, bytes: 0 }
  /** A worker ends at its first error. */
  readonly errors: { readonly atMs: number; readonly text: string }[] = []
  /** Called after each successful flush. */
  onFlush: (() => void) | undefined
  /** Called after each successful write. */
  onWrite: (() => void) | undefined
  readonly #everyMs: number
  readonly #clock: Clock
  readonly #random: Prng
  readonly #onSlice: (slice: LoadSlice) => void
  #closedSlices = 0
  #timer: Timer | undefined
  #isRunning = false
  #work: Promise<unknown> = Promise.resolve()

  constructor(clock: Clock, seed: number, onSlice: (slice: LoadSlice) => void, everyMs = 10) {
    this.#everyMs = everyMs
    this.#clock = clock
    this.#random = new Prng(seed)
    this.#onSlice = onSlice
    this.startMs = clock.monotonicMs()
    this.series = new Series(this.startMs)
    this.#tick()
  }

  start(device: BlockCalls, signal: AbortSignal): void {
    this.#isRunning = true
    const all = Array.from({ length: workers }, (_, worker) => this.#runWorker(device, worker, signal))
    this.#work = Promise.allSettled(all)
  }

  /** Resolves when no request is pending. */
  async stop(): Promise<void> {
    this.#isRunning = false
    await this.#work
  }

  close(): void {
    this.#isRunning = false
    this.#timer?.cancel()
  }

  /** Commits a write to a sector that no worker uses. A flush alone might succeed without reaching the cluster. */
  async probe(device: BlockCalls): Promise<void> {
    await this.#timed(async () => {
      await this.#write(device, rangeSectors, 1)
      await this.#flush(device)
    })
  }

  /** Checks every sector that the load may have written. Returns their number. */
  async verify(device: BlockCalls): Promise<number> {
    const count = rangeSectors + 1
    for (let worker = 0; worker < workers; worker++) {
      await this.#timed(() => this.#read(device, worker * strideSectors, count))
    }
    return workers * count
  }

  #tick(): void {
    const over = Math.floor((this.#clock.monotonicMs() - this.startMs) / sliceMs)
    while (this.#closedSlices < over) this.#onSlice(this.series.close(this.#closedSlices++, undefined))
    this.#timer = this.#clock.after(sliceMs, () => this.#tick())
  }

  async #runWorker(device: BlockCalls, worker: number, signal: AbortSignal): Promise<void> {
    const random = new Prng(this.#random.next())
    while (this.#isRunning) {
      const count = 1 + random.below(writeSectorsMax)
      const first = worker * strideSectors + random.below(rangeSectors - count + 1)
      const dice = random.unit()
      await this.#timed(() => {
        if (dice < 0.6) return this.#write(device, first, count)
        return dice < 0.9 ? this.#read(device, first, count) : this.#flush(device)
      })
      await sleep(this.#clock, this.#everyMs, signal)
    }
  }

  async #timed(request: () => Promise<void>): Promise<void> {
    const startMs = this.#clock.monotonicMs()
    try {
      await request()
      this.series.add(startMs, this.#clock.monotonicMs(), true)
    } catch (error) {
      const atMs = this.#clock.monotonicMs()
      this.series.add(startMs, atMs, false)
      this.errors.push({ atMs, text: asStoreError(error, 'the load of the drill').message })
      throw error
    }
  }

  async #write(device: BlockCalls, first: number, count: number): Promise<void> {
    const write = this.ledger.write(first, count)
    await device.write(first * sectorBytes, write.bytes)
    write.acknowledged()
    this.counts.writes++
    this.counts.bytes += write.bytes.length
    this.onWrite?.()
  }

  async #read(device: BlockCalls, first: number, count: number): Promise<void> {
    this.ledger.check(first, await device.read(first * sectorBytes, count * sectorBytes))
    this.counts.reads++
  }

  async #flush(device: BlockCalls): Promise<void> {
    const flush = this.ledger.flush()
    await device.flush()
    flush.acknowledged()
    this.counts.flushes++
    this.onFlush?.()
  }
}

/**
 * A simulated block device: its latency, free space, and write and sync failures.
 *
 * A disk's stores, small files and extents (kv.ts, files.ts, extents.ts) share one device, so a fault affects them all.
 * The nemesis turns faults on and off. `faulted` records a fault since the process started, which excuses its errors.
 */

import { StoreError } from '../../model/errors.ts'
import type { SimProcess, World } from './clock.ts'
import { Seeded } from './seed.ts'

/** How slow a disk is, in milliseconds. */
export interface DiskTimes {
  readonly writeMs: number
  readonly syncMs: number
  /** Probability that one write takes up to `stallMs` more. */
  readonly stallRate: number
  readonly stallMs: number
}

/** The kind of device operation. */
export type DiskWork = 'write' | 'sync'

type Scheduler = Pick<World, 'nowMs' | 'after'>

export class SimDevice {
  readonly #world: Scheduler
  readonly #random: Seeded
  readonly #times: DiskTimes
  /** Every write fails with EIO. */
  failWrites = false
  /** Every read of an extent fails with EIO. */
  failReads = false
  /** The number of upcoming syncs that fail. Later syncs succeed, which can hide the data loss. */
  failSyncs = 0
  /** Bytes that other programs use on the filesystem. */
  othersBytes = 0
  capacityBytes: number
  readonly #uses: (() => number)[] = []
  /** Nothing completes before this time. */
  #stalledUntilMs = 0
  /** Some write or sync failed since the process started. */
  faulted = false

  constructor(world: Scheduler, random: Seeded, times: DiskTimes, capacityBytes: number) {
    this.#world = world
    this.#random = random
    this.#times = times
    this.capacityBytes = capacityBytes
  }

  /** Stalls all I/O for the given time. */
  stall(forMs: number): void {
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, this.#world.nowMs + forMs)
  }

  /** Clears all faults. */
  heal(): void {
    this.failWrites = false
    this.failSyncs = 0
    this.othersBytes = 0
    this.#stalledUntilMs = 0
  }

  /** Registers `used`, which reports the bytes that one of our components occupies. */
  countsUse(used: () => number): void {
    this.#uses.push(used)
  }

  /** Others fill the filesystem until `leftBytes` are free. */
  fill(leftBytes: number): void {
    this.othersBytes = Math.max(0, this.capacityBytes - this.#usedBytes() - leftBytes)
  }

  #usedBytes(): number {
    return this.#uses.reduce((sum, used) => sum + used(), 0)
  }

  freeBytes(): number {
    return Math.max(0, this.capacityBytes - this.othersBytes - this.#usedBytes())
  }

  /** Throws NO_SPACE when there is not a byte left. */
  checkRoom(label: string): void {
    if (this.freeBytes() > 0) return
    this.faulted = true
    throw new StoreError('NO_SPACE', `${label}: ENOSPC: no space left on device`)
  }

  checkReadable(label: string): void {
    if (this.failReads) throw this.#failed(label)
  }

  /** Resolves when the device has done it; rejects with EIO when it fails. */
  async work(kind: DiskWork, host: SimProcess, label: string): Promise<void> {
    const { nowMs } = this.#world
    const delayMs = this.#duration(kind) + Math.max(0, this.#stalledUntilMs - nowMs)
    await new Promise<void>((resolve) => {
      this.#world.after(delayMs, `${host.id} ${label}`, host, resolve)
    })
    if (this.failWrites) throw this.#failed(label)
    if (kind === 'sync' && this.failSyncs > 0) {
      this.failSyncs--
      throw this.#failed(label)
    }
  }

  #failed(label: string): StoreError {
    this.faulted = true
    return new StoreError('IO', `${label}: EIO: i/o error`)
  }

  #duration(kind: DiskWork): number {
    const { writeMs, syncMs, stallRate, stallMs } = this.#times
    const stall = this.#random.chance(stallRate) ? this.#random.between(0, stallMs) : 0
    return this.#random.between(0.3, 1.7) * (kind === 'sync' ? syncMs : writeMs) + stall
  }
}

/** A device that needs no event loop, for copies and unit tests. Its work takes no time, and a dead process's never ends. */
export function instantDevice(capacityBytes: number = 2 ** 40): SimDevice {
  const scheduler: Scheduler = {
    nowMs: 0,
    after: (_delayMs, _label, host, run) => {
      if (host?.alive !== false) run()
      return { cancel: () => {} }
    },
  }
  return new SimDevice(scheduler, new Seeded(0), { writeMs: 0, syncMs: 0, stallRate: 0, stallMs: 0 }, capacityBytes)
}

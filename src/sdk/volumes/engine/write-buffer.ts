/** Bounds the memory tables of all volumes of a client. Under pressure it spills the fullest, and a full one makes writers wait. */

import { asStoreError, StoreError } from '../../../model/errors.ts'
import { withSignal } from '../../call/scope.ts'

/** One writable volume. */
export interface BufferUser {
  /** Its largest table that takes writes. */
  fullest(): { readonly bytes: number; spill(): void } | undefined
  /** Tries again to store its frozen tables. */
  spillFrozen(): void
}

/** Spills begin at this share of the memory, so that writers seldom wait. */
const pressureShare = 0.75
/** Trims may exceed the limit by this share, because they are how a full cluster gets space back. */
const trimShare = 1 / 16

export class WriteBuffer {
  readonly users: Set<BufferUser> = new Set()
  readonly #bytesMax: number
  #activeBytes = 0
  #frozenBytes = 0
  #spills = 0
  #lastError = new StoreError('OVERLOADED', 'the write buffer of volumes is full')
  #changed: { readonly promise: Promise<void>; readonly wake: () => void } | undefined

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  hasRoom(bytes: number, isTrim: boolean): boolean {
    const used = this.#activeBytes + this.#frozenBytes
    return used === 0 || used + bytes <= this.#bytesMax * (isTrim ? 1 + trimShare : 1)
  }

  /** Records a change of the memory in active and in frozen tables. */
  count(activeBytes: number, frozenBytes: number): void {
    this.#activeBytes += activeBytes
    this.#frozenBytes += frozenBytes
    if (activeBytes + frozenBytes < 0) this.#wake()
  }

  /** Spills the fullest tables until the others leave room for `bytes`. */
  relieve(bytes = 0): void {
    while (this.#activeBytes > Math.min(pressureShare * this.#bytesMax, this.#bytesMax - bytes)) {
      const [fullest] = [...this.users].flatMap((user) => user.fullest() ?? []).sort((a, b) => b.bytes - a.bytes)
      if (fullest === undefined) return
      fullest.spill()
    }
  }

  /** Every spill passes through here, so that waiting writers know whether room is coming. */
  async track(spill: Promise<void>): Promise<void> {
    this.#spills++
    try {
      await spill
    } catch (error) {
      this.#lastError = asStoreError(error, 'store the writes of a volume')
      throw error
    } finally {
      this.#spills--
      this.#wake()
    }
  }

  /** A volume fills the buffer from its log before it can spill. Writers wait for it as they do for a spill. */
  async whileOpening<T>(open: () => Promise<T>): Promise<T> {
    this.#spills++
    try {
      return await open()
    } finally {
      this.#spills--
      this.#wake()
    }
  }

  /** Rejects with the error of the last spill if no table can be stored, as in a full cluster. */
  async waitForRoom(bytes: number, isTrim: boolean, signal: AbortSignal): Promise<void> {
    for (let isRetried = false; !this.hasRoom(bytes, isTrim);) {
      this.relieve(bytes)
      if (this.#spills === 0 && !isRetried) {
        isRetried = true
        for (const user of this.users) user.spillFrozen()
      }
      if (this.#spills === 0) throw this.#lastError
      await withSignal(this.#nextChange(), signal)
    }
  }

  #nextChange(): Promise<void> {
    if (this.#changed !== undefined) return this.#changed.promise
    let wake = (): void => undefined
    const promise = new Promise<void>((resolve) => {
      wake = resolve
    })
    this.#changed = { promise, wake }
    return promise
  }

  #wake(): void {
    this.#changed?.wake()
    this.#changed = undefined
  }
}

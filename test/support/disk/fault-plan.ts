/**
 * The faults of one simulated process: counts operations, stops at one of them, and fails syncs. After the stop, that
 * operation and all later ones never resolve, as if the process had died.
 */

import { turn } from '../turns.ts'

export type Operation = 'write' | 'sync' | 'create' | 'rename' | 'remove' | 'punch' | 'batch' | 'flush' | 'file'

export class FaultPlan {
  readonly counts = new Map<Operation, number>()
  total = 0
  /** The world stops at this operation (counted from 1). */
  stopAt = Number.POSITIVE_INFINITY
  stopped = false
  failSync = false
  failWrite = false
  /** The filesystem takes no changes. */
  readOnly = false
  /** Reads of these bytes of an extent fail. */
  failRead: ((extent: number, offset: number, length: number) => boolean) | undefined
  /** The part of a store with this key cannot be read. */
  failLookup: ((key: Uint8Array) => boolean) | undefined
  #onStop: (() => void)[] = []

  /** Counts an operation. Resolves in the next event-loop iteration, or never after the stop. */
  async pass(operation: Operation): Promise<void> {
    this.total++
    this.counts.set(operation, this.count(operation) + 1)
    if (this.readOnly) throw Object.assign(new Error(`EROFS: read-only file system, ${operation}`), { code: 'EROFS' })
    if (this.total >= this.stopAt && !this.stopped) {
      this.stopped = true
      for (const handler of this.#onStop) handler()
    }
    if (this.stopped) await new Promise<never>(() => undefined)
    await turn()
    if (this.stopped) await new Promise<never>(() => undefined)
  }

  count(operation: Operation): number {
    return this.counts.get(operation) ?? 0
  }

  /** Resolves when the world stops. */
  whenStopped(): Promise<void> {
    if (this.stopped) return Promise.resolve()
    return new Promise((resolve) => this.#onStop.push(resolve))
  }
}

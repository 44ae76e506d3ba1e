/**
 * Tracks the tasks that must finish before a disk closes: changes, verifications and background work.
 * Invariant: once the gate is closing and `drain` has resolved, no task started through `run` touches the disk.
 */

import type { DiskGate } from './types.ts'

export class TaskTracker {
  readonly #gate: DiskGate
  #running = 0
  #quiet: (() => void) | undefined

  constructor(gate: DiskGate) {
    this.#gate = gate
  }

  /** Runs `work` so that `close` waits for it. Throws DISK_FAILED or SHUTTING_DOWN when the disk takes no new work. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    this.#gate.check()
    this.#running++
    try {
      return await work()
    } finally {
      this.#running--
      if (this.#running === 0) this.#quiet?.()
    }
  }

  /** Resolves when nothing runs. */
  async drain(): Promise<void> {
    if (this.#running === 0) return
    await new Promise<void>((resolve) => {
      this.#quiet = resolve
    })
  }
}

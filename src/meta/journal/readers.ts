/**
 * Tracks the entries that the journals of this machine still need. A member that catches up after a reboot would otherwise
 * compact its log past them, and each gap costs a full backup.
 */

import type { Clock } from '../../ports/clock.ts'

/** A journal asks again within a second after its stream broke. */
const returnMs = 30_000
/** A server starts its journals after its storage nodes. */
const firstReaderMs = 15 * 60_000
const formerReadersMax = 16

export class JournalReaders<Reader extends { readonly index: number | undefined }> {
  readonly running: Set<Reader> = new Set()
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #former: { readonly index: number; readonly untilMs: number }[] = []
  #startsUntilMs: number

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
    this.#startsUntilMs = clock.monotonicMs() + firstReaderMs
  }

  add(reader: Reader): void {
    this.running.add(reader)
    this.#startsUntilMs = Math.min(this.#startsUntilMs, this.#clock.monotonicMs() + returnMs)
  }

  remove(reader: Reader): void {
    this.running.delete(reader)
    if (reader.index === undefined) return
    const former = { index: reader.index, untilMs: this.#clock.monotonicMs() + returnMs }
    this.#former = [former, ...this.#former].slice(0, formerReadersMax)
  }

  /** True while a journal may still come for the entries from before the node's start. */
  get isStarting(): boolean {
    return this.#clock.monotonicMs() < this.#startsUntilMs
  }

  /** The last entry that each reader has. */
  indexes(): number[] {
    const expected = this.#former.filter(({ untilMs }) => untilMs > this.#clock.monotonicMs())
    return [...this.running, ...expected].flatMap(({ index }) => index ?? [])
  }
}

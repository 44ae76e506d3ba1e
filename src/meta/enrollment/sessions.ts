/**
 * The leader's memory of which supervisor holds each machine key, and the waits of their long polls.
 *
 * A restart and a clone look alike: a known key with a new instance. The leader then ends the holder's poll. A holder
 * that still runs asks again at once, and the newcomer is refused.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import { toHex } from '../../base/bytes.ts'
import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import { addressOf } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'

/** How long the leader holds a poll without news. */
export const pollMs = 5000
/** How long a running supervisor may take to ask again. */
const returnMs = 3000
/** A supervisor ends its own poll when it has news, and asks again within this time. */
const cancelledMs = 1000

interface Holder {
  readonly instance: string
  liveUntilMs: number
  /** Counts its requests. */
  requests: number
  /** Its current poll must be answered at once. */
  isCalled: boolean
}

/** The leader cannot tell which of two data directories is the copy. */
export function runsElsewhere({ name, host, port }: MachineRecord): StoreError {
  const problem = `machine ${name} is already running at ${addressOf(host, port)}, with the same machine key`
  const advice =
    'to move it, stop it there first. If one of the two is a copy, find out which before you delete anything'
  return new StoreError('ALREADY_EXISTS', `${problem}: ${advice}`)
}

export class MachineSessions {
  readonly #clock: Clock
  readonly #machines: () => readonly MachineRecord[]
  /** By public key. */
  readonly #holders = new Map<string, Holder>()
  /** The functions that end a wait, by the public key that it concerns. */
  readonly #waits = new Map<string, Set<() => void>>()

  constructor(clock: Clock, machines: () => readonly MachineRecord[]) {
    this.#clock = clock
    this.#machines = machines
  }

  #liveHolder(key: string): Holder | undefined {
    const holder = this.#holders.get(key)
    return holder !== undefined && this.#clock.monotonicMs() < holder.liveUntilMs ? holder : undefined
  }

  isPresent({ publicKey }: MachineRecord): boolean {
    return this.#liveHolder(toHex(publicKey)) !== undefined
  }

  /** Makes `instance` the holder of the machine's key. Rejects with ALREADY_EXISTS if another one is running. */
  async claim(machine: MachineRecord, instance: string, signal: AbortSignal): Promise<void> {
    const key = toHex(machine.publicKey)
    const isContested = (this.#liveHolder(key)?.instance ?? instance) !== instance
    if (isContested && (await this.anotherAnswers(machine, instance, signal))) throw runsElsewhere(machine)
    this.take(machine, instance)
  }

  /** Makes `instance` the holder of the machine's key, whoever holds it now. */
  take({ publicKey }: MachineRecord, instance: string): void {
    const key = toHex(publicKey)
    const before = this.#holders.get(key)
    if (before === undefined) this.#forgetRemoved()
    const liveUntilMs = this.#clock.monotonicMs() + pollMs + returnMs
    this.#holders.set(key, { instance, liveUntilMs, requests: (before?.requests ?? 0) + 1, isCalled: false })
    this.#wake(key)
  }

  #forgetRemoved(): void {
    const known = new Set(this.#machines().map(({ publicKey }) => toHex(publicKey)))
    for (const key of this.#holders.keys()) if (!known.has(key)) this.#holders.delete(key)
  }

  /** True if a supervisor other than `instance` sends a request with the machine's key within a few seconds. */
  async anotherAnswers({ publicKey }: MachineRecord, instance: string, signal: AbortSignal): Promise<boolean> {
    const key = toHex(publicKey)
    const holder = this.#holders.get(key)
    if (holder !== undefined) holder.isCalled = true
    this.#wake(key)
    const untilMs = this.#clock.monotonicMs() + returnMs
    while (this.#holders.get(key)?.requests === holder?.requests) {
      if (this.#clock.monotonicMs() >= untilMs) return false
      await this.#wait(key, untilMs, signal)
    }
    return this.#holders.get(key)?.instance !== instance
  }

  /** Waits for a change, at most until the monotonic time `untilMs`. Resolves with false if the poll must end. */
  async poll({ publicKey }: MachineRecord, untilMs: number, signal: AbortSignal): Promise<boolean> {
    const key = toHex(publicKey)
    const holder = this.#holders.get(key)
    if (holder === undefined || holder.isCalled || this.#clock.monotonicMs() >= untilMs) return false
    try {
      await this.#wait(key, untilMs, signal)
      return true
    } finally {
      holder.liveUntilMs = this.#clock.monotonicMs() + (signal.aborted ? cancelledMs : pollMs + returnMs)
    }
  }

  get hasWaits(): boolean {
    return this.#waits.size > 0
  }

  /** Lets every poll look at the state again. */
  changed(): void {
    for (const key of Array.from(this.#waits.keys())) this.#wake(key)
  }

  #wake(key: string): void {
    for (const end of Array.from(this.#waits.get(key) ?? [])) end()
  }

  async #wait(key: string, untilMs: number, signal: AbortSignal): Promise<void> {
    if (!signal.aborted) {
      await new Promise<void>((resolve) => {
        const waits = this.#waits.get(key) ?? new Set()
        const end = (): void => {
          timer.cancel()
          stopListening()
          waits.delete(end)
          if (waits.size === 0) this.#waits.delete(key)
          resolve()
        }
        const timer = this.#clock.after(untilMs - this.#clock.monotonicMs(), end)
        const stopListening = onAbort(signal, end)
        this.#waits.set(key, waits.add(end))
      })
    }
    if (signal.aborted) throw new StoreError('CANCELLED', 'the machine has ended its request')
  }
}

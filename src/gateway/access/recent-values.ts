/**
 * A bounded cache of values that were loaded or confirmed less than a second ago.
 *
 * Anyone can ask a gateway for names that do not exist, so lookups of unknown names take turns, and one that finds
 * nothing holds its turn for a while. Known names never wait for them. A name has one lookup running and one queued.
 */

import { S3Error } from '../../core/s3/errors.ts'
import type { Clock } from '../../ports/clock.ts'

export const freshMs = 1_000
/** From this age on, a use starts a reload without waiting for it. */
const renewMs = 500
/** Together these allow 400 fruitless lookups a second. */
const turnsMax = 8
const missPauseMs = 20
const waitingMax = 512

interface Loaded<T> {
  /** Undefined if the name does not exist. */
  readonly value: T | undefined
  /** When the lookup began, in monotonic time. */
  readonly atMs: number
}

interface Lookups<T> {
  running: Promise<Loaded<T>>
  next?: Promise<Loaded<T>> | undefined
  /** False once the value has changed, because the running lookup may have read the old one. */
  isKept: boolean
}

interface Keeping<T> {
  /** The limit of the sum of all weights. */
  readonly capacity: number
  weightOf(value: T): number
  /** True if something that is less than a second old proves that the value has not changed. */
  isCurrent(value: T): boolean
}

const plainKeeping: Keeping<unknown> = { capacity: 1_024, weightOf: () => 1, isCurrent: () => false }

export class RecentValues<T> {
  readonly #clock: Clock
  readonly #load: (name: string, earlier: T | undefined) => Promise<T | undefined>
  /** The least recently loaded first. */
  readonly #known = new Map<string, Loaded<T>>()
  readonly #lookups = new Map<string, Lookups<T>>()
  readonly #waiting: (() => void)[] = []
  readonly #keeping: Keeping<T>
  #weight = 0
  #turns = 0

  constructor(
    clock: Clock,
    load: (name: string, earlier: T | undefined) => Promise<T | undefined>,
    keeping: Keeping<T> = plainKeeping,
  ) {
    this.#keeping = keeping
    this.#clock = clock
    this.#load = load
  }

  async get(name: string): Promise<Loaded<T>> {
    return this.cached(name) ?? this.reload(name)
  }

  /** Undefined if the name needs a lookup. */
  cached(name: string): Loaded<T> | undefined {
    const known = this.#known.get(name)
    const ageMs = this.#clock.monotonicMs() - (known?.atMs ?? 0)
    if (ageMs >= renewMs && known?.value !== undefined && this.#keeping.isCurrent(known.value)) return known
    if (known === undefined || ageMs >= freshMs) return undefined
    if (ageMs >= renewMs) this.#renew(name)
    return known
  }

  /** Undefined if the name needs a lookup, which it then starts. */
  withoutWaiting(name: string): T | undefined {
    const known = this.cached(name)
    if (known === undefined) this.#renew(name)
    return known?.value
  }

  #renew(name: string): void {
    // A failure shows when the value has expired.
    if (!this.#lookups.has(name)) this.reload(name).catch(() => undefined)
  }

  /** The result of a lookup that begins after this call. */
  reload(name: string): Promise<Loaded<T>> {
    const lookups = this.#lookups.get(name)
    if (lookups === undefined) return this.#start(name)
    const start = (): Promise<Loaded<T>> => this.#start(name)
    return (lookups.next ??= lookups.running.then(start, start))
  }

  /** True also for a value that has expired. */
  has(name: string): boolean {
    return this.#known.has(name)
  }

  drop(name: string): void {
    const known = this.#known.get(name)
    if (known !== undefined) this.#known.set(name, { ...known, atMs: Number.NEGATIVE_INFINITY })
    const lookups = this.#lookups.get(name)
    if (lookups !== undefined) lookups.isKept = false
  }

  #start(name: string): Promise<Loaded<T>> {
    const running = this.#lookUp(name)
      .then((loaded) => {
        if (lookups.isKept) this.#keep(name, loaded)
        return loaded
      })
      .finally(() => {
        if (lookups.next === undefined) this.#lookups.delete(name)
      })
    const lookups: Lookups<T> = { running, isKept: true }
    this.#lookups.set(name, lookups)
    return running
  }

  async #lookUp(name: string): Promise<Loaded<T>> {
    const earlier = this.#known.get(name)?.value
    if (earlier === undefined) await this.#takeTurn()
    let value: T | undefined
    try {
      const atMs = this.#clock.monotonicMs()
      value = await this.#load(name, earlier)
      return { value, atMs }
    } finally {
      if (earlier === undefined && value === undefined) this.#clock.after(missPauseMs, () => this.#endTurn())
      else if (earlier === undefined) this.#endTurn()
    }
  }

  #keep(name: string, loaded: Loaded<T>): void {
    this.#forget(name)
    if (loaded.value === undefined) return
    this.#known.set(name, loaded)
    this.#weight += this.#keeping.weightOf(loaded.value)
    while (this.#weight > this.#keeping.capacity) this.#forget(this.#known.keys().next().value as string)
  }

  #forget(name: string): void {
    const value = this.#known.get(name)?.value
    if (value !== undefined) this.#weight -= this.#keeping.weightOf(value)
    this.#known.delete(name)
  }

  async #takeTurn(): Promise<void> {
    if (this.#turns < turnsMax) this.#turns++
    else if (this.#waiting.length < waitingMax) await new Promise<void>((resolve) => this.#waiting.push(resolve))
    else throw new S3Error('SlowDown', 'The gateway is looking up too many unknown keys or buckets. Try again.')
  }

  #endTurn(): void {
    const next = this.#waiting.shift()
    if (next === undefined) this.#turns--
    else next()
  }
}

/**
 * How many bytes per second repair may move at one storage node: additive increase, multiplicative decrease (AIMD) on how
 * long clients wait there.
 *
 * Without clients there is no bound. With them the rate starts from what is under way, rises by a step each second, and is
 * halved by every sample in which they wait longer than they do without repair, by the factor of the preset. It never falls
 * below the preset's floor, or repair would not end while clients are at work.
 *
 * What they wait without repair is learned while nothing is copied, and taken as lower whenever it is lower during copies.
 * Waits below `noticedMs` are never too long. Pure: a sample is what one heartbeat says.
 */

import type { RepairPreset } from '../../model/states.ts'

export interface ClientLoad {
  readonly puts: number
  readonly putMs: number
  readonly gets: number
  readonly getMs: number
}

export interface BudgetSample extends ClientLoad {
  /** Since the last sample. */
  readonly elapsedMs: number
  /** Bytes that repair began to move here since the last sample. */
  readonly copiedBytes: number
}

export interface BudgetRules {
  /** Clients may wait so many times as long as without repair. */
  readonly slowdown: number
  readonly floor: number
  /** Bytes per second that are added in a second. */
  readonly step: number
}

const MiB = 1024 * 1024

export const budgetRules: Readonly<Record<RepairPreset, BudgetRules>> = {
  gentle: { slowdown: 1.2, floor: 4 * MiB, step: 4 * MiB },
  balanced: { slowdown: 1.5, floor: 16 * MiB, step: 16 * MiB },
  fast: { slowdown: 3, floor: 64 * MiB, step: 64 * MiB },
}

const noticedMs = 5
/** Samples without clients after which there is no bound. */
export const idleSamples = 2
/** Weight of a new sample in what clients wait without repair. */
const learning = 0.2

/** What clients wait for one kind of call. */
class Wait {
  #quietMs: number | undefined

  /** True when they wait too long. */
  feed(count: number, ms: number, copying: boolean, slowdown: number): boolean {
    if (count === 0) return false
    const before = this.#quietMs ?? ms
    if (!copying) this.#quietMs = before + learning * (ms - before)
    else this.#quietMs = Math.min(before, ms)
    return copying && ms > Math.max(noticedMs, this.#quietMs * slowdown)
  }
}

export class NodeBudget {
  /** Bytes per second; infinite without clients. */
  rate = Number.POSITIVE_INFINITY
  /** Clients waited too long in the last sample. */
  slowed = false
  readonly #puts = new Wait()
  readonly #gets = new Wait()
  #idle = idleSamples

  sample(sample: BudgetSample, { slowdown, floor, step }: BudgetRules): void {
    const { puts, putMs, gets, getMs, copiedBytes, elapsedMs } = sample
    this.#idle = puts + gets === 0 ? this.#idle + 1 : 0
    if (this.#idle >= idleSamples) {
      this.rate = Number.POSITIVE_INFINITY
      this.slowed = false
      return
    }
    if (this.#idle > 0 || elapsedMs <= 0) return
    const used = (copiedBytes * 1000) / elapsedMs
    const copying = copiedBytes > 0
    const slowPuts = this.#puts.feed(puts, putMs, copying, slowdown)
    const slowGets = this.#gets.feed(gets, getMs, copying, slowdown)
    this.slowed = slowPuts || slowGets
    const before = Math.max(floor, this.rate === Number.POSITIVE_INFINITY ? used : this.rate)
    // A rate that is not used is no reason to go on as before.
    this.rate = this.slowed
      ? Math.max(floor, Math.min(before, Math.max(used, floor)) / 2)
      : before + (step * elapsedMs) / 1000
    this.rate = Math.min(this.rate, rateMax)
  }
}

/** More than a node can move. */
const rateMax = 4096 * MiB

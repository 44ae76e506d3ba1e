/**
 * One storage node's repair rate limit: additive increase, multiplicative decrease (AIMD) on client latency.
 *
 * Without clients there is no limit. With clients, the rate starts at the current throughput and rises by a step each
 * second while it is used. An unused rate decays, so that a repair does not begin with a burst.
 * It halves whenever latency exceeds both `noticedMs` and the baseline times the preset's factor. It never
 * falls below the preset's floor, so that repair finishes under load.
 * The baseline is learned while nothing is copied, and can only fall during copies. A sample is one heartbeat.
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
  /** Allowed client latency, as a multiple of the baseline. */
  readonly slowdown: number
  readonly floor: number
  /** Rate increase per second, in bytes per second. */
  readonly step: number
  /** A full disk is repaired within this time, whatever the latency of clients. */
  readonly diskHours: number
}

const MiB = 1024 * 1024

export const budgetRules: Readonly<Record<RepairPreset, BudgetRules>> = {
  gentle: { slowdown: 1.2, floor: 4 * MiB, step: 4 * MiB, diskHours: 160 },
  balanced: { slowdown: 1.5, floor: 16 * MiB, step: 16 * MiB, diskHours: 40 },
  fast: { slowdown: 3, floor: 64 * MiB, step: 64 * MiB, diskHours: 20 },
}

/** A larger filesystem is an array or a network share, whose size says nothing about its speed. */
const diskBytesMax = 24e12

/** The bytes per second at which the replicas of one lost disk are restored at least. */
export function diskFloor({ diskHours }: BudgetRules, capacityBytes: number): number {
  return Math.min(capacityBytes, diskBytesMax) / (diskHours * 3600)
}

const noticedMs = 5
/** Samples with copies and without clients after which the limit is lifted. */
export const idleSamples = 2
/** The same without copies. Clients that only pause would otherwise return to a full queue of copies. */
const restSamples = 20
/** Samples after its start in which a copy may still delay clients. */
const copySamples = 4
/** The part of an unused rate that the next sample keeps. */
const decay = 0.9
/** Weight of a new sample in the baseline. */
const learning = 0.2

/** The latency baseline for one kind of call. */
class Wait {
  #quietMs: number | undefined

  /** Returns true if latency is too high. */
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
  /** Client latency was too high in the last sample. */
  slowed = false
  readonly #puts = new Wait()
  readonly #gets = new Wait()
  #idle = restSamples
  #idleCopying = 0
  #sinceCopy = copySamples

  sample(sample: BudgetSample, { slowdown, floor, step }: BudgetRules): void {
    const { puts, putMs, gets, getMs, copiedBytes, elapsedMs } = sample
    this.#idle = puts + gets === 0 ? this.#idle + 1 : 0
    this.#idleCopying = this.#idle === 0 ? 0 : this.#idleCopying + Number(copiedBytes > 0)
    this.#sinceCopy = copiedBytes > 0 ? 0 : this.#sinceCopy + 1
    if (this.#idle >= restSamples || this.#idleCopying >= idleSamples) {
      this.rate = Number.POSITIVE_INFINITY
      this.slowed = false
      return
    }
    if (this.#idle > 0 || elapsedMs <= 0) return
    const used = (copiedBytes * 1000) / elapsedMs
    const copying = this.#sinceCopy < copySamples
    const slowPuts = this.#puts.feed(puts, putMs, copying, slowdown)
    const slowGets = this.#gets.feed(gets, getMs, copying, slowdown)
    this.slowed = slowPuts || slowGets
    const before = Math.max(floor, this.rate === Number.POSITIVE_INFINITY ? used : this.rate)
    // Halve the rate actually used: halving an unused allowance would change nothing.
    if (this.slowed) this.rate = Math.max(floor, Math.min(before, used) / 2)
    else if (used < before / 2) this.rate = Math.max(floor, before * decay)
    else this.rate = Math.min(rateMax, before + (step * elapsedMs) / 1000)
  }
}

/** More than a node can move. */
const rateMax = 4096 * MiB

/**
 * Scrub pacing, and the scrub cursor.
 *
 * A pass reads all live data of a disk once. Its rate follows from the bytes and time that remain. An idle disk may run
 * ahead. A busy disk gets the rate that the period needs, within a limited share of its time, so an overloaded disk
 * falls behind ("debt"). The cursor is a hint: losing it only repeats work.
 */

import { bool, decode, encode, SchemaError, struct, type TypeOf, uint } from '../../base/schema.ts'
import { equalBytes } from '../../base/bytes.ts'
import { indexKeys } from './keyspace.ts'
import { type Sum, sumBytes, sumOf } from './sums.ts'

export interface ScrubTargets {
  /** A full pass shall take no longer than this. */
  readonly periodMs: number
  /** If set, a disk with more bytes gets a proportionally longer period. */
  readonly periodBytes?: number | undefined
  /** Minimum rate on an idle disk. */
  readonly rateMin: number
  readonly rateMax: number
}

/** Times are wall clock milliseconds. */
export interface PassState {
  readonly startedMs: number
  readonly remainingBytes: number
}

/** Part of the period that a pass is planned for: the rest is slack for busy hours and restarts. */
const planned = 0.9
/** An overdue pass is planned over this part of the period, so it catches up without jumping to the maximum rate. */
const lateShare = 0.05
/** How much faster than needed an idle disk is read. */
const aheadFactor = 4
/** On a busy disk, the pause after a read is this multiple of the read's duration. */
const busyPauseFactor = 3
/** A debt below this part of the period is noise. */
const debtShareMin = 0.01
/** Maximum passes per period. A small disk idles in between. */
const passesPerPeriod = 7
/** Never negative, even if the wall clock went back. */
function since(fromMs: number, nowMs: number): number {
  return Math.max(0, nowMs - fromMs)
}

/** The period of a pass over `bytes`. */
export function periodOf({ periodMs, periodBytes }: ScrubTargets, bytes: number): number {
  return periodMs * Math.max(1, bytes / (periodBytes ?? Number.POSITIVE_INFINITY))
}

/** Bytes per second that the rest of the pass needs to be done in time. */
export function neededRate({ startedMs, remainingBytes }: PassState, nowMs: number, periodMs: number): number {
  const leftMs = Math.max(periodMs * planned - since(startedMs, nowMs), periodMs * lateShare)
  return (remainingBytes * 1000) / leftMs
}

/** Bytes per second to read at now. `hurried`: an operator started the pass. */
export function scrubRate(targets: ScrubTargets, needed: number, load: { busy: boolean; hurried: boolean }): number {
  const { rateMin, rateMax } = targets
  if (load.hurried) return rateMax
  const wanted = load.busy ? needed : Math.max(rateMin, needed * aheadFactor)
  return Math.min(rateMax, Math.max(1, wanted))
}

/** How long to leave the disk alone after `bytes` were read in `tookMs`, of which `queuedMs` went to others. */
export function pauseMs(bytes: number, tookMs: number, rate: number, busy: boolean, queuedMs = 0): number {
  const pacedMs = (bytes * 1000) / rate - tookMs
  return Math.max(0, pacedMs, busy ? (tookMs - queuedMs) * busyPauseFactor - queuedMs : 0)
}

/** Load that slows a pass is expected to last this long, which covers the repair of a disk. */
const loadMs = 2 * 24 * 60 * 60 * 1000

/** Like `debtMs`, but 0 while the pass is less than `loadMs` behind its schedule. A minute's rate says little about weeks. */
export function longPassDebtMs(
  pass: PassState,
  totalBytes: number,
  nowMs: number,
  rate: number,
  periodMs: number,
): number {
  const behindMs = since(pass.startedMs, nowMs) - periodMs * (1 - pass.remainingBytes / totalBytes)
  return behindMs < loadMs ? 0 : debtMs(pass, nowMs, rate, periodMs)
}

/** By how long the pass will overrun its period at `rate` bytes per second. 0 if on time or within the noise. */
export function debtMs(pass: PassState, nowMs: number, rate: number, periodMs: number): number {
  const restMs = pass.remainingBytes === 0 ? 0 : (pass.remainingBytes * 1000) / Math.max(1, rate)
  const debt = since(pass.startedMs, nowMs) + restMs - periodMs
  return debt < periodMs * debtShareMin ? 0 : debt
}

/** How long to wait before the next pass when one that began at `startedMs` is done. */
export function restMs(startedMs: number, nowMs: number, periodMs: number): number {
  return Math.max(0, periodMs / passesPerPeriod - since(startedMs, nowMs))
}

/** Moving average of bytes per second over about `spanMs`. The first samples get full weight. */
export class RateMeter {
  readonly #spanMs: number
  #rate = 0
  #filledMs = 0
  #lastMs: number | undefined

  constructor(spanMs: number) {
    this.#spanMs = spanMs
  }

  add(bytes: number, nowMs: number): void {
    const lastMs = this.#lastMs
    this.#lastMs = nowMs
    if (lastMs === undefined || nowMs <= lastMs) return
    const tookMs = nowMs - lastMs
    this.#filledMs = Math.min(this.#spanMs, this.#filledMs + tookMs)
    const weight = Math.min(1, tookMs / this.#filledMs)
    this.#rate += ((bytes * 1000) / tookMs - this.#rate) * weight
  }

  /** Discards the average, after a deliberate break in reading. */
  reset(): void {
    this.#rate = 0
    this.#filledMs = 0
    this.#lastMs = undefined
  }

  /** Undefined before the second sample. */
  get rate(): number | undefined {
    return this.#filledMs === 0 ? undefined : this.#rate
  }
}

const cursorSchema = struct({
  version: uint,
  /** Number of the pass, from 1. */
  pass: uint,
  /** Wall clock times of the start and of the last completed pass (0: none). */
  startedMs: uint,
  finishedMs: uint,
  running: bool,
  /** An operator started the pass, so it runs at the maximum rate. */
  hurried: bool,
  /** Every extent before this one was checked. */
  extent: uint,
  /** The pass ends with this extent. */
  until: uint,
  scannedBytes: uint,
  totalBytes: uint,
})
export type ScrubCursor = Omit<TypeOf<typeof cursorSchema>, 'version'>

const version = 1

/** Checksummed like every index value. */
export function encodeScrubCursor(cursor: ScrubCursor, sum: Sum): Uint8Array {
  const body = encode(cursorSchema, { version, ...cursor })
  const out = new Uint8Array(body.length + sumBytes)
  out.set(body)
  out.set(sumOf(sum, [indexKeys.scrubCursor(), body]), body.length)
  return out
}

/** The cursor, or undefined when it is damaged or of another version: the pass begins again. */
export function decodeScrubCursor(value: Uint8Array, sum: Sum): ScrubCursor | undefined {
  if (value.length < sumBytes) return undefined
  const body = value.subarray(0, value.length - sumBytes)
  if (!equalBytes(sumOf(sum, [indexKeys.scrubCursor(), body]), value.subarray(body.length))) return undefined
  try {
    const { version: found, ...cursor } = decode(cursorSchema, body)
    return found === version ? cursor : undefined
  } catch (error) {
    if (error instanceof SchemaError) return undefined
    throw error
  }
}

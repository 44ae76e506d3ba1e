/**
 * Tunes V8's garbage collector and optimizing compiler. The compiler is tuned only before Node 22, which adds a
 * mid-tier compiler.
 *
 * By default V8 optimizes only after a minute of load, so the normal setting is `early`. That cut the CPU per 4 KiB put
 * (64 in flight) from 4,485 to 2,522 us in the first 6 s, and from 1,748 to 1,536 us after 30 s. Lower budgets gained
 * no more.
 *
 * A new node starts with `late` and moves to `early` in steps, because a short burst ends before compilation pays off.
 * With `early`, the compiler took half of the nodes' CPU time while a new cluster stored 5,000 small files. The steps
 * stored them a quarter faster, and cost 10 to 15 % in the next 20 s of load.
 *
 * A repair without client load uses `late`, because it ends before compilation pays off: the compiler took 3.0 of its
 * 10.1 CPU seconds. Two runs reached 449 and 476 MB/s with `late`, and 440 and 456 without.
 *
 * An idle process does not optimize. Compiling its heartbeats would cost more than running them, for many minutes.
 */

import { setFlagsFromString } from 'node:v8'
import type { MetricName } from '../../model/metrics.ts'

export type CompileMode = 'early' | 'late'

/** Bytecode that a function executes between V8's optimization checks. The default is 67,584. */
const budgets: Readonly<Record<CompileMode, number>> = { early: 20_000, late: 300_000 }
/** A new node halves its budget after each such time of work. In one step, compiling would slow it for seconds. */
const halvingMs = 8000
const needsTuning = Number.parseInt(process.versions.node, 10) < 22
/** A node is mostly copying if it moves at least this many bytes per sample and per client call. */
const bulkBytesMin = 8 * 1024 * 1024

const ofBytes: readonly MetricName[] = [
  'holdfast_disk_read_bytes_total',
  'holdfast_disk_written_bytes_total',
  'holdfast_repair_bytes_total',
]
const ofCalls: readonly MetricName[] = ['holdfast_chunk_seconds', 'holdfast_meta_call_seconds']
/** A leader sees copies only as they commit, five times a second. This many quiet samples end `late`. */
const quietSamplesMax = 5

/** Takes effect at each function's next optimization check. */
function setBudget(budget: number): void {
  if (needsTuning) setFlagsFromString(`--interrupt-budget=${budget}`)
}

/** The budget of a node that has been busy for `busyMs` in total. */
export function budgetOf(mode: CompileMode, busyMs: number): number {
  return Math.max(budgets[mode], Math.floor(budgets.late / 2 ** Math.floor(busyMs / halvingMs)))
}

/** True if a node in this process chooses the budget. */
let isAdaptive = false
/** A flag that changes before `tuneV8` would make V8 reject the code cache. */
let isTuned = false

export const mayChangeFlags = (): boolean => isTuned

/** Sets the V8 flags that every Holdfast process uses. */
export function tuneV8(): void {
  // Few young objects survive, so parallel scavenging costs more than it saves. Disabling it cut the CPU per 4 KiB put
  // by 14 to 16 % over all processes (for example 1,438 to 1,202 us); gets and large objects were unchanged.
  // --v8-pool-size=1 and --single-threaded-gc gained less or nothing.
  setFlagsFromString('--no-parallel-scavenge')
  if (!isAdaptive) setBudget(budgets.early)
  isTuned = true
}

/** Returns a function, to be called at regular intervals, that picks the mode from the change in metric totals. */
export function followWork(total: (name: MetricName) => number): () => CompileMode {
  const sum = (names: readonly MetricName[]): number => names.reduce((all, name) => all + total(name), 0)
  let before = { bytes: sum(ofBytes), calls: sum(ofCalls) }
  let lateSamples = 0
  return () => {
    const now = { bytes: sum(ofBytes), calls: sum(ofCalls) }
    const [bytes, calls] = [now.bytes - before.bytes, now.calls - before.calls]
    before = now
    if (bytes >= bulkBytesMin * Math.max(1, calls)) lateSamples = quietSamplesMax
    else lateSamples = calls > 1 ? 0 : Math.max(0, lateSamples - 1)
    return lateSamples > 0 ? 'late' : 'early'
  }
}

/** Returns a function, to be called with each activity sample, that adapts the mode to a node's workload. */
export function adaptCompileMode(total: (name: MetricName) => number): (isIdle: boolean) => void {
  if (!needsTuning) return () => undefined
  const sample = followWork(total)
  isAdaptive = true
  let current = 0
  let lastMs = performance.now()
  let busyMs = 0
  let wasIdle = false
  return (isIdle) => {
    if (isIdle !== wasIdle) setFlagsFromString(isIdle ? '--no-turbofan' : '--turbofan')
    wasIdle = isIdle
    const nowMs = performance.now()
    if (!isIdle) busyMs += nowMs - lastMs
    lastMs = nowMs
    const budget = budgetOf(sample(), busyMs)
    if (budget === current || !isTuned) return
    setBudget(budget)
    current = budget
  }
}

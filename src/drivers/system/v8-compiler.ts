/**
 * When V8 compiles well what runs often. Node 20 has nothing between its quick compiler and the one that takes long; later
 * versions have, and are left alone.
 *
 * By its own measure V8 does so after a minute of load, in which each call costs up to twice as much: so it is told to be early.
 * A repair without clients is the opposite case. It passes through much code a few times for each chunk, and is over before the
 * compiler's work is repaid, which was a third of its CPU: meanwhile V8 is told to be late. Measured: bench/README.md, "What V8 is told".
 */

import { setFlagsFromString } from 'node:v8'
import type { MetricName } from '../../model/metrics.ts'

export type Compiling = 'early' | 'late'

/** Bytecode that a function runs between two of V8's looks at it; 67,584 by default. */
const budgets: Readonly<Record<Compiling, number>> = { early: 20_000, late: 200_000 }
const isOfUse = Number.parseInt(process.versions.node, 10) < 22
const lookMs = 100
/** Bytes that are moved between two looks, and for each call of a client, at least, when a node mostly copies. */
const bulkBytesMin = 8 * 1024 * 1024

const ofBytes: readonly MetricName[] = [
  'holdfast_disk_read_bytes_total',
  'holdfast_disk_written_bytes_total',
  'holdfast_repair_bytes_total',
]
const ofCalls: readonly MetricName[] = ['holdfast_chunk_seconds', 'holdfast_meta_call_seconds']
/** A leader hears of copies when they are committed, five times a second: so many looks without any end a repair. */
const quietLooksMax = 5

/** Holds from the next look of V8's at each function on. */
function compile(when: Compiling): void {
  if (isOfUse) setFlagsFromString(`--interrupt-budget=${budgets[when]}`)
}

/** What every process of ours tells V8 as it starts. */
export function tellV8(): void {
  // Hardly anything young survives here: to share its collection among threads costs more than the work itself.
  setFlagsFromString('--no-parallel-scavenge')
  compile('early')
}

/** Gives a function to be called at even times, which says how to compile by what was counted since. `total`: of a metric, so far. */
export function followWork(total: (name: MetricName) => number): () => Compiling {
  const sum = (names: readonly MetricName[]): number => names.reduce((all, name) => all + total(name), 0)
  let before = { bytes: sum(ofBytes), calls: sum(ofCalls) }
  let lateLooks = 0
  return () => {
    const now = { bytes: sum(ofBytes), calls: sum(ofCalls) }
    const [bytes, calls] = [now.bytes - before.bytes, now.calls - before.calls]
    before = now
    if (bytes >= bulkBytesMin * Math.max(1, calls)) lateLooks = quietLooksMax
    else lateLooks = calls > 1 ? 0 : Math.max(0, lateLooks - 1)
    return lateLooks > 0 ? 'late' : 'early'
  }
}

/** For a node, from now on; keeps no process alive. */
export function compileByWork(total: (name: MetricName) => number): void {
  if (!isOfUse) return
  const look = followWork(total)
  let told: Compiling = 'early'
  setInterval(() => {
    const when = look()
    if (when !== told) compile(when)
    told = when
  }, lookMs).unref()
}

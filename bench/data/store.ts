/** The interface of a store in the data benchmark: Holdfast, a baseline or a peer. */

import type { LoopFigures } from '../../src/cli/bench/closed-loop.ts'
import type { WriteConcern } from '../../src/model/states.ts'
import type { ProcessWatch } from '../lib/watch.ts'

export interface Work {
  readonly kind: 'put' | 'get'
  /** Size of each object. */
  readonly bytes: number
  readonly inFlight: number
  readonly seconds: number
  /** The write concern. Baselines and peers support only `all`. */
  readonly write: WriteConcern
  /** Single chunks by id, and not objects by name. */
  readonly chunks: boolean
  /**
   * Selects the method of the comparison with S3 stores: nothing is deleted, so puts go into fresh space, and gets read
   * the same objects repeatedly. Otherwise puts reuse space, and gets read each object once from disk.
   */
  readonly fresh?: boolean
}

/** How many objects the gets of a `fresh` workload read. */
export const readSetSize = (bytes: number): number => (bytes >= 1 << 20 ? 48 : 500)

export interface Figures {
  readonly perSecond: number
  readonly megabytesPerSecond: number
  /** NaN if the store's load generator does not report it. */
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
  /** All processes, the client's too, for each GB of user data; and by kind of process. */
  readonly cpuPerGB: number
  readonly cpuParts: Readonly<Record<string, number>>
  /** Bytes sent to storage for each byte put; NaN for gets. */
  readonly writtenPerByte: number
}

/** The store's processes are stopped when the benchmark ends (`stopAtEnd`). */
export interface BenchStore {
  readonly name: string
  /** Whether it can do the work; gets that are not `fresh` read what puts of the same size left. */
  can(work: Work): boolean
  run(work: Work): Promise<Figures>
}

/** Combines the client's report with the other processes' resource use over the same time. */
export function figuresOf(work: Work, loop: LoopFigures, watch: ProcessWatch): Figures {
  watch.stop()
  const { cpu, written } = watch.between(loop.fromMs, loop.untilMs)
  const bytes = loop.operations * work.bytes
  const parts = Object.entries({ client: loop.cpuSeconds, ...cpu }).map(([name, value]) => [
    name,
    value / (bytes / 1e9),
  ])
  return {
    perSecond: loop.perSecond,
    megabytesPerSecond: loop.megabytesPerSecond,
    p50Ms: loop.p50Ms,
    p99Ms: loop.p99Ms,
    maxMs: loop.maxMs,
    cpuPerGB: parts.reduce((sum, [, value]) => sum + (value as number), 0),
    cpuParts: Object.fromEntries(parts) as Record<string, number>,
    writtenPerByte: work.kind === 'put' ? written / bytes : Number.NaN,
  }
}

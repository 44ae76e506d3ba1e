/**
 * What the data bench asks of a store that it measures: Holdfast, a floor, or a peer. All do the same work on the same
 * machine in the same run, three copies each.
 */

import type { LoopFigures } from '../../src/cli/bench/closed-loop.ts'
import type { WriteConcern } from '../../src/model/states.ts'
import type { ProcessWatch } from './watch.ts'

export interface Work {
  readonly kind: 'put' | 'get'
  /** Size of each object. */
  readonly bytes: number
  readonly inFlight: number
  readonly seconds: number
  /** When a put is acknowledged. Floors and peers know `all` only. */
  readonly write: WriteConcern
  /** Single chunks by id, and not objects by name; of Holdfast only. */
  readonly chunks: boolean
}

export interface Figures {
  readonly perSecond: number
  readonly megabytesPerSecond: number
  /** NaN where the store's own load generator does not tell. */
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
  /** All processes, the client's too, for each GB of user data; and by kind of process. */
  readonly cpuPerGB: number
  readonly cpuParts: Readonly<Record<string, number>>
  /** Bytes sent to storage for each byte put; NaN for gets. */
  readonly writtenPerByte: number
}

/** What it started ends with the bench (`stopAtEnd`). */
export interface BenchStore {
  readonly name: string
  /** Whether it can do the work; gets read what puts of the same size left. */
  can(work: Work): boolean
  run(work: Work): Promise<Figures>
}

/** Joins what the client's process told with what the others used in the same time. */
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

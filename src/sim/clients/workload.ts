/** State shared by the clients of a simulated run: keys, values and the history. */

import type { History } from '../check/history.ts'
import type { Seeded } from '../world/seed.ts'
import type { Values } from './values.ts'

export interface WorkloadOptions {
  readonly random: Seeded
  readonly bucket: string
  readonly keys: readonly string[]
  readonly copies: number
  readonly history: History
  readonly values: Values
  /** Virtual time without any process's skew. */
  readonly trueMs: () => number
  readonly onAcked: (key: string, version: number, etag: string) => void
}

/** A client that works until it is told to stop. */
export interface SimWorker {
  stopped: boolean
  /** The number of successful operations. */
  readonly done: number
  /** The last failure, for the trace. */
  readonly trouble: string
  /** Runs operations one after the other until `stopped`. */
  run(): Promise<void>
}

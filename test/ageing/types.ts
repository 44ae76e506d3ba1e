/** What a feature of the ageing test gets, and what it provides. */

import type { Prng } from '../../src/base/prng.ts'
import type { Store } from '../../src/main/index.ts'
import type { TestMachine } from '../support/server/machines.ts'
import type { Cluster } from './cluster.ts'
import type { Tally } from './tally.ts'

export interface Context {
  readonly cluster: Cluster
  readonly tally: Tally
  readonly random: Prng
  /** Resolves when the rate allows one more operation. */
  readonly pace: () => Promise<void>
}

/** A run needs `least` of an event, or `perMinute` for each of its minutes if that is more. */
export type Required = readonly [least: number, perMinute: number]

export interface Loop {
  /** The pause after each step. */
  readonly pauseMs: number
  /** `signal` aborts when the load ends. A rejection fails the run. */
  step(signal: AbortSignal): Promise<unknown>
}

export interface Feature {
  /** By the names that the feature gives to `Tally.count`. */
  readonly required: Readonly<Record<string, Required>>
  /** Runs before the load, in the order of the features. */
  prepare?(): Promise<unknown>
  /** All loops of all features run side by side. */
  readonly loops?: readonly Loop[]
  /** Runs after the load, in the order of the features. */
  finish?(): Promise<void>
  /** Compares all of the feature's data with its model: after the load, and after each restore. */
  check?(store: Store): Promise<void>
  /** Runs last, in the order of the features. `checkAll` runs `fsck --deep` and every `check` on the given cluster. */
  restore?(checkAll: (machines: readonly TestMachine[]) => Promise<void>): Promise<void>
  /** For the progress line. */
  describe?(): string
}

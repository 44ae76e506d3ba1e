/** The state of one bucket's conversion in the leader's memory. */

import type { ErasurePolicy } from '../../../core/meta/stripes/schema.ts'
import type { QueueReader } from './queue-reader.ts'
import type { Group, Steps, Walk } from './walk.ts'

export interface Pass {
  readonly walk: Walk
  readonly steps: Steps
  /** Undefined if the walk reads the whole bucket. */
  readonly queue: QueueReader | undefined
  readMs: number
  sealed: number
  /** The group that an obstacle held back. */
  next: Group | undefined
  /** Some group was not sealed. */
  isUnfinished: boolean
  hasFailed: boolean
  /** The groups that found no room since the last seal. */
  unplaced: number
}

/** All times are monotonic. */
export class BucketWork {
  readonly number: number
  readonly name: string
  readonly policy: ErasurePolicy
  /** When the next walk is wanted. */
  wantedMs = 0
  /** No work begins before this. */
  restsUntilMs = 0
  /** The same two times for the parked versions. */
  readonly parked = { wantedMs: Number.POSITIVE_INFINITY, restsUntilMs: 0 }
  pass: Pass | undefined
  /** The last walk read the parked versions, so the due ones come next. */
  wasParked = false
  wasUnfinished = false
  hasShared = false
  /** Failures since the last seal, and the reason for the latest. */
  failures = 0
  trouble = ''
  /** Space is short, so objects do not wait for the policy's delay. */
  isEarly = false
  /** The last seal, and the last time that work arrived while there was none. */
  sealedMs = Number.NEGATIVE_INFINITY
  wokenMs = Number.NEGATIVE_INFINITY
  /** Since when groups have waited without a break. */
  behindSinceMs: number | undefined

  constructor(number: number, name: string, policy: ErasurePolicy) {
    this.number = number
    this.name = name
    this.policy = policy
  }

  /** The policy that a walk applies now. */
  get appliedPolicy(): ErasurePolicy {
    return this.isEarly ? { ...this.policy, afterMs: 0 } : this.policy
  }

  /** True if a walk runs, or one is wanted by `atMs`. */
  hasWorkBy(atMs: number): boolean {
    return this.pass !== undefined || Math.min(this.wantedMs, this.parked.wantedMs) <= atMs
  }

  get parkedDueMs(): number {
    return Math.max(this.parked.wantedMs, this.parked.restsUntilMs)
  }

  get dueMs(): number {
    return Math.max(this.restsUntilMs, this.pass === undefined ? Math.min(this.wantedMs, this.parkedDueMs) : 0)
  }
}

/** The options of a simulated run, and its result or failure. */

import type { SessionCounts } from '../clients/session-client.ts'
import type { ErasureCounts } from '../erasure/counts.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { SiteCounts } from '../sites/counts.ts'
import type { TraceLine, Turns } from '../world/clock.ts'
import type { FaultKind } from './nemesis.ts'
import type { Swarm, SwarmOverrides } from './swarm.ts'
import type { Counts } from '../check/counts.ts'
import type { SpaceEvent } from '../space/plan.ts'

export interface SimOptions extends SwarmOverrides {
  readonly seed: number
  readonly turns: Turns
  readonly trace?: TraceLine | undefined
  /** Runs two sites with all features. Encryption needs the real primitives, which are deterministic. */
  readonly sites?: { readonly crypto: Crypto } | undefined
  /** Runs silent faults and partial cuts one at a time, with bounds on stalls and leader changes. */
  readonly partitions?: boolean | undefined
  /** Grows a cluster from one disk to three machines. */
  readonly growth?: boolean | undefined
  /** Grows to three meta members and replaces each of them, with faults. */
  readonly members?: boolean | undefined
  /** Migrates a bucket from an S3 store that changes and fails. */
  readonly migration?: { readonly crypto: Crypto } | undefined
  /** Runs `holdfast server` through rollbacks, damaged files and restores. */
  readonly recovery?: { readonly crypto: Crypto } | undefined
  /** Runs `holdfast server` through failures and planned restarts, and checks its alerts. */
  readonly alerts?: { readonly crypto: Crypto } | undefined
  /** Rolls `holdfast server` to good and broken releases. */
  readonly roll?: { readonly crypto: Crypto } | undefined
  /** Archives a cluster under faults, and restores every point. */
  readonly archive?: { readonly crypto: Crypto } | undefined
  /** Reads and reverts earlier times under faults, on full disks and after restores. */
  readonly undo?: { readonly crypto: Crypto } | undefined
  /** Inflicts the losses that `status` calls protected, and follows the advice. */
  readonly claims?: { readonly crypto: Crypto } | undefined
  /** Lets two servers and a witness fail and return in every order. */
  readonly pair?: { readonly crypto: Crypto } | undefined
  /** The faults to choose from. By default the seed selects a subset. */
  readonly faults?: readonly FaultKind[] | undefined
  /** Virtual time during which faults are injected. */
  readonly chaosMs: number
  /** Virtual time allowed for recovery afterwards. */
  readonly healMs: number
  /** Stops the run at this virtual time and skips the final checks. */
  readonly untilMs?: number | undefined
  /** After the final checks, the cluster is observed for this long without clients. */
  readonly idleMs?: number | undefined
}

export interface SimResult {
  readonly seed: number
  /** Equal for equal runs. */
  readonly hash: number
  readonly events: number
  readonly virtualMs: number
  /** The number of successful client operations. */
  readonly operations: number
  /** Highest Raft index applied. */
  readonly applied: number
  readonly plan: string
  /** How often a volume was checked after its writer had ended with unflushed writes. */
  readonly volumeRecoveries: number
  readonly sessions?: SessionCounts
  /** The pulls that clients have asked for in a run with relays. */
  readonly pulls?: number | undefined
  /** What a run with erasure coding has exercised. */
  readonly erasure?: ErasureCounts | undefined
  /** What a run of two sites has exercised. */
  readonly sites?: SiteCounts | undefined
  /** What a run under space pressure has exercised. */
  readonly space?: Counts<SpaceEvent> | undefined
  /** Timers, messages and disk operations a second during `idleMs`. The median, since a load leaves some cleanup. */
  readonly idleEventsPerSecond?: number | undefined
}

/** A failed run, with the options that reproduce it. */
export class SimFailure extends Error {
  readonly faults: readonly FaultKind[]
  readonly clients: number
  readonly storage: Swarm['storage']

  constructor(cause: Error, faults: readonly FaultKind[], swarm: Pick<Swarm, 'sdkClients' | 'storage'>) {
    super(cause.message, { cause })
    this.faults = faults
    this.clients = swarm.sdkClients.length
    this.storage = swarm.storage
  }
}

/** What the common runner needs to know about a drill. */

import type { ClusterStatus } from '../sdk/api/admin-types.ts'
import type { Store } from '../sdk/api/types.ts'
import type { LoadShape } from './load.ts'
import type { Stage } from './stage.ts'
import type { Targets } from '../model/drills/live.ts'
import type { ScenarioSummary } from './types.ts'

/** Numbers of nodes and zones. */
export interface ClusterShape {
  readonly meta: number
  readonly storage: number
  readonly zones: number
  /** The nodes are declared to be on this many machines. Default: they detect the real one. */
  readonly machines?: number
}

export interface Scenario extends ScenarioSummary {
  /** True if the cluster records an incident for this failure. */
  readonly recorded: boolean
  /** The workload uses S3, through this many gateways that are started for the drill. */
  readonly gateways?: number
  /** The drill needs a temporary cluster of this size, whose client writes chunks of `chunkBytes`. */
  readonly cluster?: ClusterShape & { readonly chunkBytes: number }
  /** The temporary cluster of a drill that also runs on live ones. */
  readonly shape?: ClusterShape
  readonly load?: LoadShape
  /** Rejects if the cluster or the key lacks something that the drill needs. It changes nothing. */
  readonly check?: (store: Store, signal: AbortSignal) => Promise<unknown>
  /** Selects the targets. Throws CONDITION_FAILED if the cluster has none. */
  readonly selectTargets: (status: ClusterStatus, seed: number) => Targets
  readonly play: (stage: Stage, hit: Targets, seed: number) => Promise<void>
}

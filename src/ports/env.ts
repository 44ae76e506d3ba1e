/** The ports that a service uses. A service cannot tell the real drivers from the simulator. */

import type { Clock } from './clock.ts'
import type { Entropy } from './entropy.ts'
import type { Hasher } from './hasher.ts'
import type { Log } from './log.ts'
import type { Metrics } from './metrics.ts'
import type { NetClient } from './net.ts'
import type { Tracer } from './tracer.ts'

export interface Env {
  readonly clock: Clock
  readonly entropy: Entropy
  readonly hasher: Hasher
  readonly net: NetClient
  readonly log: Log
  readonly metrics: Metrics
  /** Present only when traces are recorded. */
  readonly tracer?: Tracer | undefined
}

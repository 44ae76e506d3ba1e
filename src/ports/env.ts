/** The ports that a service uses. A service cannot tell the real drivers from the simulator. */

import type { Clock } from './clock.ts'
import type { Entropy } from './entropy.ts'
import type { ErasureKernel } from './compute/erasure-kernel.ts'
import type { LocalDisks } from './files.ts'
import type { Hasher } from './compute/hasher.ts'
import type { Log } from './log.ts'
import type { Metrics } from './metrics.ts'
import type { NetClient } from './net.ts'
import type { Crypto } from './security/crypto.ts'
import type { NodeSecurity } from './security/node-security.ts'
import type { WithTasks } from './tasks.ts'
import type { Tracer } from './tracer.ts'

export interface Env extends WithTasks {
  readonly clock: Clock
  readonly entropy: Entropy
  readonly hasher: Hasher
  readonly net: NetClient
  readonly log: Log
  readonly metrics: Metrics
  /** A client needs it for encrypted objects and MD5. */
  readonly crypto?: Crypto | undefined
  /** Without it, stripes are computed in plain JavaScript, which is much slower. */
  readonly erasureKernel?: ErasureKernel | undefined
  /** Present in every node process. A client has none, and a simulated node without it is in mode `off`. */
  readonly security?: NodeSecurity | undefined
  /** Present only in a gateway that shares a machine with storage nodes. */
  readonly localDisks?: LocalDisks | undefined
  /** Present only when traces are recorded. */
  readonly tracer?: Tracer | undefined
}

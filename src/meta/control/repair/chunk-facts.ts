/** The inputs to repair decisions about a chunk. */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import type { DiskNumber } from '../../../model/ids.ts'

export interface ChunkFacts {
  readonly wanted: number
  readonly replicas: readonly ReplicaRecord[]
  /** The disk that the balancer is moving a replica off. */
  readonly moving?: DiskNumber | undefined
}

/** The facts about a chunk that repair decides by. */

import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import type { DiskNumber } from '../../../model/ids.ts'

/** What the queue knows of a chunk. */
export interface ChunkFacts {
  readonly wanted: number
  readonly replicas: readonly ReplicaRecord[]
  /** Disk that its copy is to leave, for balance. */
  readonly moving?: DiskNumber | undefined
}

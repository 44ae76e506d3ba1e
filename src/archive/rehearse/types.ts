/** What a rehearsal needs from its machine. */

import type { WorkCount } from '../../model/tasks/progress.ts'
import type { S3Connection } from '../../replication/s3/connection.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { ObjectPort } from '../../sdk/volumes/object-port.ts'
import type { Archive } from '../types.ts'

export type OnProgress = (count: Omit<WorkCount, 'work'>) => void

export interface TemporaryCluster {
  /** Both have all rights. */
  readonly store: Store
  readonly s3: Pick<S3Connection, 'send'>
}

/** Restores the point's metadata from `archive`, and starts a cluster on it. Its client has `volumeObjects`. */
export type StartCluster = (
  archive: Pick<Archive, 'table' | 'masterKeys'>,
  volumeObjects: (objects: ObjectPort) => ObjectPort,
) => Promise<TemporaryCluster>

export interface TrialResult {
  readonly refilledBytes: number
  /** The objects that were read through S3, and the bytes that were read from a volume. */
  readonly objects: number
  readonly volumeBytes: number
  readonly fullRestoreMs: number
}

export interface TrialSite {
  /** The free space above the reserve. */
  roomBytes(): Promise<number>
  /** Runs `trialRestore`. When it settles, also after an abort, nothing of the cluster is left. */
  run(
    options: {
      readonly sampleBytes: number
      readonly onProgress: OnProgress
      readonly onDamage: (name: string) => void
    },
    signal: AbortSignal,
  ): Promise<TrialResult>
}

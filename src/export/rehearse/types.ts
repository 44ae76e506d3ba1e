/** What the trial export of a rehearsal gets and gives. It runs in another process. */

import type { ChunkId, DiskNumber } from '../../model/ids.ts'
import type { RescueProof } from '../../model/rescue/rescue.ts'

export interface TrialOrder {
  /** The paths of the machine's disks that answer. */
  readonly disks: readonly string[]
  /** The one that gets the temporary files. */
  readonly scratchDisk: string
  readonly sampleBytes: number
}

/** A fault, unless the running cluster has changed since the time of the loaded metadata. */
export type Suspect = { readonly bucket: string; readonly key: string; readonly problem: string } & (
  | { readonly kind: 'replica'; readonly chunk: ChunkId; readonly disks: readonly DiskNumber[] }
  | { readonly kind: 'content'; readonly etag: string; readonly md5: string }
)

export interface TrialFindings {
  readonly proof: RescueProof
  readonly suspects: readonly Suspect[]
}

export interface TrialSite {
  /** Removes the temporary files that a power failure has left on these disks. */
  clear(disks: readonly string[]): Promise<void>
  /** Runs `trialExport`. When it settles, also after an abort, nothing of it is left. */
  run(order: TrialOrder, onProgress: () => void, signal: AbortSignal): Promise<TrialFindings>
}

/** The options and the progress of the run that makes a point. */

import type { Scratch } from '../../ports/archive/scratch.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Archive, Point } from '../types.ts'

export interface RunProgress {
  /** `tables` compares the image with the previous point. */
  readonly phase: 'image' | 'tables' | 'chunks' | 'locks'
  /** Of the chunks that the store lacked for the current image. */
  readonly doneBytes: number
  readonly totalBytes: number
  /** All files of the run, as stored. */
  readonly sentBytes: number
  /** The time that the last image took to read and compare, without waits for the rate. 0 before that. */
  readonly scanMs: number
}

export interface RunOptions {
  readonly store: Pick<Store, 'admin' | 'chunks'>
  readonly archive: Archive
  readonly scratch: Scratch
  readonly excluded: readonly string[]
  /** 0: no lock. */
  readonly lockMs: number
  /** Bytes a second, on average. 0: no limit. */
  readonly rate: number
  /** Files that are damaged or missing. The point names none of them. */
  readonly damaged: Iterable<string>
  /** The run inherits from the newest point for which this is true, or else from the newest of all. */
  readonly isBase?: ((point: Point) => boolean) | undefined
  /** Rejects unless this process still holds the job's lease, and its cluster owns the archive. */
  readonly confirmLease: () => Promise<void>
  readonly onProgress: (progress: RunProgress) => void
  readonly signal: AbortSignal
}

export type Tables = Pick<Point, 'records' | 'locations' | 'packs'>

/** The job of `holdfast archive get`. It is named after the bucket or volume that it creates. */

import { type ErrorCode, StoreError } from '../errors.ts'
import type { JobDefinition } from '../replication/check-jobs.ts'
import type { Job, JobName } from '../replication/jobs.ts'
import { parsedObject } from './spec.ts'

export interface GetSpec {
  readonly archive: string
  /** An id, a time or `latest`. */
  readonly point: string
  /** `BUCKET`, `BUCKET/PREFIX`, `VOLUME` or `VOLUME@SNAPSHOT`. */
  readonly source: string
  /** Chooses the volume if a bucket has the same name. */
  readonly isVolume: boolean
}

/** `items` are versions and delete markers, or a volume and its snapshots. */
export interface GetCount {
  readonly items: number
  readonly bytes: number
}

/** Monitors read it, so it names no object. The job's `parked` notes name what did not arrive. */
export interface GetState {
  /** Pruning keeps this point. It is absent once the job has ended. */
  readonly point?: string | undefined
  readonly found?: GetCount & { readonly kind: 'bucket' | 'volume'; readonly point: string; readonly timeMs: number }
  /** Later points that were wanted instead, and cannot be read. At most the first 16. */
  readonly passedPoints?: readonly string[]
  /** A new run continues after these items. They include those that did not arrive. */
  readonly done?: GetCount
  /** Includes the items in progress. */
  readonly readBytes?: number
  readonly hasEnded?: boolean
  readonly failure?: { readonly code: ErrorCode; readonly message: string }
}

export function getJobName(into: string): JobName {
  return { kind: 'archive-get', name: into }
}

export function newGetJob(into: string, spec: GetSpec): JobDefinition {
  return { ...getJobName(into), bucket: '', target: into, spec: JSON.stringify(spec), state: '{}', flows: [] }
}

export function getSpecOf({ spec }: Pick<Job, 'spec'>): GetSpec {
  const { archive, point, source, isVolume }: Partial<GetSpec> = parsedObject(spec) ?? {}
  if (typeof archive !== 'string' || typeof point !== 'string' || typeof source !== 'string') {
    throw new StoreError(
      'INVALID_ARGUMENT',
      'the job names no archive, point or source: use "holdfast archive get POINT BUCKET --into NEW"',
    )
  }
  return { archive, point, source, isVolume: isVolume === true }
}

export function getStateOf({ state }: Pick<Job, 'state'>): GetState {
  return parsedObject(state) ?? {}
}

/** The job that tests a directory. Only an archiver has the user, the mounts and the unit that the archive will have. */

import type { ErrorCode } from '../errors.ts'
import type { JobDefinition } from '../replication/check-jobs.ts'
import type { Job } from '../replication/jobs.ts'
import type { ArchiveLocation } from './location.ts'
import type { DirectoryPlace } from './place.ts'
import { parsedObject } from './spec.ts'

/** The command waits no longer. A later test could mark a directory that is no longer wanted. */
export const directoryTestMs = 150_000

export interface DirectoryTest {
  /** With an id, no other directory passes. */
  readonly place: DirectoryPlace
  /** `read` changes nothing. Nor does `check`, which makes the other checks of `write`. */
  readonly use: 'read' | 'check' | 'write' | 'take over'
  readonly sharedFilesystem?: boolean | undefined
}

export interface TestedDirectory {
  /** With what identifies the directory. */
  readonly place: DirectoryPlace
  /** Another cluster owns it. */
  readonly isForeign: boolean
  /** By the directory's clock. 0 without a point. */
  readonly newestPointMs: number
  /** Absent after `read`, and from an older archiver. */
  readonly location?: ArchiveLocation
}

export interface DirectoryRefusal {
  /** The id of the archiver. */
  readonly holder: string
  readonly code: ErrorCode
  readonly message: string
}

/** Each archiver tries once, until one passes. */
export interface DirectoryTestState {
  readonly passed?: TestedDirectory
  readonly refusals?: readonly DirectoryRefusal[]
}

export function newTestJob(name: string, test: DirectoryTest): JobDefinition {
  const texts = { spec: JSON.stringify(test), state: '{}' }
  return { kind: 'archive-test', name, bucket: '', target: test.place.path, flows: [], ...texts }
}

export function testStateOf({ state }: Pick<Job, 'state'>): DirectoryTestState {
  return parsedObject(state) ?? {}
}

/** Reads and writes the job of a migration. It has the name of its bucket. */

import type { Credentials } from '../../model/access/security.ts'
import { StoreError } from '../../model/errors.ts'
import type { FlowProgress, Job, JobName } from '../../model/replication/jobs.ts'
import type { MigrationSource, MigrationSpec, MigrationState, Restore } from '../../model/replication/migration.ts'

export function migrationName(bucket: string): JobName {
  return { kind: 'migration', name: bucket }
}

export function sourceName({ origin, bucket, prefix }: MigrationSource): string {
  return `${origin}/${bucket}${prefix ? `/${prefix}` : ''}`
}

function parsed(text: string | undefined, what: string, { name }: Job): unknown {
  try {
    return JSON.parse(text ?? '')
  } catch {
    // The parser's message would quote a secret.
    throw new StoreError('INVALID_ARGUMENT', `the ${what} of migration ${name} is not readable: cancel the migration`)
  }
}

export function specOf(job: Job): MigrationSpec {
  return parsed(job.spec, 'spec', job) as MigrationSpec
}

export function stateOf(job: Job): MigrationState {
  return parsed(job.state, 'state', job) as MigrationState
}

export function restoreOf(job: Job): Restore | undefined {
  return specOf(job).source.restore ?? (stateOf(job).isOffSiteCopy ? 'versions' : undefined)
}

export function credentialsOf(job: Job, secret: string | undefined): Credentials {
  return parsed(secret, 'key', job) as Credentials
}

/** For the cluster's status. The bucket is complete up to the start of the last pass. */
export function flowOf({ pass, last, total, progress }: MigrationState): FlowProgress {
  const left = (name: 'versions' | 'bytes'): number =>
    pass === undefined || last !== undefined ? 0 : Math.max(0, (total?.[name] ?? 0) - (progress?.done[name] ?? 0))
  return {
    direction: 'in',
    phase: last === undefined ? 'copying' : 'following',
    cursor: '',
    completeToMs: last?.tally.parked === 0 ? Math.floor(last.startedMs) : 0,
    copyObjects: left('versions'),
    copyBytes: left('bytes'),
    feedChanges: 0,
    feedBytes: 0,
    error: '',
  }
}

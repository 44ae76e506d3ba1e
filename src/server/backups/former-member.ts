/**
 * Reports the backups and journals that a machine has from its time as a member (docs/RULES.md, history rule 1). After a
 * restore on another machine, they may be the only record of the later objects.
 */

import { asStoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { Admin } from '../../sdk/api/admin-types.ts'
import type { CallLimits } from '../../sdk/api/call-limits.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { DiskDirectory } from '../directories.ts'
import { findBackups } from '../metadata/rebuild-state.ts'
import type { DiskEnv } from './disk-io.ts'
import { BackupDisk } from './disk.ts'
import { askStandings, type StandingOptions } from './standing.ts'

/** A disk may be mounted late, and the cluster may be rolled back while this machine runs. */
const repeatMs = 60_000
const retryMs = 2000
const answerMs = 10_000

export interface FormerMemberOptions extends Omit<StandingOptions, 'report'> {
  readonly disks: readonly DiskDirectory[]
  /** Opens a client for the time of `use`. */
  withClient(use: (store: { readonly admin: Pick<Admin, 'deletes'> }) => Promise<unknown>): Promise<unknown>
}

async function report(disks: readonly BackupDisk[], options: FormerMemberOptions, limits: CallLimits): Promise<void> {
  if ((await findBackups(disks)).length === 0) return
  await options.withClient(({ admin }) =>
    askStandings(disks, { ...options, report: (file) => admin.deletes.report(file, limits) }),
  )
}

/** For a machine that is about to stop. Rejects if the leader does not answer. */
export function reportOldFilesOnce(env: DiskEnv, options: FormerMemberOptions, signal: AbortSignal): Promise<void> {
  const disks = options.disks.map((directory) => new BackupDisk({ ...env, signal }, directory))
  return report(disks, options, { signal, timeoutMs: answerMs })
}

/** Resolves when `signal` aborts. Never rejects. */
export async function reportOldFiles(
  env: DiskEnv & Pick<Env, 'log'>,
  options: FormerMemberOptions,
  signal: AbortSignal,
): Promise<void> {
  const disks = options.disks.map((directory) => new BackupDisk({ ...env, signal }, directory))
  const task = taskOf(env, 'report old backups', { everyMs: repeatMs, coveredBy: ['DISK_FAILED'] })
  while (!signal.aborted) {
    let waitMs = repeatMs
    try {
      await report(disks, options, { signal })
      task.succeeded()
    } catch (error) {
      task.failed(error)
      env.log.debug('backups not reported', { reason: asStoreError(error, 'report the backups').message })
      waitMs = retryMs
    }
    await sleep(env.clock, waitMs, signal).catch(() => undefined)
  }
  task.close()
}

/**
 * Tells the leader of a backup, and claims the data that it needs. The claim begins before the snapshot, and replaces the
 * previous one only when the backup is stored.
 */

import { toHex } from '../../base/bytes.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { type BackupSchedule, checkBackupSchedule } from '../../model/objects/backup-schedule.ts'
import { backupClaimLimits } from '../../model/objects/claim-limits.ts'
import type { Env } from '../../ports/env.ts'
import type { BackupSummary } from '../api/admin-types.ts'
import type { BackupOptions } from '../api/space-types.ts'
import { within } from '../call/scope.ts'
import { checkWholeNumber } from '../call/validate.ts'
import { backupClaimOf } from '../entries.ts'
import type { MetaCaller } from '../meta/calls.ts'

const abandonMs = 1000

/** A backup without a claim is better than none, so a claim that fails, as on an older leader, gives `claim: null`. */
export async function withBackupClaim(
  env: Env,
  meta: MetaCaller,
  { keepMs = backupClaimLimits.keepMsDefault, schedule, isRecorded, signal }: BackupOptions & { signal: AbortSignal },
  backUp: (progressed: () => void) => Promise<BackupSummary>,
): Promise<BackupSummary> {
  if (isRecorded === false) return backUp(() => undefined)
  checkWholeNumber(keepMs, 'keepMs')
  if (keepMs > backupClaimLimits.keepMsMax) {
    throw new StoreError('INVALID_ARGUMENT', 'the time to keep the data of a backup is too long: use at most 366 days')
  }
  if (schedule !== undefined) checkBackupSchedule(schedule)
  const backup = {
    id: toHex(env.entropy.bytes(16)),
    machine: schedule?.machine ?? '',
    intervalMs: schedule?.intervalMs ?? 0,
  }
  const ignore = (error: unknown): undefined => {
    env.log.debug('backup not claimed', { reason: asStoreError(error, 'claim a backup').message })
    return undefined
  }
  const begin = () =>
    meta.call('claimBackup', { ...backup, step: 'begin' }, { signal }).catch((error: unknown) => {
      // The backup needs a leader too, and would wait for one a second time.
      if (['UNAVAILABLE', 'NO_QUORUM'].includes(asStoreError(error, 'claim a backup').code)) throw error
      return ignore(error)
    })
  const isBegun = keepMs > 0 && (await begin()) !== undefined
  let extendedMs = env.clock.monotonicMs()
  const progressed = (): void => {
    if (!isBegun || env.clock.monotonicMs() - extendedMs < backupClaimLimits.extendMs) return
    extendedMs = env.clock.monotonicMs()
    meta.call('claimBackup', { ...backup, step: 'extend' }, { signal }).catch(ignore)
  }
  const summary = await backUp(progressed).catch(async (error: unknown) => {
    if (!isBegun) throw error
    await within(env.clock, { timeoutMs: abandonMs }, 'abandon a backup', (limit) =>
      meta.call('claimBackup', { ...backup, step: 'abandon' }, { signal: limit }),
    ).catch(ignore)
    throw error
  })
  // The leader records the time of a backup that has no claim, too.
  const finish = { ...backup, step: 'finish', keepMs, index: summary.index }
  const finished = await meta.call('claimBackup', finish, { signal }).catch(ignore)
  return { ...summary, claim: backupClaimOf(finished?.claim) }
}

export async function renewBackup(
  meta: MetaCaller,
  { index, machine, intervalMs }: BackupSchedule & { readonly index: number },
  signal: AbortSignal,
): Promise<BackupSummary['claim']> {
  checkWholeNumber(index, 'the index')
  checkBackupSchedule({ machine, intervalMs })
  const request = { id: '0'.repeat(32), step: 'renew', index, machine, intervalMs }
  return backupClaimOf((await meta.call('claimBackup', request, { signal })).claim)
}

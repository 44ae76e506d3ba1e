/** The calls by which downloads and backups claim data. */

import { isMachineName } from '../../../model/disks/machine.ts'
import { StoreError } from '../../../model/errors.ts'
import { checkBackupSchedule } from '../../../model/objects/backup-schedule.ts'
import { backupClaimLimits, downloadClaimLimits } from '../../../model/objects/claim-limits.ts'
import { hexId, safeCounter } from '../../../wire/checks.ts'
import type { HandlerDeps, MetaCalls } from '../../rpc/deps.ts'
import { requireLeader } from '../../rpc/propose.ts'
import { boundedCount } from '../../rpc/requests.ts'

function manifestsOf(given: readonly string[], field: string): string[] {
  boundedCount(given, field, 0, downloadClaimLimits.batchMax)
  return given.map((manifest) => hexId(manifest, field))
}

export function createClaimCalls(
  deps: HandlerDeps,
): Pick<MetaCalls, 'claimDownloads' | 'claimBackup' | 'reportJournal'> {
  return {
    claimDownloads: async (request, _ticket, caller) => {
      const reader = hexId(request.reader, 'reader')
      const keep = manifestsOf(request.keep, 'keep')
      const release = manifestsOf(request.release, 'release')
      requireLeader(deps)
      const { downloads } = (await caller.wait(deps.control.loadedLeader())).claims
      for (const manifest of release) downloads.release(reader, manifest)
      downloads.keep(reader, keep, caller.principal.kind === 'user' ? caller.principal.name : undefined)
      return {}
    },
    reportJournal: async (request, _ticket, caller) => {
      const { machine, digest } = request
      if (!isMachineName(machine)) throw new StoreError('INVALID_ARGUMENT', 'field machine is not a machine name')
      const index = safeCounter(request.index, 'index', Number.MAX_SAFE_INTEGER)
      const timeMs = safeCounter(request.timeMs, 'time_ms', Number.MAX_SAFE_INTEGER)
      requireLeader(deps)
      const { journals } = (await caller.wait(deps.control.loadedLeader())).claims
      journals.report(machine, { index, timeMs, digest })
      return {}
    },
    claimBackup: async (request, _ticket, caller) => {
      const id = hexId(request.id, 'id')
      const keepMs = safeCounter(request.keepMs, 'keep_ms', backupClaimLimits.keepMsMax)
      const index = safeCounter(request.index, 'index', Number.MAX_SAFE_INTEGER)
      const { step, machine, intervalMs } = request
      const schedule = machine === '' ? undefined : { machine, intervalMs }
      if (schedule !== undefined) checkBackupSchedule(schedule)
      if (!['begin', 'extend', 'finish', 'abandon', 'renew', 'hold', 'narrow', 'release'].includes(step)) {
        throw new StoreError(
          'INVALID_ARGUMENT',
          'field step is unknown: use begin, extend, finish, abandon, renew, hold, narrow or release',
        )
      }
      requireLeader(deps)
      const { backups, backupAges } = (await caller.wait(deps.control.loadedLeader())).claims
      if (step === 'hold' || step === 'narrow') return backups.hold(id, step === 'narrow').then(() => ({}))
      if (step === 'release') return backups.release(id).then(() => ({}))
      if (step === 'begin') return backups.begin(id, machine).then(() => ({}))
      if (step === 'abandon') return backups.abandon(id).then(() => ({}))
      if (step === 'extend') return backups.extend(id).then(() => ({}))
      if (step === 'renew') {
        const renewed = schedule && (await backups.renew(index, schedule))
        return renewed ? { claim: renewed } : {}
      }
      const claim = await backups.finish(id, index, keepMs, schedule)
      // A machine takes another backup unless the recorded one has a claim.
      if (claim !== undefined || schedule === undefined || keepMs === 0) await backupAges.record(index, schedule)
      return claim ? { claim } : {}
    },
  }
}

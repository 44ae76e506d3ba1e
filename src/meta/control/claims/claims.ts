/** Connects the claims of downloads and backups to the garbage collector of a term. */

import { keys } from '../../../core/meta/schema/keys.ts'
import { appliedRecord } from '../../../core/meta/schema/records.ts'
import { downloadClaimLimits } from '../../../model/objects/claim-limits.ts'
import type { Garbage } from '../gc/garbage.ts'
import type { Leases } from '../gc/leases.ts'
import { RescueTurns } from '../rescue/turns.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { BackupAges } from './backup-ages.ts'
import { BackupClaims } from './backups.ts'
import { DownloadClaims } from './downloads.ts'
import { JournalProgress } from './journals.ts'

export interface Claims {
  readonly downloads: DownloadClaims
  readonly backups: BackupClaims
  readonly backupAges: BackupAges
  readonly journals: JournalProgress
  readonly rescue: RescueTurns
}

export function addClaims(context: LeaderContext, garbage: Garbage, leases: Leases): Claims {
  const hasData = (context.points.records.get(keys.applied(), appliedRecord)?.chunks ?? 0) > 0
  if (hasData) garbage.manifests.opensMs = context.nowMs() + downloadClaimLimits.learnMs
  const downloads = new DownloadClaims(context, (trashedMs) => garbage.released(trashedMs))
  const backupAges = new BackupAges(context)
  const journals = new JournalProgress(context, (fromMs) => garbage.released(fromMs))
  const backups = new BackupClaims(context, { leases, backupAges, journals }, () => garbage.released())
  garbage.addClaim('download', {
    covers: ({ manifest }) => downloads.covers(manifest),
    giveUp: ({ manifest }) => context.log.warn('data of a download given up', { manifest }),
  })
  garbage.addClaim('backup', {
    covers: ({ manifest, sinceMs }) => backups.covers(manifest, sinceMs),
    giveUp: ({ manifest, sinceMs }) => backups.giveUp(manifest, sinceMs),
    isGivenUp: () => backups.isGivenUp,
  })
  return { downloads, backups, backupAges, journals, rescue: new RescueTurns(context) }
}

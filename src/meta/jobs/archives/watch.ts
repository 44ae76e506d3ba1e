/** The leader's view of the archives. It reads their jobs when it is asked, and sets no timer. */

import { archiveStatusOf } from '../../../core/archive/status.ts'
import { readJob, readJobState, readJobTable } from '../../../core/meta/jobs/read.ts'
import type { ArchiveStatus } from '../../../model/archive/status.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { LeaderContext } from '../../control/runtime/leader-context.ts'
import { isMasterKeyExported } from '../../keys/exported.ts'
import { keyRingOf } from '../../keys/ring.ts'
import { metricsShowNames } from '../../security/metric-names.ts'
import { numberedName } from '../report.ts'
import type { LeaseRenewals } from '../renewals.ts'
import { decryptSecret, unreadableSecret } from '../secrets.ts'
import { archiveFindings, archiveSamples } from './report.ts'

export class ArchiveWatch {
  readonly #context: LeaderContext
  readonly #renewals: LeaseRenewals

  constructor(context: LeaderContext, renewals: LeaseRenewals) {
    this.#renewals = renewals
    this.#context = context
  }

  list(): ArchiveStatus[] {
    return this.#numbered().map(({ archive }) => archive)
  }

  findings(archives: readonly ArchiveStatus[]): HealthFinding[] {
    const { env, points, archiveChanges } = this.#context
    return [
      ...archiveFindings(archives, isMasterKeyExported(points)),
      ...(archiveChanges?.findings(env.clock.wallMs()) ?? []),
    ]
  }

  samples(): Sample[] {
    const { env, points } = this.#context
    const numbered = this.#numbered()
    const samples = numbered.flatMap(({ number, archive }) => {
      const name = metricsShowNames(env.security) ? archive.name : numberedName(number)
      return archiveSamples({ ...archive, name }, isMasterKeyExported(points))
    })
    return [
      { name: 'holdfast_archives', value: numbered.filter(({ archive }) => !archive.readOnly).length },
      ...samples,
    ]
  }

  #numbered(): { number: number; archive: ArchiveStatus }[] {
    const { env, points } = this.#context
    return readJobTable(points.records).jobs.flatMap(({ of, number }) => {
      const stored = of === 'archive' ? readJob(points.records, number) : undefined
      if (stored === undefined) return []
      const { settings, progress } = stored
      const nowMs = env.clock.wallMs()
      const holder = this.#renewals.holderOf(stored)
      const job = { ...settings, ...progress, holder, state: readJobState(points.records, number) }
      const obstacle = decryptSecret(keyRingOf(env.security, points), settings) === undefined ? unreadableSecret : ''
      return [{ number, archive: archiveStatusOf(job, nowMs, obstacle) }]
    })
  }
}

/** The leader's view of the archives. It reads their jobs when it is asked, and sets no timer. */

import { archiveStatusOf } from '../../../core/archive/status.ts'
import { readJob, readJobState, readJobTable } from '../../../core/meta/jobs/read.ts'
import { readAuthority } from '../../../core/meta/machines/read.ts'
import type { GetSpec } from '../../../model/archive/get.ts'
import { parsedObject } from '../../../model/archive/spec.ts'
import type { ArchiveStatus } from '../../../model/archive/status.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import { archiveVersion } from '../../../model/replication/jobs.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { LeaderContext } from '../../control/runtime/leader-context.ts'
import { isMasterKeyExported } from '../../keys/exported.ts'
import { keyRingOf } from '../../keys/ring.ts'
import { metricsShowNames } from '../../security/metric-names.ts'
import { numberedName } from '../report.ts'
import type { LeaseRenewals } from '../renewals.ts'
import { decryptSecret, unreadableSecret } from '../secrets.ts'
import { archiveFindings, archiveSamples, noCopyOutside } from './report.ts'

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

  findings(archives: readonly ArchiveStatus[], isReplicated: boolean): HealthFinding[] {
    const { env, points, archiveChanges, version } = this.#context
    // Only `holdfast server` has an authority with an admin key, and starts an archiver by itself.
    const lacksCopy =
      archives.length === 0 && !isReplicated && version >= archiveVersion && readAuthority(points.records)?.adminKeyId
    return [
      ...(lacksCopy ? [noCopyOutside] : []),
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

  #isRead(name: string): boolean {
    const { records } = this.#context.points
    return readJobTable(records).jobs.some(({ of, number }) => {
      const get = of === 'archive-get' ? readJob(records, number)?.settings : undefined
      return get?.paused === false && (parsedObject(get.spec) as Partial<GetSpec> | undefined)?.archive === name
    })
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
      const use = { unheldMs: this.#renewals.quietMs(stored), isRead: this.#isRead(settings.name) }
      return [{ number, archive: archiveStatusOf(job, nowMs, obstacle, use) }]
    })
  }
}

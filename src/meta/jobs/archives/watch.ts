/** The leader's view of the archives. It reads their jobs when it is asked, and sets no timer. */

import { archiveStatusOf } from '../../../core/archive/status.ts'
import { holderOf, readJob, readJobState, readJobTable } from '../../../core/meta/jobs/read.ts'
import type { ArchiveStatus } from '../../../model/archive/status.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { LeaderContext } from '../../control/runtime/leader-context.ts'
import { isMasterKeyExported } from '../../keys/exported.ts'
import { keyRingOf } from '../../keys/ring.ts'
import { metricsShowNames } from '../../security/metric-names.ts'
import { numberedName, warningOf } from '../report.ts'
import { decryptSecret, unreadableSecret } from '../secrets.ts'
import { archiveFindings, archiveSamples } from './report.ts'

const removedShownMs = 3_600_000
const removedMax = 16

export class ArchiveWatch {
  readonly #context: LeaderContext
  /** Of the archives that this cluster writes. */
  #targets: readonly string[] = []
  #removed: { readonly target: string; readonly atMs: number }[] = []

  constructor(context: LeaderContext) {
    this.#context = context
  }

  /** A removal ends all other findings of an archive, so it has its own. */
  changed(): void {
    const targets = this.list().flatMap(({ readOnly, target }) => (readOnly ? [] : [target]))
    const known = [...this.#removed, ...this.#targets.map((target) => ({ target, atMs: this.#context.nowMs() }))]
    this.#removed = known.filter(({ target }) => !targets.includes(target)).slice(-removedMax)
    this.#targets = targets
  }

  list(): ArchiveStatus[] {
    return this.#numbered().map(({ archive }) => archive)
  }

  findings(archives: readonly ArchiveStatus[]): HealthFinding[] {
    const recent = this.#removed.filter(({ atMs }) => this.#context.nowMs() - atMs < removedShownMs)
    const subjects = recent.map(({ target }) => target)
    const lines = subjects.map((target) => `the archive at ${target} was removed and gets no more points`)
    return [
      ...archiveFindings(archives, isMasterKeyExported(this.#context.points)),
      ...warningOf('ARCHIVE_REMOVED', lines).map((one): HealthFinding => ({ ...one, severity: 'notice', subjects })),
    ]
  }

  samples(): Sample[] {
    const { env, points } = this.#context
    const samples = this.#numbered().flatMap(({ number, archive }) => {
      const name = metricsShowNames(env.security) ? archive.name : numberedName(number)
      return archiveSamples({ ...archive, name }, isMasterKeyExported(points))
    })
    return [{ name: 'holdfast_archives', value: this.#targets.length }, ...samples]
  }

  #numbered(): { number: number; archive: ArchiveStatus }[] {
    const { env, points, appliedIncarnation } = this.#context
    return readJobTable(points.records).jobs.flatMap(({ of, number }) => {
      const stored = of === 'archive' ? readJob(points.records, number) : undefined
      if (stored === undefined) return []
      const { settings, progress, lease } = stored
      const nowMs = env.clock.wallMs()
      const holder = holderOf(lease, appliedIncarnation, nowMs)
      const job = { ...settings, ...progress, holder, state: readJobState(points.records, number) }
      const obstacle = decryptSecret(keyRingOf(env.security, points), settings) === undefined ? unreadableSecret : ''
      return [{ number, archive: archiveStatusOf(job, nowMs, obstacle) }]
    })
  }
}

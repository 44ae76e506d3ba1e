/** The leader's view of the archives. It reads their jobs when it is asked, and sets no timer. */

import { archiveStatusOf } from '../../../core/archive/status.ts'
import { holderOf, readJob, readJobState, readJobTable } from '../../../core/meta/jobs/read.ts'
import type { ArchiveSettings } from '../../../model/archive/spec.ts'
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

const changeShownMs = 3_600_000
const changesMax = 16
const dayMs = 86_400_000

function weakeningsOf(before: ArchiveSettings, after: ArchiveSettings): string[] {
  const keptMs = ({ keep }: ArchiveSettings): number => Math.max(...keep.map((rule) => rule?.forMs))
  return [
    after.lockMs < before.lockMs && 'a shorter lock',
    keptMs(after) < keptMs(before) && 'a shorter history',
    // The automatic interval varies up to a day.
    after.everyMs > Math.max(before.everyMs, dayMs) && 'a longer interval',
    after.excluded.some((bucket) => !before.excluded.includes(bucket)) && 'fewer buckets',
  ].flatMap((text) => text || [])
}

export class ArchiveWatch {
  readonly #context: LeaderContext
  /** The archives that this cluster writes. */
  #own: readonly ArchiveStatus[] = []
  /** The archives as they were before recent changes. */
  #earlier: { readonly archive: ArchiveStatus; readonly atMs: number }[] = []

  constructor(context: LeaderContext) {
    this.#context = context
  }

  /** A removal or a weaker setting causes no failure, so it has a finding of its own. */
  changed(): void {
    const known = [...this.#earlier, ...this.#own.map((archive) => ({ archive, atMs: this.#context.nowMs() }))]
    this.#own = this.list().filter(({ readOnly }) => !readOnly)
    this.#earlier = known.filter(({ archive }) => this.#lossSince(archive) !== undefined).slice(-changesMax)
  }

  list(): ArchiveStatus[] {
    return this.#numbered().map(({ archive }) => archive)
  }

  findings(archives: readonly ArchiveStatus[]): HealthFinding[] {
    const recent = this.#earlier.filter(({ atMs }) => this.#context.nowMs() - atMs < changeShownMs)
    const losses = recent.flatMap(({ archive }) => this.#lossSince(archive) ?? [])
    const notices = [...new Set(losses.map(({ code }) => code))].flatMap((code) => {
      const subjects = [...new Set(losses.flatMap((loss) => (loss.code === code ? loss.summary : [])))]
      return warningOf(code, subjects).map((one): HealthFinding => ({ ...one, severity: 'notice', subjects }))
    })
    return [...archiveFindings(archives, isMasterKeyExported(this.#context.points)), ...notices]
  }

  #lossSince({ target, settings }: ArchiveStatus): Pick<HealthFinding, 'code' | 'summary'> | undefined {
    const now = this.#own.find((archive) => archive.target === target)
    if (now === undefined)
      return { code: 'ARCHIVE_REMOVED', summary: `the archive at ${target} was removed and gets no more points` }
    const weaker = weakeningsOf(settings, now.settings).join(' and ')
    return weaker === ''
      ? undefined
      : { code: 'ARCHIVE_WEAKENED', summary: `the archive at ${target} now has ${weaker}` }
  }

  samples(): Sample[] {
    const { env, points } = this.#context
    const samples = this.#numbered().flatMap(({ number, archive }) => {
      const name = metricsShowNames(env.security) ? archive.name : numberedName(number)
      return archiveSamples({ ...archive, name }, isMasterKeyExported(points))
    })
    return [{ name: 'holdfast_archives', value: this.#own.length }, ...samples]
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

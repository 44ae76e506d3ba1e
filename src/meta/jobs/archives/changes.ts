/**
 * Remembers the archives that were removed or weakened. Such a change causes no failure, so it has a finding of its own.
 * Every member follows the changes as it applies them, so that an election does not end the finding.
 */

import { readJob, readJobTable } from '../../../core/meta/jobs/read.ts'
import { isDirectory } from '../../../model/archive/place.ts'
import { type Protection, protectionOf, weakeningsOf } from '../../../model/archive/protection.ts'
import { archiveDefaults, archiveSpecOf } from '../../../model/archive/spec.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { Job } from '../../../model/replication/jobs.ts'
import type { AppliedReply } from '../../common/types.ts'
import type { MetaMachine } from '../../state/machine.ts'
import { warningOf } from '../report.ts'

const changeShownMs = 3_600_000
const changesMax = 16

interface OwnArchive {
  readonly target: string
  /** Disks in rotation share a target. */
  readonly id?: string | undefined
  readonly settings: Protection
}

/** Empty for a read-only archive. One with unreadable settings has the finding `ARCHIVE_FAILING`. */
function ownArchiveOf(job: Pick<Job, 'name' | 'spec' | 'target'>): OwnArchive[] {
  try {
    const spec = archiveSpecOf(job)
    const id = isDirectory(spec.place) ? spec.place.id : undefined
    return spec.readOnly ? [] : [{ target: job.target, id, settings: protectionOf(spec) }]
  } catch {
    return [{ target: job.target, settings: protectionOf(archiveDefaults) }]
  }
}

export class ArchiveChanges {
  readonly #machine: Pick<MetaMachine, 'points' | 'applied'>
  /** The archives that this cluster writes. */
  #own: readonly OwnArchive[] = []
  /** The archives as they were before recent changes. `atMs` is the time of the entry, so a member that lags agrees. */
  #earlier: { readonly archive: OwnArchive; readonly atMs: number }[] = []

  constructor(machine: Pick<MetaMachine, 'points' | 'applied'>) {
    this.#machine = machine
  }

  onApplied(results: readonly AppliedReply[]): void {
    if (results.some(({ effects }) => effects.some(({ kind }) => kind === 'jobs'))) this.read()
  }

  /** Also call it when the state was opened or replaced. */
  read(): void {
    try {
      this.#compare()
    } catch {
      // A damaged record must not stop a start or an apply from here. The status reads it too, and reports it.
    }
  }

  #compare(): void {
    const { records } = this.#machine.points
    const atMs = this.#machine.applied().timeMs
    const known = [...this.#earlier, ...this.#own.map((archive) => ({ archive, atMs }))]
    this.#own = readJobTable(records).jobs.flatMap(({ of, number }) => {
      const stored = of === 'archive' ? readJob(records, number) : undefined
      return stored === undefined ? [] : ownArchiveOf(stored.settings)
    })
    this.#earlier = known.filter(({ archive }) => this.#lossSince(archive) !== undefined).slice(-changesMax)
  }

  findings(wallMs: number): HealthFinding[] {
    const recent = this.#earlier.filter(({ atMs }) => Math.abs(wallMs - atMs) < changeShownMs)
    const losses = recent.flatMap(({ archive }) => this.#lossSince(archive) ?? [])
    return [...new Set(losses.map(({ code }) => code))].flatMap((code) => {
      const subjects = [...new Set(losses.flatMap((loss) => (loss.code === code ? loss.summary : [])))]
      return warningOf(code, subjects).map((one): HealthFinding => ({ ...one, severity: 'notice', subjects }))
    })
  }

  #lossSince({ target, id, settings }: OwnArchive): Pick<HealthFinding, 'code' | 'summary'> | undefined {
    const now = this.#own.find((archive) => (id && archive.id ? archive.id === id : archive.target === target))
    if (now === undefined)
      return { code: 'ARCHIVE_REMOVED', summary: `the archive at ${target} was removed and gets no more points` }
    const weaker = weakeningsOf(settings, now.settings).join(' and ')
    return weaker === ''
      ? undefined
      : { code: 'ARCHIVE_WEAKENED', summary: `the archive at ${target} now has ${weaker}` }
  }
}

/** When the archive's tasks are due, and when the leader reports them. */

import { expect } from 'chai'
import { parseSettings } from '../../../src/cli/archive/settings.ts'
import { dueInMs } from '../../../src/core/archive/schedule.ts'
import { archiveStatusOf } from '../../../src/core/archive/status.ts'
import { archiveFindings, archiveSamples } from '../../../src/meta/jobs/archives/report.ts'
import { timingOf } from '../../../src/model/alerts/code-policy.ts'
import { archiveDefaults, type ArchiveSpec, archiveTasks } from '../../../src/model/archive/spec.ts'
import type { ArchivePoint, ArchiveState, Rehearsal } from '../../../src/model/archive/state.ts'
import { jobNamed } from '../../replication/jobs/fake-jobs.ts'

const hour = 3_600_000
const day = 24 * hour
const then = 1000 * day
const spec: ArchiveSpec = {
  ...archiveDefaults,
  place: { origin: '', bucket: '', prefix: '' },
  readOnly: false,
  requests: {},
}
const point = { state: 'complete', timeMs: then, tookMs: 0, bytes: 2 ** 41 } as ArchivePoint
const proven = { outcome: 'passed', timeMs: then, fullRestoreMs: hour, pointBytes: 2 ** 40 } as Rehearsal
const run = { request: 0, startedMs: then, endedMs: then }
const runs = Object.fromEntries(archiveTasks.map((task) => [task, run]))
const steady: ArchiveState = {
  runs,
  newest: point,
  newestComplete: point,
  firstPointMs: then,
  proven,
  rehearsal: proven,
}

function statusAt(nowMs: number, state: ArchiveState) {
  const job = jobNamed('main', {
    spec: JSON.stringify(spec),
    state: JSON.stringify(state),
    createdMs: then,
    holder: 'a',
  })
  return archiveStatusOf(job, nowMs, '')
}

/** Each code must also reach the alert targets and Prometheus. */
function codesAt(nowMs: number, state: ArchiveState, isKeyExported = true): string[] {
  const status = statusAt(nowMs, state)
  const codes = archiveFindings([status], isKeyExported)
    .filter(timingOf)
    .map(({ code }) => code)
  expect(archiveSamples(status, isKeyExported).flatMap(({ labels }) => labels?.['code'] ?? [])).to.eql(codes)
  return codes
}

describe('the schedule of an archive', () => {
  const waits = (state: ArchiveState, nowMs = then): number[] =>
    (['point', 'prune', 'rehearsal'] as const).map((task) => dueInMs(task, spec, state, nowMs))

  it('has hourly points, daily pruning, and weekly rehearsals from soon after the first point', () => {
    expect(waits({})).to.eql([0, Infinity, Infinity])
    expect(waits({ ...steady, runs: { point: run } })).to.eql([hour, day, 300_000])
    expect(waits(steady)).to.eql([hour, day, 7 * day])
    const intervals = [1, hour, day].map((earlierScanMs) => waits({ ...steady, scanMs: day, earlierScanMs })[0])
    expect(intervals).to.eql([hour, 10 * hour, day])
    expect(parseSettings({ keep: '2d,daily:30d', every: 'auto', lock: 'none', rate: 'none', exclude: '' })).to.eql(
      archiveDefaults,
    )
  })

  it('keeps trying a failed point, and prunes sooner meanwhile', () => {
    const failure = { code: 'NO_SPACE', message: '', count: 5000 } as const
    expect(waits({ ...steady, runs: { ...runs, point: { ...run, failure } } })).to.eql([hour / 4, hour, 7 * day])
  })

  it('neither waits nor stays silent after the time was set back by a year', () => {
    expect(waits(steady, then - 365 * day)).to.eql([0, 0, 0])
    expect(codesAt(then - 365 * day, steady)).to.eql(['ARCHIVE_LATE', 'REHEARSAL_OVERDUE'])
  })

  it('archive rule 9: is late after two intervals, unless the first point still advances', () => {
    expect([codesAt(then + 2 * hour, steady), codesAt(then + 2 * hour + 1, steady)]).to.eql([[], ['ARCHIVE_LATE']])
    const first = (secondsLeft: number | null): ArchiveState => ({
      running: { point: { work: '', subject: '', unit: 'bytes', done: 1, total: 2, secondsLeft } },
    })
    expect([codesAt(then + day, first(60)), codesAt(then + day, first(null))]).to.eql([[], ['ARCHIVE_LATE']])
  })

  it('archive rules 3 and 10: reports a partial point, a skipped or overdue rehearsal, and a key that is not exported', () => {
    expect(codesAt(then, { ...steady, newest: { ...point, state: 'partial' } })).to.eql(['ARCHIVE_PARTIAL'])
    expect(codesAt(then, { ...steady, rehearsal: { ...proven, outcome: 'skipped' } })).to.eql(['REHEARSAL_SKIPPED'])
    expect(codesAt(then, { ...steady, proven: { ...proven, timeMs: then - 10 * day } })).to.eql(['REHEARSAL_OVERDUE'])
    expect(codesAt(then, steady, false)).to.eql(['ARCHIVE_KEY_NOT_EXPORTED'])
  })

  it('archive rule 11: scales the estimate of a full restore to the newest point', () => {
    expect(statusAt(then, steady).fullRestoreMs).to.equal(2 * hour)
  })
})

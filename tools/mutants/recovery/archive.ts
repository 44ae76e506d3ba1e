/** Mutants of the archive rules (docs/RULES.md). */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const tests = (name: string): Finder => ({ by: 'test', file: `test/archive/${name}.test.js` })
const pruning = tests('prune/prune')
const expiry = tests('prune/retention')
const prune = 'archive/prune/prune.js'
const takeover = tests('takeover/takeover')
const owners = tests('takeover/owner')
const restores = tests('prune/restores')
const owner = 'replication/archive/owner.js'
const holds = 'replication/takeover/holds.js'
const retention = 'core/archive/retention.js'
const directory = 'replication/archive/directory/files.js'
const directoryFiles = tests('directory/files')
const directoryJob = tests('directory/job')

const inDirectory: readonly Mutant[] = [
  mutant(
    'archive rule 20: only the filesystems are compared',
    'drivers/drives/block-devices.js',
    { by: 'test', file: 'test/drivers/drives/media.test.js' },
    ['...failureDomainsOf(backing)', ''],
  ),
  mutant('archive rule 21: only the newest point is read', 'archive/store/verify-next.js', tests('directory/scrub'), [
    "state !== 'draft')",
    "state !== 'draft').slice(-1)",
  ]),
  mutant('archive rule 14: a put does not look for the marker', directory, directoryFiles, [
    'await requireMarker(directory, this.#place);\n            await putFile(',
    'await putFile(',
  ]),
  mutant('archive rule 14: any marker will do', 'replication/archive/directory/marker.js', directoryFiles, [
    'idIn(start) === id',
    'true',
  ]),
  mutant(
    'archive rule 14: an empty mount point passes the test',
    'replication/archive/directory/probe.js',
    directoryFiles,
    ['await checkLocation(directory, probe)', 'undefined'],
  ),
  mutant('archive rule 14: an abandoned test runs', 'replication/archive/directory/test-runner.js', directoryJob, [
    'await isAbandoned(run)',
    'false',
  ]),
  mutant('archive rule 15: a listing needs no marker', directory, directoryFiles, [
    'await requireMarker(directory, this.#place);\n            return found;',
    'return found;',
  ]),
  mutant('archive rule 15: a file is missing without the marker', directory, directoryFiles, [
    'await requireMarker(directory, this.#place);\n                if (found',
    'if (found',
  ]),
  mutant('archive rule 15: a restored cluster reads any disk', 'archive/restore/source-job.js', directoryJob, [
    'id: markerId, knownFile: pointName(point.id)',
    "knownFile: 'holdfast-archive'",
  ]),
  mutant('archive rule 16: a put needs no lease', directory, tests('directory/contract'), ['await confirm?.()', '']),
  mutant('archive rule 16: a temporary file is removed at once', directory, directoryFiles, ['> temporaryMs', '>= 0']),
  mutant('archive rule 17: an archiver keeps the job without the disk', 'replication/jobs/worker.js', directoryJob, [
    'await this.#declines()',
    'false',
  ]),
  mutant('archive rule 18: a hung call has no timeout', 'drivers/archive/directory/child.js', tests('directory/hung'), [
    'processClock, limitMs,',
    'processClock, 1e9,',
  ]),
  mutant('archive rule 18: a rehearsal reads the page cache', directory, directoryFiles, [
    'range, this.#isUncached',
    'range, false',
  ]),
  mutant('archive rule 19: a disk may stay away forever', 'core/archive/status.js', directoryJob, [
    'Math.max(awayMs, everyMs',
    'Math.max(awayMs * 1e6, everyMs',
  ]),
  mutant('archive rule 19: a disk that returns gets no point', 'core/archive/schedule.js', directoryJob, [
    "state.hasReturned && task === 'point'",
    'false',
  ]),
]

export const archive: readonly Mutant[] = [
  ...inDirectory,
  mutant('archive rule 2: a file opens under any name', 'core/archive/names.js', tests('store/points'), [
    '`holdfast archive file ${name}`',
    '`holdfast archive file`',
  ]),
  mutant('archive rule 5: a marked file goes at once', prune, pruning, ['ageMs >= graceMs', 'true']),
  mutant(
    'archive rule 5: an unreadable point needs no files',
    prune,
    pruning,
    ["problemOf(list, discards === 'first')", 'undefined'],
    ['!known.has(id)', 'false'],
  ),
  mutant('archive rule 5: pruning needs no lease', prune, tests('prune/histories'), [
    'await this.#options.confirmLease()',
    '',
  ]),
  mutant('archive rule 5: foreign files are pruned', 'archive/prune/survey.js', pruning, [
    '!isDataFile(file.name)',
    'false',
  ]),
  mutant('archive rule 5: a late point is signed again', 'archive/run/make-point.js', tests('prune/late-point'), [
    'await writer.point(point, this.#options.confirmLease)',
    'await this.#options.confirmLease(); await writer.point(point)',
  ]),
  mutant('archive rule 6: a point that stays loses its files', prune, pruning, ['this.#keep(left)', 'undefined']),
  mutant('archive rule 6: one clock expires points', retention, expiry, [
    'Math.min(to.confirmedMs',
    'Math.max(to.confirmedMs',
  ]),
  mutant('archive rule 6: thinning keeps the last point', retention, expiry, ['periods[at - 1]', 'periods[at + 1]']),
  mutant('archive rule 6: the newest complete point expires', retention, expiry, [
    '[points, restorable, complete]',
    '[points, restorable]',
  ]),
  mutant('archive rule 7: inherited files keep their old lock', 'archive/run/locks.js', tests('run/make-point'), [
    'this.#archive.files.lock(name, dateMs)',
    'Promise.resolve()',
  ]),
  mutant(
    'archive rule 10: a point that lacks a pack is whole',
    'archive/store/damaged-points.js',
    tests('run/damaged-points'),
    ['return !isIntact', 'return false'],
  ),
  mutant('archive rule 5: an unfinished point takes older files along', prune, restores, [
    'storedMs > finishedMs',
    'true',
  ]),
  mutant('archive rule 6: a restore loses its point', 'archive/restore/restore-notes.js', restores, [
    'ageMs < validMs',
    'false',
  ]),
  mutant('archive rule 12: a running task ignores a takeover', 'archive/job/runner.js', takeover, [
    'confirmOwner().then(() => run.save({}))',
    'run.save({})',
  ]),
  mutant('archive rule 12: a running pruning ignores a takeover', 'archive/job/runner.js', takeover, [
    'confirmOwner().then(confirmJob)',
    'confirmJob()',
  ]),
  mutant('archive rule 12: the restored data is sent again', 'archive/job/runner.js', takeover, [
    'id === basePoint',
    'false',
  ]),
  mutant('archive rule 12: release 0.5.0 keeps the archive', owner, owners, ['id !== clusterId &&', 'false &&']),
  mutant('archive rule 12: a locked owner file wins', owner, owners, ['(last ?? oldest)', '(oldest ?? last)']),
  mutant('archive rule 12: a task outlasts another owner', owner, owners, ['now.takeover !== found.takeover', 'false']),
  mutant('archive rule 12: the original shares the id', owner, owners, ['incarnation <= writer.incarnation', 'true']),
  mutant('archive rule 13: a later confirmation expires objects', holds, takeover, [
    '!(await isTimeConfirmed(takeover))',
    'false',
  ]),
  mutant('archive rule 13: later changes are given up', holds, takeover, ['evidence !== undefined', 'false']),
  mutant('archive rule 13: unknown data is deleted', holds, takeover, ['unknownReplicas > 0', 'false']),
  mutant('archive rule 13: restored objects expire', holds, takeover, ['bucket !== undefined', 'false']),
  mutant('archive rule 13: a wrong clock is confirmed', holds, takeover, ['off === undefined', 'true']),
]

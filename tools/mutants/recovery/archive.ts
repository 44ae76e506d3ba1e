/** Mutants of the archive rules (docs/RULES.md). */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const tests = (name: string): Finder => ({ by: 'test', file: `test/archive/${name}.test.js` })
const pruning = tests('prune/prune')
const expiry = tests('prune/retention')
const prune = 'archive/prune/prune.js'
const retention = 'core/archive/retention.js'

export const archive: readonly Mutant[] = [
  mutant('archive rule 2: a file opens under any name', 'core/archive/names.js', tests('store/points'), [
    '`holdfast archive file ${name}`',
    '`holdfast archive file`',
  ]),
  mutant('archive rule 5: a marked file goes at once', prune, pruning, ['ageMs >= graceMs', 'true']),
  mutant(
    'archive rule 5: an unreadable point needs no files',
    prune,
    pruning,
    ['problemOf(list)', 'undefined'],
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
]

/** Mutants of the batch behind `holdfast apply` (see list.ts). */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const test: Finder = { by: 'test', file: 'test/sdk/apply/apply.test.js' }
const calls = 'meta/batch/calls.js'

export const batches: readonly Mutant[] = [
  mutant('batch: its calls skip the guard', calls, test, ['if (guard === undefined)', 'if (true)']),
  mutant('batch: it may lock out its caller', calls, test, ['lockOut(guardAfter, kept)', 'undefined']),
  mutant('batch: a dry run is applied', calls, test, ['if (dryRun)', 'if (false)']),
  mutant('batch: two plans mix', 'core/meta/batch/execute.js', test, ['revision + 1', 'revision']),
]

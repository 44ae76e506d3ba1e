/** Mutants of the client. */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const sharedTest: Finder = { by: 'test', file: 'test/sdk/write/shared-commits.test.js' }

export const clients: readonly Mutant[] = [
  mutant(
    'client: a prefetched chunk is used without confirmation',
    'sdk/objects.js',
    { by: 'cluster', faults: 'lonely-leader' },
    ['prefetch?.keepFor(opened?.manifest.first ?? []);', ''],
  ),
  mutant('client: what may have been committed is committed again', 'sdk/write/shared-commits.js', sharedTest, [
    "if (outcome !== 'definite' || isRetryable(code))",
    'if (isRetryable(code))',
  ]),
  mutant('client: two puts of one name share a commit', 'sdk/write/shared-commits.js', sharedTest, [
    '!keys.has(key)',
    'true',
  ]),
  mutant('client: what was given up is sent again with others', 'sdk/write/shared-commits.js', sharedTest, [
    'if (request !== undefined && isSame)',
    'if (request !== undefined)',
  ]),
  mutant('client: one refused put fails those that share its commit', 'sdk/write/shared-commits.js', sharedTest, [
    "if (outcome !== 'definite' || isRetryable(code))",
    'if (true)',
  ]),
]

/** Mutants of usage and request limits. */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const calls: Finder = { by: 'test', file: 'test/meta/usage/calls.test.js' }
const counters: Finder = { by: 'test', file: 'test/core/meta/usage/traffic.test.js' }
const handlers = 'meta/usage/calls.js'

export const usage: readonly Mutant[] = [
  mutant('usage: a user sees all users', handlers, calls, ['rights?.allows(readAccess) === true', 'true']),
  mutant('usage: any right shows the totals of a bucket', handlers, calls, [
    "rights.allows(onListing(name, ''))",
    'true',
  ]),
  mutant('usage: a client adds to the traffic of any bucket', handlers, calls, [
    'rights?.seesBucket(name) !== false',
    'true',
  ]),
  mutant('usage: a scoped key sees its user', handlers, calls, [' && principal.scope === undefined', '']),
  mutant('usage: open metrics show names', 'meta/usage/samples.js', calls, ['metricsShowNames(env.security)', 'true']),
  mutant('usage: a user names another as the writer', 'meta/usage/writer.js', calls, [
    'return principal.number',
    'return sent?.writer || principal.number',
  ]),
  mutant('usage: a repeated report counts again', 'core/meta/usage/traffic.js', counters, [
    'one.sequence >= sequence',
    'one.sequence > sequence',
  ]),
]

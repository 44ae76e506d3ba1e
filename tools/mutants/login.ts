/** Mutants of the rules for policies from AWS and MinIO, and of the console's single sign-on. */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const policies: Finder = { by: 'test', file: 'test/core/auth/foreign.test.js' }
const signOn: Finder = { by: 'test', file: 'test/console/single-sign-on.slow.test.js' }
const keys = 'core/auth/foreign/keys.js'

export const login: readonly Mutant[] = [
  mutant('foreign policy: an Allow with an unknown key grants', keys, policies, ['needed.some(isLacking)', 'false']),
  mutant('foreign policy: an Allow without its claim grants', keys, policies, ['needed.filter(isIdentityKey)', '[]']),
  mutant('foreign policy: a Deny with an unknown key lapses', keys, policies, ['constant(one, true)', 'one']),
  mutant('foreign policy: an empty exception grants', 'core/auth/policy.js', policies, [
    'isAllow && exceptsForeign',
    'false',
  ]),
  mutant('foreign policy: a resource hides a Deny on admin:', 'core/auth/deny/forbids.js', policies, [
    'onAnyResource.includes(action)',
    'false',
  ]),
  mutant('sign-on: a callback works in any browser', 'console/single-sign-on.js', signOn, [
    '${origin} ${ticket}',
    '${origin}',
  ]),
  mutant('sign-on: a session outlives its token', 'console/sessions.js', signOn, [
    'caller.key?.expiresMs',
    'undefined',
  ]),
]

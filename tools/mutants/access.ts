/** Mutants of the guard of the Meta service, and of the rules for a Deny and for names. */

import { limitedKeys } from './identity/keys.ts'
import { type Finder, type Mutant, mutant } from './mutant.ts'
import { webIdentity } from './identity/web-identity.ts'

const identity: Finder = { by: 'test', file: 'test/meta/access/authenticate.test.js' }
const isolation: Finder = { by: 'test', file: 'test/meta/access/isolation.test.js' }
const denies: Finder = { by: 'test', file: 'test/core/auth/deny.test.js' }
const routes: Finder = { by: 'test', file: 'test/real/permissions.test.js' }
const forbids = 'core/auth/deny/forbids.js'
const guard = 'meta/access/guard.js'
const scope = 'meta/access/caller-scope.js'
const rules = 'meta/access/call-rules.js'

export const access: readonly Mutant[] = [
  ...webIdentity,
  ...limitedKeys,
  mutant(
    'guard: a receipt reports a refused call as applied',
    guard,
    { by: 'test', file: 'test/cli/lost-replies/sessions.test.js' },
    [' && isStoredSuccess(stored)', ''],
  ),
  mutant(
    'gateway: a transfer outlives its revoked key',
    'gateway/access/key-watch.js',
    { by: 'test', file: 'test/gateway/access/key-watch.test.js' },
    ['this.#refusal = error;', ';'],
  ),
  mutant('guard: a node that is cut off keeps allowing calls', guard, identity, [
    '!this.#guard.freshness.isFresh() || ',
    '',
  ]),
  mutant('guard: a node refuses without a barrier', guard, identity, [
    'await caller.wait(confirmed)',
    'confirmed.catch(() => {})',
  ]),
  mutant('guard: a session keeps its rights after a revocation', 'meta/access/authenticate.js', identity, [
    'known?.identified.principal.epoch === machine.points.access().epoch',
    'known !== undefined',
  ]),
  mutant("guard: another user's lease is accepted", guard, isolation, ['owner === ownerOf(principal)', 'true']),
  mutant('guard: a lease that is not granted yet is accepted', guard, isolation, [
    'id >= (machine.points.cluster()?.nextChunk ?? 0)',
    'false',
  ]),
  mutant('guard: a hint names a hidden bucket', guard, isolation, ['rights.seesBucket(name)', 'true']),
  mutant('guard: users share commit ids and session ids', guard, isolation, [
    'this.#guard.scopes, ownerOf(principal)',
    "this.#guard.scopes, ''",
  ]),
  mutant('guard: a forged manifest handle is accepted', scope, isolation, ['handles.isGenuine(handle, one)', 'true']),
  mutant('guard: a copy needs no right on its source', 'meta/access/object-rules.js', isolation, [
    'needs.push(readNeed(copy.fromBucket, copy.fromKey, copy.fromVersionId))',
    'needs.push()',
  ]),
  mutant("guard: a list continues from another user's snapshot", rules, isolation, [
    'scope.ownsCursor(request, request.index)',
    'true',
  ]),
  mutant('deny: naming a version evades it', 'core/auth/deny/effects.js', denies, [
    'withoutVersion.get(action)',
    'undefined',
  ]),
  mutant('deny: a tag in another case evades it', forbids, denies, ['name.toLowerCase() === wanted', 'name === key']),
  mutant('deny: another spelling of a value evades it', forbids, denies, ['effect?.aliases', 'undefined']),
  mutant("deny: the console hides the browser's address", 'meta/access/authenticate.js', identity, [
    '[ofBrowser, own]',
    '[own]',
  ]),
  mutant('deny: a lifecycle rule evades it', 'core/auth/deny/setting-effects.js', denies, [
    'rule.enabled && !kept',
    'false && !kept',
  ]),
  mutant('deny: an unknown principal is accepted', 'core/auth/deny/ineffective.js', denies, ['!isUser(name)', 'false']),
  mutant('deny: the current version counts as an old one', guard, routes, ['found.replacedMs !== 0', 'true']),
  mutant('deny: a chunk id evades it', 'meta/security/raw-chunks.js', routes, ['return answer;', 'return true;']),
  mutant("names: a bucket's owner subscribes to any webhook", 'core/auth/decide.js', denies, [
    "request.action.startsWith('holdfast:')",
    'false',
  ]),
  mutant('names: open metrics show a rule', 'meta/security/metric-names.js', routes, [
    'security.hasMetricsToken === true',
    'true',
  ]),
]

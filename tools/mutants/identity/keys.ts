/** Mutants of identity rules 1 to 6 and 13: scopes, groups, stored and temporary keys, and MinIO's admin API. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const scope: Finder = { by: 'test', file: 'test/core/auth/scope.test.js' }
const keys: Finder = { by: 'test', file: 'test/meta/identity/keys.test.js' }
const sessions: Finder = { by: 'test', file: 'test/meta/identity/sessions.test.js' }
const cache: Finder = { by: 'test', file: 'test/gateway/access/signers.test.js' }
const adminApi: Finder = { by: 'test', file: 'test/gateway/minio-admin/routes.test.js' }
const decide = 'core/auth/decide.js'
const principal = 'meta/access/principal.js'
const identify = 'meta/identity/identify.js'
const signers = 'gateway/access/signers.js'

export const limitedKeys: readonly Mutant[] = [
  mutant('identity: the admin API checks no right', 'gateway/minio-admin/service.js', adminApi, [
    'await request.require(route.needs, route.attempt(request))',
    '',
  ]),
  mutant('identity: a scope is ignored', decide, scope, ['!scopeAllows(subject.scope, request)', 'false']),
  mutant('identity: a scope does not see the tags of an object', decide, scope, [
    'scope?.readsObject === true',
    'false',
  ]),
  mutant('identity: a scoped key lists all buckets of its user', decide, scope, [
    '!maySeeBucket([scope], name, context)',
    'false',
  ]),
  mutant('identity: an empty scope counts as none', 'core/auth/identity/parsed-policies.js', scope, [
    'document === undefined',
    '!document',
  ]),
  mutant('identity: a read-only scope takes leases', 'meta/access/rights.js', keys, [
    '!mayPutAnywhere([scope], context)',
    'false',
  ]),
  mutant('identity: a scoped key makes keys', principal, sessions, [
    'if (principal.scope !== undefined)',
    'if (false)',
  ]),
  mutant('identity: a temporary key makes keys', principal, sessions, ['!isConsoleLogin(principal)', 'false']),
  mutant('identity: a limited key manages access', principal, sessions, ["'holdfast:ManageAccess', ", '']),
  mutant('identity: a gateway gets a session for a scoped key', 'meta/identity/assume-role.js', sessions, [
    'isBarred(found.principal, need.action)',
    'false',
  ]),
  mutant('identity: sibling keys share leases', principal, sessions, [
    '/${principal.session?.owner ?? principal.keyId}',
    '',
  ]),
  mutant('identity: a token does not expire', identify, sessions, ['nowMs >= expiresMs', 'false']),
  mutant('identity: a token needs no secret', identify, sessions, [
    'crypto.equal(hash, crypto.sha256(utf8(found.secret)))',
    'true',
  ]),
  mutant('identity: a token revives with the id of its parent', identify, sessions, [
    'return isSame ?',
    'return true ?',
  ]),
  mutant('identity: a token passes to a new user', identify, sessions, [
    'parent.principal.number !== session.user.number',
    'false',
  ]),
  mutant('identity: a login outlives a change of its role', identify, sessions, ['revision === role.revision', 'true']),
  mutant('identity: a disabled user works', identify, keys, ['user.disabled === true', 'false']),
  mutant('identity: a group changes without a new epoch', 'core/meta/identity/groups.js', keys, [
    'name));\n    raiseEpoch(tx);',
    'name));',
  ]),
  mutant('identity: a key outlives its parent', 'meta/identity/new-key.js', keys, ['asked > latestMs', 'false']),
  mutant('identity: a key is cut loose from its ancestors', 'core/meta/access/access-keys.js', keys, [
    'parent: top.parent',
    'parent: undefined',
  ]),
  mutant('identity: an older gateway gets a scoped key', 'meta/rpc/data/gateway-calls.js', keys, [
    '!key.limits',
    'true',
  ]),
  mutant('identity: the gateway finds a key without its token', signers, cache, [
    'this.#known.cached(name)?.value',
    '((this.byId ??= {})[id] ??= (await this.#known.get(name)).value)',
  ]),
  mutant('identity: the gateway keeps a key in a new epoch', signers, cache, [
    "epoch === this.#epoch.withoutWaiting('')",
    'true',
  ]),
]

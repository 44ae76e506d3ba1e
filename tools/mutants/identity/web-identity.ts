/** Mutants of roles, web identity tokens and STS (identity rules 7 to 9). */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

const tokens: Finder = { by: 'test', file: 'test/gateway/sts/web-identity.test.js' }
const signed: Finder = { by: 'test', file: 'test/gateway/sts/signed.test.js' }
const fetches: Finder = { by: 'test', file: 'test/meta/roles/issuer-keys.test.js' }
const roles: Finder = { by: 'test', file: 'test/core/meta/roles/roles.test.js' }
const native: Finder = { by: 'test', file: 'test/real/web-identity.test.js' }
const claims = 'core/auth/web-identity/claims.js'
const verifier = 'meta/roles/verifier.js'
const user = 'meta/roles/login-user.js'
const keys = 'meta/roles/issuer-keys.js'

export const webIdentity: readonly Mutant[] = [
  mutant('sts: two issuers share their subjects', user, tokens, ['[issuer, subject]', '[subject]']),
  mutant('sts: an e-mail address selects the user', user, tokens, ['[issuer, subject]', '[issuer, claims.email]']),
  mutant('sts: a new user inherits a role', user, tokens, ['user.number !== role.userNumber', 'false']),
  mutant('sts: the signature is not checked', verifier, tokens, ['await role.keys.haveSigned(token)', 'true']),
  mutant('sts: a prefix of the issuer is enough', verifier, tokens, [
    "issuer === claims['iss']",
    'claims.iss.startsWith(issuer)',
  ]),
  mutant('sts: conditions are ignored', verifier, tokens, ['meetsConditions(role.settings, claims)', 'true']),
  mutant('sts: any audience is accepted', claims, tokens, ['audiences.includes(audience)', 'true']),
  mutant('sts: an expired token is accepted', claims, tokens, ['nowMs >= expiresMs', 'false']),
  mutant('sts: a future token is accepted', claims, tokens, ['nowMs + clockSkewMs < startsMs', 'false']),
  mutant('sts: an incomplete list of groups is accepted', claims, tokens, [
    'if (isLeftOut(claims, path))',
    'if (false)',
  ]),
  mutant('sts: an omitted claim counts as absent', 'core/auth/identity/omitted-claims.js', tokens, [
    'omitted === undefined',
    'true',
  ]),
  mutant('sts: a narrower role keeps its keys', 'core/auth/web-identity/widening.js', roles, [
    'all.includes(one)',
    'true',
  ]),
  mutant('sts: concurrent changes of a role keep its keys', 'core/meta/roles/execute.js', roles, [
    'before?.settings === command.widens',
    'before !== undefined',
  ]),
  mutant('sts: a role needs only an audience', 'model/roles/settings.js', roles, ['!selectsHolders(role)', 'false']),
  mutant('sts: each unknown key causes a fetch', keys, fetches, [' || isTooSoon', '']),
  mutant('sts: a document of any size is read', keys, fetches, ['bytesMax: documentBytesMax', 'bytesMax: Infinity']),
  mutant('sts: a withdrawn key is trusted for ever', keys, fetches, ['+ cachedMs', '+ Infinity']),
  mutant('sts: the form is not signed', 'gateway/sts/service.js', signed, ['] = createHash', '] ??= createHash']),
  mutant('sts: every role gives console logins', 'meta/roles/exchange.js', native, [
    'isConsole: consoleLogin',
    'isConsole: true',
  ]),
]

/** Exchanges a web identity token for a temporary key. Only the leader does, because a first login creates a user. */

import { utf8 } from '../../base/bytes.ts'
import { decide } from '../../core/auth/decide.ts'
import { type CallFacts, contextOf, nativeTransport } from '../../core/auth/request.ts'
import { displayNameOf, notAdmitted, sessionClaims } from '../../core/auth/web-identity/claims.ts'
import {
  checkSessionName,
  checkSessionSeconds,
  identityVersion,
  keyText,
  sessionLimits,
} from '../../model/access/identity.ts'
import { peerIpOf } from '../../model/address.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { roleNameOf } from '../../model/roles/rules.ts'
import type { holdfast } from '../../wire/messages.ts'
import { selfService } from '../access/rights.ts'
import { identify, subjectOf } from '../identity/identify.ts'
import { type AccessDeps, cryptographyOf } from '../identity/new-key.ts'
import { checkedScope } from '../identity/scope.ts'
import { issueSession } from '../identity/session-token.ts'
import type { Caller } from '../rpc/callers.ts'
import type { MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { requireLeader } from '../rpc/propose.ts'
import { exchangeLimit } from './exchange-limit.ts'
import { groupsOfLogin, userOfLogin } from './login-user.ts'
import { TokenVerifier, type Verified } from './verifier.ts'

type Request = holdfast.v1.ExchangeTokenRequest
type Reply = holdfast.v1.ExchangeTokenReply.$Properties
type Transport = Pick<CallFacts, 'isTls' | 'tlsVersion'> & { readonly sourceIp: string }

const action = 'sts:AssumeRoleWithWebIdentity'
const addressLengthMax = 64

/** Only a gateway may speak for a client. In mode `off` it has no certificate. */
function transportOf({ env }: AccessDeps, { client }: Request, { principal, peer }: Caller): Transport {
  const isGateway = (principal.kind === 'node' && principal.role === 'gateway') || env.security?.mode() === 'off'
  return client && isGateway ? namedTransport(client) : { sourceIp: peerIpOf(peer ?? ''), ...nativeTransport }
}

function namedTransport(client: NonNullable<Request['client']>): Transport {
  const sourceIp = (client.sourceIp ?? '').slice(0, addressLengthMax)
  return { sourceIp, isTls: client.isTls === true, tlsVersion: client.tlsVersion || undefined }
}

export function createExchange(
  deps: AccessDeps,
  barrier: (caller: Caller) => Promise<void>,
): MetaCalls['exchangeToken'] {
  const { clock, security } = deps.env
  const admit = exchangeLimit(clock)
  const verifier = security?.webIdentity && new TokenVerifier(clock, security.webIdentity, deps.machine.points)
  return async (request, _ticket, caller) => {
    const role = request.role === '' ? undefined : roleNameOf(request.role)
    if (request.durationSeconds !== 0) checkSessionSeconds(request.durationSeconds)
    checkSessionName(request.sessionName)
    requireLeader(deps)
    const transport = transportOf(deps, request, caller)
    admit(transport.sourceIp)
    await barrier(caller)
    requireVersion(identityVersion, deps.machine.cluster()?.version)
    if (verifier === undefined) throw new StoreError('INCOMPATIBLE_VERSION', 'this meta node cannot verify tokens')
    const entry = { call: 'ExchangeToken', action, from: transport.sourceIp, resource: `role/${role ?? '*'}` }
    try {
      const verified = await verifier.verify(request.token, role)
      entry.resource = `role/${verified.role.name} ${verified.subject}`
      const reply = await issue(deps, request, verified, transport)
      security?.audit.record({ ...entry, who: `user:${reply.user}`, key: reply.accessKeyId, result: 'ok' }, true)
      return reply
    } catch (error) {
      security?.audit.record({ ...entry, who: 'unknown', result: asStoreError(error, action).code }, true)
      throw error
    }
  }
}

async function issue(deps: AccessDeps, request: Request, verified: Verified, transport: Transport): Promise<Reply> {
  const { role, subject, claims } = verified
  const { name, number, revision, issuer, audience } = role
  const { consoleLogin, maxSessionSeconds } = role.settings
  const { security, entropy } = cryptographyOf(deps)
  const { points } = deps.machine
  const scope = checkedScope(request.policy, sessionLimits.policyBytesMax, deps.machine.cluster()?.version)
  const groups = groupsOfLogin(points, verified)
  const login = { role: { name, number, revision }, groups, claims: sessionClaims(claims) }
  const user = await userOfLogin(deps, verified)
  const nowMs = deps.env.clock.wallMs()
  const durationSeconds = Math.min(request.durationSeconds || sessionLimits.secondsDefault, maxSessionSeconds)
  const holder = JSON.stringify([request.renewalSecret, name, subject, scope])
  const key = issueSession({ security, points }, entropy, {
    user,
    // Whole seconds, which is all that STS can tell a client.
    expiresMs: (Math.ceil(nowMs / 1000) + durationSeconds) * 1000,
    name: request.sessionName,
    parent: { kind: 'role', login, isConsole: consoleLogin },
    scope,
    owner: request.renewalSecret === '' ? undefined : keyText(security.crypto.sha256(utf8(holder))),
  })
  // The role may have changed while the provider was asked.
  const found = identify({ security, points }, key, nowMs)
  if (isStoreError(found)) throw notAdmitted(name, subject)
  const rights = { ...subjectOf(points, found), scope: undefined }
  const isAllowedFrom = (from: Transport): boolean =>
    decide(rights, { ...selfService(action), context: contextOf({ ...rights, ...from, nowMs }) }, {})
  // A client that is named without proof can only take the right away.
  if (!isAllowedFrom(transport) || (request.client && !isAllowedFrom(namedTransport(request.client)))) {
    throw new StoreError('PERMISSION_DENIED', `a policy of user ${user.name} denies ${action}`)
  }
  const identity = { issuer, subject, displayName: displayNameOf(claims) }
  return { ...key, durationSeconds, role: name, audience, groups, consoleLogin, identity }
}

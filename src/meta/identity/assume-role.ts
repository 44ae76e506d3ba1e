/** AssumeRole: a temporary key for the caller, or for a gateway's client, with at most the rights of its key. */

import { decide } from '../../core/auth/decide.ts'
import { contextOf } from '../../core/auth/request.ts'
import { checkSessionName, checkSessionSeconds, identityVersion, sessionLimits } from '../../model/access/identity.ts'
import { keyNotFound } from '../../model/access/rules.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import { isBarred, requireUser, type UserPrincipal } from '../access/principal.ts'
import { denial, selfService } from '../access/rights.ts'
import type { Caller } from '../rpc/callers.ts'
import type { MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { identify, parentOf, subjectOf, subjectOfUser } from './identify.ts'
import { type AccessDeps, cryptographyOf } from './new-key.ts'
import { checkedScope, scopeForUser } from './scope.ts'
import { issueSession, type TokenParts } from './session-token.ts'

/** UNAUTHENTICATED or PERMISSION_DENIED would mean that the gateway itself is refused. */
function refuseClient({ message, details: { reason = 'limited-key' } }: StoreError): never {
  throw new StoreError('CONDITION_FAILED', message, { details: { reason } })
}

/** Decides for a gateway's client what the guard decides for a caller. */
function admitClient(parts: TokenParts, client: holdfast.v1.GatewayClient.$Properties, nowMs: number): UserPrincipal {
  const { key, secret, sourceIp, isTls, tlsVersion } = client
  const credentials = {
    accessKeyId: key?.id ?? '',
    secretAccessKey: secret ?? '',
    sessionToken: key?.sessionToken ?? '',
  }
  const found = identify(parts, credentials, nowMs)
  if (isStoreError(found)) refuseClient(found)
  const subject = subjectOf(parts.points, found)
  const transport = { sourceIp: sourceIp || undefined, isTls: isTls === true, tlsVersion: tlsVersion || undefined }
  const need = { ...selfService('sts:AssumeRole'), context: contextOf({ ...subject, ...transport, nowMs }) }
  if (isBarred(found.principal, need.action) || !decide(subject, need, {})) refuseClient(denial(found.principal, need))
  return found.principal
}

export function createAssumeRole(
  deps: AccessDeps,
  barrier: (caller: Caller) => Promise<void>,
): MetaCalls['assumeRole'] {
  const { points } = deps.machine
  return async ({ durationSeconds, policy, sessionName, client }, _ticket, caller) => {
    const seconds = durationSeconds || sessionLimits.secondsDefault
    checkSessionSeconds(seconds)
    checkSessionName(sessionName)
    const scope = checkedScope(policy, sessionLimits.policyBytesMax, deps.machine.cluster()?.version)
    // The record that the guard has just checked. After the barrier, the id could name another key.
    const own = client ? undefined : points.accessKey(requireUser(caller.principal).keyId)
    await barrier(caller)
    requireVersion(identityVersion, deps.machine.cluster()?.version)
    const { security, entropy } = cryptographyOf(deps)
    const parts = { security, points }
    const nowMs = deps.env.clock.wallMs()
    const { name, number, keyId, expiresMs } = client
      ? admitClient(parts, client, nowMs)
      : requireUser(caller.principal)
    const key = client ? points.accessKey(keyId) : own
    if (key === undefined) throw keyNotFound()
    return issueSession(parts, entropy, {
      user: { name, number },
      // Whole seconds, which is all that STS can tell a client.
      expiresMs: Math.floor(Math.min(nowMs / 1000 + seconds, expiresMs / 1000)) * 1000,
      name: sessionName,
      parent: parentOf(keyId, key),
      scope: client ? scopeForUser(scope, subjectOfUser(points, name)?.policies ?? []) : scope,
    })
  }
}

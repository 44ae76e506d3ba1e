/** Writes the audit entries of the Meta service: admin calls and denials always, data calls on request. */

import { clusterActions, type MetaPermission } from '../../model/access/actions.ts'
import type { ErrorCode } from '../../model/errors.ts'
import { formatTrace } from '../../model/ids.ts'
import type { AuditEntry, AuditLog } from '../../ports/security/node-security.ts'
import type { Principal, UserPrincipal } from './principal.ts'
import type { Need } from './rights.ts'

/** Requests are not validated yet when they are described. */
const subjectLengthMax = 1_200

const readActions: ReadonlySet<string> = new Set<MetaPermission>(['holdfast:Monitor', 'holdfast:ReadAccess'])
/** The call did nothing here, and the client repeats it. */
const redirects: ReadonlySet<string> = new Set<ErrorCode>(['NOT_LEADER', 'SHUTTING_DOWN'])

export interface AuditedCall {
  /** The RPC's path. */
  readonly path: string
  /** Undefined if the caller's credentials were rejected. */
  readonly principal: Principal | undefined
  /** The id of a rejected key, if such a key exists. Any other text might be a secret in the wrong field. */
  readonly rejectedKey?: string | undefined
  readonly host: string
  readonly client?: string | undefined
  readonly trace: number
  readonly needs: readonly Need[]
  readonly subject: string | undefined
  readonly readsOnly: boolean
}

export function isAdmin(permission: MetaPermission): boolean {
  return Object.hasOwn(clusterActions, permission)
}

/** Records one entry for each need of the call, or one for a call without needs. */
export function recordCall(audit: AuditLog, call: AuditedCall, result: ErrorCode | 'ok'): void {
  if (redirects.has(result)) return
  const { principal, needs } = call
  const isDenial = result === 'UNAUTHENTICATED' || result === 'PERMISSION_DENIED'
  for (const need of needs.length === 0 ? [undefined] : needs) {
    const entry = {
      who: whoOf(principal),
      key: principal?.kind === 'user' ? principal.keyId : call.rejectedKey,
      ...(principal?.kind === 'user' && originOf(principal)),
      call: call.path.slice(call.path.lastIndexOf('/') + 1),
      action: need?.action,
      resource: call.subject?.slice(0, subjectLengthMax) ?? need?.resource,
      from: call.host,
      ...(call.client !== undefined && { client: call.client }),
      result,
      trace: call.trace > 0 ? formatTrace(call.trace) : undefined,
    }
    audit.record(entry, isDenial || call.readsOnly || readActions.has(need?.action ?? ''))
  }
}

function originOf({ session, login, scope }: UserPrincipal): Partial<AuditEntry> {
  return {
    ...(session?.parent.kind === 'key' && { parent: session.parent.id }),
    ...(session?.name && { session: session.name }),
    ...(login && { role: login.role.name }),
    ...(scope !== undefined && { scoped: true }),
  }
}

function whoOf(principal: Principal | undefined): string {
  if (principal === undefined) return 'unknown'
  if (principal.kind === 'anonymous') return 'anonymous'
  return principal.kind === 'user' ? `user:${principal.name}` : `${principal.role}:${principal.node}`
}

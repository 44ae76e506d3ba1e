/** Implements `store.access.security`: the security mode and revoked certificates. The leader validates the requests. */

import type { NodeRole, SecurityMode } from '../../model/access/security.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Security, SecurityStatus } from '../api/access-types.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'

function statusOf(reply: holdfast.v1.SecurityStatusReply): SecurityStatus {
  return {
    mode: reply.mode as SecurityMode,
    recorded: reply.recorded,
    nodes: reply.nodes.map(({ role, node, mode, certificateExpiresMs }) => ({
      role: role as NodeRole,
      node: node ?? '',
      mode: (mode || null) as SecurityMode | null,
      certificateExpiresMs: certificateExpiresMs || null,
    })),
    anonymous: reply.anonymous.map(({ host, calls, lastMs }) => ({
      host: host ?? '',
      calls: calls ?? 0,
      lastMs: lastMs ?? 0,
    })),
    revoked: reply.revoked.map(({ role, node, revokedMs }) => ({
      role: role as NodeRole,
      node: node ?? '',
      revokedMs: revokedMs ?? 0,
    })),
  }
}

export function createSecurity({ clock }: Env, meta: MetaCaller): Security {
  return {
    status: (options = {}) =>
      within(clock, options, 'security status', async (signal) =>
        statusOf(await meta.call('securityStatus', {}, { signal })),
      ),
    setMode: (mode, options = {}) =>
      within(clock, options, 'set the security mode', async (signal) => {
        checkText(mode, 'the mode')
        return statusOf(await meta.call('setSecurityMode', { mode, force: options.force === true }, { signal }))
      }),
    revokeCertificate: (role, node, options = {}) =>
      within(clock, options, 'revoke the certificate', async (signal) => {
        checkText(role, 'the role')
        checkText(node, 'the node id')
        await meta.call('revokeCertificate', { role, node }, { signal })
      }),
  }
}

/** The calls for the security mode and node certificates. */

import { isAllowed } from '../../../core/auth/evaluate.ts'
import { clusterResource, contextOf, nativeTransport } from '../../../core/auth/request.ts'
import { accessLimits } from '../../../model/access/rules.ts'
import { StoreError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import { nodeRoles, securityVersion } from '../../../model/access/security.ts'
import { shortList } from '../../../model/short-list.ts'
import { nameOf } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { checkQuorumSurvives } from '../../enrollment/revocation.ts'
import { isPlainKey } from '../../identity/identify.ts'
import { activeCallers, namesOf, type Overview } from '../../security/overview.ts'
import type { Caller } from '../callers.ts'
import type { HandlerDeps, MetaCalls, Ticket } from '../deps.ts'
import { finish, proposeTo, requireLeader } from '../propose.ts'
import { checkNode } from '../requests.ts'

type Status = holdfast.v1.SecurityStatusReply.$Properties

export function createSecurityCalls(
  deps: HandlerDeps,
): Pick<MetaCalls, 'securityStatus' | 'setSecurityMode' | 'revokeCertificate'> {
  return {
    securityStatus: () => securityStatus(deps),
    setSecurityMode: (request, ticket, caller) => setMode(deps, request, ticket, caller),
    revokeCertificate: async (request, ticket, caller) => {
      const role = nameOf(request.role, nodeRoles, 'role')
      const { node } = request
      checkNode(node, 'node')
      requireLeader(deps)
      checkVersion(deps, `revoke the certificates of ${role} node ${node}`)
      const command = { kind: 'revokeCertificate', nowMs: deps.env.clock.wallMs(), role, node } as const
      const { points } = deps.machine
      if (points.machines().length === 0) return await finish(proposeTo(deps, command, ticket, caller))
      const { members } = await deps.control.loadedLeader()
      return await members.changing.run(() => {
        checkQuorumSurvives(
          points.machines(),
          members.facts().members,
          { role, id: node },
          deps.replicator.status().solo,
        )
        return finish(proposeTo(deps, command, ticket, caller))
      })
    },
  }
}

/** True if the removal of a meta node must revoke its certificates. That of a storage node does so in the state. */
export function revokesOnRemoval({ env, machine }: HandlerDeps): boolean {
  return (env.security?.mode() ?? 'off') !== 'off' && (machine.cluster()?.version ?? 0) >= securityVersion
}

/** Call once the node's removal is committed. */
export async function revokeRemoved(deps: HandlerDeps, node: NodeId): Promise<void> {
  if (!revokesOnRemoval(deps)) return
  try {
    await deps.control.leader().context.propose({ kind: 'revokeCertificate', role: 'meta', node })
  } catch (cause) {
    const message = `meta node ${node} is removed, but its certificate may still be valid: run "holdfast cert revoke meta ${node}"`
    throw new StoreError('CONDITION_FAILED', message, { cause })
  }
}

function checkVersion({ machine }: HandlerDeps, doing: string): void {
  const version = machine.cluster()?.version ?? 0
  if (version >= securityVersion) return
  throw new StoreError(
    'INCOMPATIBLE_VERSION',
    `${doing}: this needs cluster version ${securityVersion}, and ${version} is active: run "holdfast upgrade"`,
  )
}

/** Asks the other meta nodes first, so that a node that was just restarted shows its new mode. */
async function currentOverview(deps: HandlerDeps): Promise<Overview> {
  requireLeader(deps)
  const leader = await deps.control.loadedLeader()
  if (deps.security === undefined) throw new StoreError('INTERNAL', 'the security calls need a running meta node')
  await deps.security.refresh()
  leader.context.check()
  return deps.security.overview()
}

async function securityStatus(deps: HandlerDeps): Promise<Status> {
  const { mode, recorded, nodes, anonymous } = await currentOverview(deps)
  return {
    mode,
    recorded,
    nodes: nodes.map((one) => ({
      role: one.role,
      node: one.node,
      mode: one.mode ?? '',
      certificateExpiresMs: one.certificateExpiresMs,
    })),
    anonymous: [...anonymous],
    revoked: [...deps.machine.points.revocations()],
  }
}

async function setMode(
  deps: HandlerDeps,
  request: holdfast.v1.SetSecurityModeRequest,
  ticket: Ticket | undefined,
  caller: Caller,
): Promise<Status> {
  const mode = nameOf(request.mode, ['permissive', 'required'] as const, 'mode')
  const doing = `set the security mode to ${mode}`
  const overview = await currentOverview(deps)
  checkVersion(deps, doing)
  const required = mode === 'required'
  const refusal = required ? await whyNotRequired(deps, overview, request.force, caller) : whyNotPermissive(overview)
  if (refusal !== undefined) throw new StoreError('CONDITION_FAILED', `${doing}: ${refusal}`)
  if (required !== overview.recorded) {
    await proposeTo(deps, { kind: 'setSecurityMode', nowMs: deps.env.clock.wallMs(), required }, ticket)
  }
  return securityStatus(deps)
}

const leaderIsOff =
  'security is off on the leader: restart every node with certificates and "--security permissive" first'

function whyNotPermissive({ mode, configuredRequired }: Overview): string | undefined {
  if (mode === 'off') return leaderIsOff
  if (configuredRequired.length === 0) return undefined
  return `the options of meta ${shortList(configuredRequired)} ask for required, which a leader records by itself: restart them with "--security permissive" first`
}

async function whyNotRequired(
  deps: HandlerDeps,
  overview: Overview,
  force: boolean,
  caller: Caller,
): Promise<string | undefined> {
  if (overview.recorded) return undefined
  if (overview.mode === 'off') return leaderIsOff
  // A user who may make this call is one.
  if (caller.principal.kind !== 'user' && !(await hasAdministrator(deps))) {
    return 'no user could administer the cluster afterwards: run "holdfast user add admin --policy admin" first'
  }
  const lockedOut = force ? [] : whoIsLockedOut(overview)
  if (lockedOut.length === 0) return undefined
  return `${lockedOut.join('; ')}: change that first, or lock them out with --force`
}

async function hasAdministrator({ env, machine: { points, queries } }: HandlerDeps): Promise<boolean> {
  const nowMs = env.clock.wallMs()
  const isValid = (id: string): boolean => isPlainKey(points, id, nowMs)
  const users = await queries.users('', accessLimits.usersMax)
  return users.some(({ name, record }) => {
    const context = contextOf({
      user: { name, number: record.number },
      groups: record.groups,
      ...nativeTransport,
      nowMs,
    })
    const request = { action: 'holdfast:ManageAccess', resource: clusterResource, context }
    return record.keys.some(isValid) && isAllowed(points.policiesOf(record), request)
  })
}

function whoIsLockedOut(overview: Overview): string[] {
  const open = overview.nodes.filter(({ mode }) => mode === 'off')
  const silent = overview.nodes.filter(({ mode }) => mode === undefined)
  const hosts = activeCallers(overview)
  return [
    ...(open.length > 0 ? [`there is no certificate on ${namesOf(open)}`] : []),
    ...(silent.length > 0 ? [`there is no answer from ${namesOf(silent)}`] : []),
    ...(hosts.length > 0 ? [`calls without credentials came from ${shortList(hosts)} in the last minute`] : []),
  ]
}

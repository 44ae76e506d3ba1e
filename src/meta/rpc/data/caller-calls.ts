/** The calls that any authenticated client may make. */

import { gatewaysRecord } from '../../../core/meta/schema/gateway-records.ts'
import { keys } from '../../../core/meta/schema/keys.ts'
import { clusterActions } from '../../../model/access/actions.ts'
import { limitsOf } from '../../access/principal.ts'
import { writeDomainsOf } from '../../control/placement/place-chunks.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'
import { requireLeader } from '../propose.ts'
import { endpointStatus } from '../../endpoint/status.ts'

export function createCallerCalls(deps: HandlerDeps): Pick<MetaCalls, 'findLeader' | 'diskGenerations' | 'whoAmI'> {
  const { queries } = deps.machine
  return {
    findLeader: async (request, _ticket, caller) => (await deps.handover?.searches.answerClient(request, caller)) ?? {},
    /** Advisory, so it needs no barrier: the commit decides which replicas count. */
    diskGenerations: async (_request, _ticket, caller) => {
      requireLeader(deps)
      const { topology } = await caller.wait(deps.control.loadedLeader())
      const disks = await queries.disks()
      return {
        domains: writeDomainsOf(
          topology,
          disks.map(({ number }) => number),
        ),
        disks: disks
          .filter(({ record }) => record.live)
          .map(({ number, record }) => ({ disk: number, generation: record.generation })),
      }
    },
    /** The guard removes the actions that an authenticated caller may not use. */
    whoAmI: async (_request, _ticket, { principal }) => ({
      kind: principal.kind,
      name:
        principal.kind === 'node'
          ? `${principal.role}/${principal.node}`
          : principal.kind === 'user'
            ? principal.name
            : '',
      ...(principal.kind === 'user' && { groups: [...(principal.groups ?? [])], ...limitsOf(principal) }),
      expiresMs: principal.kind === 'user' && Number.isFinite(principal.expiresMs) ? principal.expiresMs : 0,
      mode: deps.env.security?.mode() ?? 'off',
      actions: Object.keys(clusterActions),
      clusterVersion: deps.machine.cluster()?.version ?? 0,
      s3Endpoints: s3EndpointsOf(deps),
      publicUrl: endpointStatus(deps)?.url ?? '',
    }),
  }
}

function s3EndpointsOf({ machine }: HandlerDeps): string[] {
  if (machine.cluster() === undefined) return []
  const { gateways = [] } = machine.points.records.get(keys.gateways(), gatewaysRecord) ?? {}
  return gateways.filter(({ state }) => state === 'up').map(({ address }) => address)
}

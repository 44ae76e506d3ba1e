/** The calls that report and list background tasks. */

import { StoreError } from '../../model/errors.ts'
import type { ProcessName } from '../../model/tasks/tasks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { accountOf, type Principal } from '../access/principal.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { requireLeader } from '../rpc/propose.ts'
import type { ListedProcess } from './task-table.ts'

/** With the longest texts, a page still fits a message. */
const pageTasks = 512

/** Throws unless the caller can be a process of that kind. */
function kindOf({ kind, id }: holdfast.v1.ProcessTasks, principal: Principal): ProcessName['kind'] {
  if (kind === 'nbd' || kind === 'replicator') return kind
  if (kind !== 'meta' && kind !== 'gateway') {
    throw new StoreError('INVALID_ARGUMENT', 'field kind must be meta, gateway, nbd or replicator')
  }
  if (principal.kind === 'anonymous') return kind
  if (principal.kind === 'node' && principal.role === kind && (kind === 'gateway' || principal.node === id)) return kind
  throw new StoreError('PERMISSION_DENIED', `only that ${kind} node, with its certificate, may report its tasks`)
}

export function createTaskCalls(deps: HandlerDeps): Pick<MetaCalls, 'listTasks' | 'reportTasks'> {
  return {
    listTasks: async ({ after }) => {
      requireLeader(deps)
      const processes: ListedProcess[] = []
      let count = 0
      for (const owner of (await deps.control.loadedLeader()).tasks.list()) {
        if (owner.key <= after) continue
        if (count >= pageTasks) return { processes, next: processes.at(-1)?.key ?? '' }
        processes.push(owner)
        count += owner.tasks.length
      }
      return { processes }
    },
    reportTasks: async (request, _ticket, { principal }) => {
      requireLeader(deps)
      const { id, tasks } = request
      const kind = kindOf(request, principal)
      const leader = await deps.control.loadedLeader()
      if (kind === 'meta') {
        if (!deps.replicator.status().peers.some((peer) => peer.id === id)) return {}
        leader.tasks.table.reported({ kind, id }, tasks)
        if (request.space) leader.space.warnings.metaReported(id, request.space)
        return {}
      }
      // On a server, the replicator has the certificate of the gateway.
      const known = principal.kind === 'node' ? leader.processes.machinesOf('gateway').get(principal.node) : undefined
      const account =
        principal.kind === 'anonymous'
          ? 'anonymous'
          : principal.kind === 'user'
            ? `user:${principal.name}`
            : accountOf(principal)
      leader.tasks.table.reported({ kind, id, machine: known ?? request.machine }, tasks, account)
      return {}
    },
  }
}

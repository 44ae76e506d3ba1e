/** The calls behind `holdfast machine`. */

import { memberCounts } from '../../../model/enrollment/machine-states.ts'
import { StoreError } from '../../../model/errors.ts'
import { nameOf, safeCounter } from '../../../wire/checks.ts'
import type { HandlerDeps, MetaCalls } from '../../rpc/deps.ts'
import { requireLeader } from '../../rpc/propose.ts'
import { chosenTime } from '../../rpc/requests.ts'
import type { Leadership } from '../leadership.ts'
import { maintenanceMaxMs } from '../placement/node-actions.ts'
import { listMachines } from './machine-list.ts'
import { activateMachine, checkMachineStop, maintainMachine } from './machine-maintenance.ts'
import { removeMachine } from './machine-removal.ts'
import { withNodesAttached } from './first-attach.ts'

export function createMachineCalls(
  deps: HandlerDeps,
): Pick<MetaCalls, 'listMachines' | 'directMachine' | 'removeMachine' | 'setMemberCount'> {
  const leader = async (): Promise<Leadership> => {
    requireLeader(deps)
    return await deps.control.loadedLeader()
  }
  return {
    listMachines: async () => listMachines(await leader()),
    directMachine: async (request, _ticket, caller) => {
      const { name, force } = request
      const action = nameOf(request.action, ['maintain', 'activate', 'check'] as const, 'action')
      const forMs = request.forMs === 0 ? 0 : chosenTime(request.forMs, 'maintenance', maintenanceMaxMs)
      const parts = await withNodesAttached(await leader())
      return parts.context.scans.during(caller, () => {
        if (action === 'check') return checkMachineStop(parts, name)
        return action === 'maintain' ? maintainMachine(parts, name, forMs, force) : activateMachine(parts, name)
      })
    },
    removeMachine: async ({ name, force, acceptLoss, joinedMs }, _ticket, caller) => {
      const volumes = deps.control.stalls?.attachedTo(name) ?? []
      const request = { name, force, acceptLoss, volumes, joinedMs: safeCounter(joinedMs, 'joined_ms') }
      const parts = await withNodesAttached(await leader())
      return parts.context.scans.during(caller, () => removeMachine(parts, request))
    },
    setMemberCount: async ({ count }) => {
      if (!memberCounts.includes(count)) {
        throw new StoreError('INVALID_ARGUMENT', `a cluster cannot aim for ${count} meta members: use 3 or 5`)
      }
      const parts = await leader()
      await parts.members.setCount(count)
      return listMachines(parts)
    },
  }
}

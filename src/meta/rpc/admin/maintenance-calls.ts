/** Admin calls for scrub, repair, node modes, balancing, fsck and incidents. Validates, then calls the controllers. */

import type { Command } from '../../../core/meta/schema/commands.ts'
import { limits } from '../../../model/limits.ts'
import { nameOf, safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Caller } from '../callers.ts'
import { checkChunks, checkObjects, type FsckParts } from '../../control/verify/fsck.ts'
import { incidentsMax, listIncidents } from '../../control/incidents/list.ts'
import type { Leadership } from '../../control/leadership.ts'
import { maintenanceMaxMs, nodeActions } from '../../control/placement/node-actions.ts'
import { scrubActions } from '../../control/verify/scrub-control.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'
import { requireLeader, proposeTo } from '../propose.ts'
import { boundedCount, checkNode, chosenTime, toPauseRepair, toSetRepair } from '../requests.ts'
import { withNodesAttached } from '../../control/members/first-attach.ts'

type RepairStatus = holdfast.v1.RepairStatusReply.$Properties

export function createMaintenanceCalls(deps: HandlerDeps) {
  const { control } = deps
  const now = (): number => deps.env.clock.wallMs()
  const repairStatus = async (): Promise<RepairStatus> => (await control.loadedLeader()).repairReport.details()
  const changeRepair = async (command: Command): Promise<RepairStatus> => {
    await proposeTo(deps, command)
    return repairStatus()
  }
  return {
    scrubStatus: async () => {
      requireLeader(deps)
      return control.leader().scrub.status()
    },
    directScrub: async (request) => {
      if (request.node !== '') checkNode(request.node, 'node')
      requireLeader(deps)
      const action = nameOf(request.action, scrubActions, 'action')
      return (await withNodesAttached(await control.loadedLeader())).scrub.run(action, request.node)
    },
    repairStatus: async () => {
      requireLeader(deps)
      return repairStatus()
    },
    pauseRepair: async (request) => {
      const command = toPauseRepair(request, now())
      if (request.force) return changeRepair(command)
      requireLeader(deps)
      const held = (await control.loadedLeader()).repairReport.heldByPause(request.all)
      // A pause of all repair always needs `force`: a chunk that drops to its last replica would stay there.
      if (!request.all && held.belowFloor === 0) return changeRepair(command)
      return { ...(await repairStatus()), ...held, refused: true }
    },
    resumeRepair: () => changeRepair({ kind: 'resumeRepair', nowMs: now() }),
    setRepair: (request) => changeRepair(toSetRepair(request, now())),
    directNode: async (request, _ticket, caller) => {
      checkNode(request.node, 'node')
      const direction = {
        node: request.node,
        action: nameOf(request.action, nodeActions, 'action'),
        forMs: request.forMs === 0 ? 0 : chosenTime(request.forMs, 'maintenance', maintenanceMaxMs),
        disk: safeCounter(request.disk, 'disk', 0xffff_ffff),
        force: request.force,
      }
      requireLeader(deps)
      const { context, nodeAdmin } = await withNodesAttached(await control.loadedLeader())
      return context.scans.during(caller, () => nodeAdmin.run(direction))
    },
    balance: async ({ change, tolerance }) => {
      const wanted = safeCounter(tolerance, 'tolerance', 50)
      requireLeader(deps)
      await control.loadedLeader()
      if (change) await proposeTo(deps, { kind: 'setBalance', nowMs: now(), tolerance: wanted })
      return control.leader().balance.status(wanted)
    },
    checkChunks: async (request, _ticket, caller) => {
      const from = safeCounter(request.from, 'from')
      requireLeader(deps)
      const leader = await control.loadedLeader()
      if (!request.recount) return checkChunks(fsckParts(leader, caller), from, request.deep)
      const audit = leader.summaries.audit()
      if (audit === undefined) return {}
      return {
        recount: { ...audit, hasEnded: audit.mismatches !== undefined, mismatches: [...(audit.mismatches ?? [])] },
      }
    },
    checkObjects: async (place, _ticket, caller) => {
      safeCounter(place.page, 'page', 0xffff_ffff)
      safeCounter(place.offset, 'offset')
      boundedCount(place.named, 'named', 0, limits.namedChunksMax)
      requireLeader(deps)
      return checkObjects(fsckParts(await control.loadedLeader(), caller), place)
    },
    incidents: async (request) => {
      safeCounter(request.id, 'id')
      safeCounter(request.before, 'before')
      safeCounter(request.limit, 'limit', incidentsMax)
      safeCounter(request.windowMs, 'window_ms')
      requireLeader(deps)
      const { context, history } = await control.loadedLeader()
      return request.history ? { history: await history.read() } : listIncidents(context, request)
    },
  } satisfies Partial<MetaCalls>
}

export function fsckParts({ context, topology, verifier, health }: Leadership, caller?: Caller): FsckParts {
  return { context, topology, verifier, health, caller }
}

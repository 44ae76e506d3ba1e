/**
 * Calls about the upkeep of what is stored: scrub, repair, storage nodes and their modes, balance, fsck, incidents.
 *
 * The leader's controllers do the work (control/); what is asked is checked here first, so that nothing of a call that is
 * wrong in itself reaches them.
 */

import type { Command } from '../../core/meta/commands.ts'
import { limits } from '../../model/limits.ts'
import { nameOf, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { incidentsMax } from './control/incident-list.ts'
import { maintenanceMaxMs, nodeActions } from './control/node-direction.ts'
import { scrubActions } from './control/scrub-control.ts'
import type { Call, HandlerDeps } from './handlers.ts'
import { mustLead, proposeTo } from './propose.ts'
import { boundedCount, checkNode, chosenTime, toPauseRepair, toSetRepair } from './requests.ts'

export interface UpkeepCalls {
  scrubStatus: Call<'Empty', 'ScrubStatusReply'>
  directScrub: Call<'DirectScrubRequest', 'DirectScrubReply'>
  repairStatus: Call<'Empty', 'RepairStatusReply'>
  pauseRepair: Call<'PauseRepairRequest', 'RepairStatusReply'>
  resumeRepair: Call<'Empty', 'RepairStatusReply'>
  setRepair: Call<'SetRepairRequest', 'RepairStatusReply'>
  directNode: Call<'DirectNodeRequest', 'DirectNodeReply'>
  balance: Call<'BalanceRequest', 'BalanceReply'>
  checkChunks: Call<'CheckChunksRequest', 'CheckChunksReply'>
  checkObjects: Call<'FsckPlace', 'CheckObjectsReply'>
  incidents: Call<'IncidentsRequest', 'IncidentsReply'>
}

export function createUpkeepCalls(deps: HandlerDeps): UpkeepCalls {
  const now = (): number => deps.env.clock.wallMs()
  const changeRepair = async (command: Command): Promise<holdfast.v1.RepairStatusReply.$Properties> => {
    await proposeTo(deps, command)
    return deps.control.repairStatus()
  }
  return {
    scrubStatus: async () => {
      mustLead(deps)
      return deps.control.scrubStatus()
    },
    directScrub: async (request) => {
      if (request.node !== '') checkNode(request.node, 'node')
      mustLead(deps)
      return deps.control.directScrub(nameOf(request.action, scrubActions, 'action'), request.node)
    },
    repairStatus: async () => {
      mustLead(deps)
      return deps.control.repairStatus()
    },
    pauseRepair: async (request) => {
      const command = toPauseRepair(request, now())
      if (request.force) return changeRepair(command)
      mustLead(deps)
      const held = await deps.control.heldByPause(request.all)
      // Where last copies are held, what gets there meanwhile stays there, too.
      if (!request.all && held.belowFloor === 0) return changeRepair(command)
      return { ...(await deps.control.repairStatus()), ...held, refused: true }
    },
    resumeRepair: () => changeRepair({ kind: 'resumeRepair', nowMs: now() }),
    setRepair: (request) => changeRepair(toSetRepair(request, now())),
    directNode: async (request) => {
      checkNode(request.node, 'node')
      const direction = {
        node: request.node,
        action: nameOf(request.action, nodeActions, 'action'),
        forMs: request.forMs === 0 ? 0 : chosenTime(request.forMs, 'a maintenance', maintenanceMaxMs),
        disk: safeCounter(request.disk, 'disk', 0xffff_ffff),
        force: request.force,
      }
      mustLead(deps)
      return deps.control.directNode(direction)
    },
    balance: async ({ change, tolerance }) => {
      const wanted = safeCounter(tolerance, 'tolerance', 50)
      mustLead(deps)
      await deps.control.ready()
      if (change) await proposeTo(deps, { kind: 'setBalance', nowMs: now(), tolerance: wanted })
      return deps.control.balanceStatus(wanted)
    },
    checkChunks: async (request, _ticket, caller) => {
      const from = safeCounter(request.from, 'from')
      mustLead(deps)
      return deps.control.checkChunks(from, request.deep, caller)
    },
    checkObjects: async (place, _ticket, caller) => {
      safeCounter(place.page, 'page', 0xffff_ffff)
      safeCounter(place.offset, 'offset')
      boundedCount(place.named, 'named', 0, limits.namedChunksMax)
      mustLead(deps)
      return deps.control.checkObjects(place, caller)
    },
    incidents: async (request) => {
      safeCounter(request.id, 'id')
      safeCounter(request.before, 'before')
      safeCounter(request.limit, 'limit', incidentsMax)
      safeCounter(request.windowMs, 'window_ms')
      mustLead(deps)
      return deps.control.incidents(request)
    },
  }
}

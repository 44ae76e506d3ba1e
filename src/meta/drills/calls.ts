/** The admin calls of live drills. */

import { unaffordableReason } from '../../core/drills/state.ts'
import { anotherDrill, readLatestDrills } from '../../core/meta/drills/execute.ts'
import { drillResults, liveFaults, type Targets } from '../../model/drills/live.ts'
import { StoreError } from '../../model/errors.ts'
import { nameOf } from '../../wire/checks.ts'
import { type holdfast, v1 } from '../../wire/messages.ts'
import { composeStatus } from '../rpc/admin/status.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { requireLeader } from '../rpc/propose.ts'
import { DrillFaults } from './faults.ts'
import type { DrillLease } from './lease.ts'

const actions = ['check', 'begin', 'renew', 'inject', 'undo', 'end', 'stop'] as const

async function danger(deps: HandlerDeps, targets: Targets): Promise<string | undefined> {
  const leader = await deps.control.loadedLeader()
  if (targets.meta.length > 0) await deps.replicator.proveLogs?.()
  // Decoding fills in the absent fields.
  const status: holdfast.v1.StatusReply = v1.StatusReply.decode(
    v1.StatusReply.encode(composeStatus(deps, await leader.status.run())).finish(),
  )
  const reason = unaffordableReason(status, targets)
  if (reason !== undefined) return reason
  const refused = leader.nodeAdmin.putsRefusedWithout(targets.storage)
  return refused === '' ? undefined : `new objects would be refused (${refused})`
}

async function direct(
  lease: DrillLease,
  faults: DrillFaults,
  request: holdfast.v1.DirectDrillRequest,
): Promise<holdfast.v1.DirectDrillReply.$Properties> {
  const { id, step, scenario, storage, meta, gateways } = request
  const targets = { storage, meta, gateways }
  const action = nameOf(request.action, actions, 'action')
  if (action !== 'check' && !/^[0-9a-f]{16}$/.test(id))
    throw new StoreError('INVALID_ARGUMENT', 'field id must have 16 hex digits')
  const unavailable = action === 'check' || action === 'inject' ? lease.unavailable() : ''
  if (unavailable !== '') throw new StoreError('CONDITION_FAILED', unavailable)
  switch (action) {
    case 'check': {
      const running = lease.running()
      if (running !== undefined) throw new StoreError('CONDITION_FAILED', anotherDrill(running.scenario))
      await faults.check(targets)
      return {}
    }
    case 'begin':
      if (!/^[a-z][a-z\d-]{0,63}$/.test(scenario))
        throw new StoreError('INVALID_ARGUMENT', 'field scenario must be the name of a drill')
      await lease.begin(id, scenario)
      return { abortedIds: [...lease.record.abortedIds] }
    case 'renew':
      faults.renew(id, targets)
      return {}
    case 'inject':
      return { injectedMs: await faults.inject({ id, step }, nameOf(request.fault, liveFaults, 'fault'), targets) }
    case 'undo':
      await faults.undo({ id, step }, targets)
      return {}
    case 'end':
      await lease.end(id, nameOf(request.result, drillResults, 'result'))
      return {}
    case 'stop':
      await lease.end(id, 'aborted')
      await faults.undoAll(id)
      return {}
  }
}

export function createDrillCalls(
  deps: HandlerDeps,
  lease: DrillLease,
  barrier: (caller: Caller) => Promise<void>,
): Pick<MetaCalls, 'drillStatus' | 'directDrill'> {
  const faults = new DrillFaults({
    requests: deps.machineRequests ?? {
      ask: () => Promise.reject(new StoreError('CONDITION_FAILED', 'this node reaches no machine')),
    },
    machines: () => deps.machine.points.machines(),
    danger: (targets) => danger(deps, targets),
    renew: (id) => lease.renew(id),
  })
  return {
    drillStatus: async (_request, _ticket, caller) => {
      requireLeader(deps)
      await barrier(caller)
      const [running, { last }] = [lease.running(), lease.record]
      const latest = [...readLatestDrills(deps.machine.points.records)]
      return { ...(running && { running }), ...(last && { last }), latest, unavailable: lease.unavailable() }
    },
    directDrill: async (request, _ticket, caller) => {
      requireLeader(deps)
      await barrier(caller)
      return direct(lease, faults, request)
    },
  }
}

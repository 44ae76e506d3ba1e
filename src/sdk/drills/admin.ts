/** The calls of `store.admin.drills`. */

import { toHex } from '../../base/bytes.ts'
import type { Targets } from '../../model/drills/live.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { CallLimits } from '../api/call-limits.ts'
import { within } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { DrillsAdmin, DrillSession, DrillStatus, LiveDrill } from './types.ts'

type Request = holdfast.v1.DirectDrillRequest.$Properties
type Direct = (request: Request, options?: CallLimits) => Promise<holdfast.v1.DirectDrillReply>

/** For these, the leader waits up to 20 s for a machine. */
const slowActions: readonly unknown[] = ['check', 'inject', 'undo', 'stop']
const slowAttempt = { attemptMs: 25_000 }

function nodesOf(all: readonly Targets[]): Request {
  const ids = (role: 'storage' | 'meta' | 'gateways'): string[] => [...new Set(all.flatMap((one) => one[role] ?? []))]
  return { storage: ids('storage'), meta: ids('meta'), gateways: ids('gateways') }
}

function drillOf({ id, scenario, startedMs }: LiveDrill): LiveDrill {
  return { id, scenario, startedMs }
}

function sessionOf(direct: Direct, id: string, abortedIds: readonly string[]): DrillSession {
  let step = 0
  // Those of a failed call count too, because it may have reached a machine.
  const hit = new Set<Targets>()
  return {
    id,
    abortedIds,
    renew: async (options) => void (await direct({ action: 'renew', id, ...nodesOf([...hit]) }, options)),
    inject: async (fault, targets, options) => {
      const nodes = nodesOf([targets])
      hit.add(targets)
      return (await direct({ action: 'inject', id, step: ++step, fault, ...nodes }, options)).injectedMs
    },
    undo: async (options) => {
      await direct({ action: 'undo', id, step: ++step, ...nodesOf([...hit]) }, options)
      hit.clear()
    },
    end: async (result, options) => void (await direct({ action: 'end', id, result }, options)),
  }
}

export function createDrillsAdmin({ clock, entropy }: Env, meta: MetaCaller): DrillsAdmin {
  const direct: Direct = (request, options = {}) =>
    within(clock, options, 'run a live drill', (signal) =>
      meta.call('directDrill', request, { signal, ...(slowActions.includes(request.action) && slowAttempt) }),
    )
  const status = (options: CallLimits = {}): Promise<DrillStatus> =>
    within(clock, options, 'read the status of drills', async (signal) => {
      const { running, last, latest, unavailable } = await meta.call('drillStatus', {}, { signal })
      return {
        running: running ? drillOf(running) : null,
        last: last ? { ...drillOf(last), passed: last.passed } : null,
        ...(latest.length > 0 && { latest: latest.map((one) => ({ ...drillOf(one), passed: one.passed })) }),
        unavailable: unavailable || null,
      }
    })
  return {
    status,
    check: async (targets, options) => void (await direct({ action: 'check', ...nodesOf([targets]) }, options)),
    begin: async (scenario, options) => {
      const id = toHex(entropy.bytes(8))
      return sessionOf(direct, id, (await direct({ action: 'begin', id, scenario }, options)).abortedIds)
    },
    stop: async (options) => {
      const { running } = await status(options)
      if (running !== null) await direct({ action: 'stop', id: running.id }, options)
      return running
    },
  }
}

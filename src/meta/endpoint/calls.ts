/** The admin calls for the endpoint setting. The servers check it, because only they know their networks. */

import { checkedSetting } from '../../core/endpoint/checks.ts'
import { judgeChecks, machineLines } from '../../core/endpoint/verdict.ts'
import { checkNoMachineAt, serversAmong } from '../../core/meta/endpoint/execute.ts'
import { type EndpointSetting, endpointVersion, settingOf } from '../../model/endpoint/setting.ts'
import type { ActionInput, ActionOutput } from '../../model/enrollment/machine-actions.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { finish, proposeTo, requireLeader } from '../rpc/propose.ts'
import { endpointStatus } from './status.ts'
import { activeEndpoint } from './stored.ts'

type EndpointCalls = Pick<MetaCalls, 'getEndpoint' | 'checkEndpoint' | 'setEndpoint' | 'installCertificate'>

/** A server that has just stopped does not count as down yet, and would use up the whole time of an action. */
const pingMs = 8000

function requireServers(deps: HandlerDeps): string[] {
  requireLeader(deps)
  requireVersion(endpointVersion, deps.machine.cluster()?.version)
  const names = serversAmong(deps.machine.points.machines()).map(({ name }) => name)
  if (names.length > 0) return names
  const problem = 'the address is a setting of "holdfast server", and no machine of this cluster runs it'
  throw new StoreError('CONDITION_FAILED', `${problem}: see docs/operating/endpoint.md`)
}

/** The output is undefined for a server that is down or silent, because that must not block a change. */
function askServers<Action extends 'checkEndpoint' | 'awaitEndpoint' | 'installCertificate'>(
  deps: HandlerDeps,
  action: Action,
  input: ActionInput<Action>,
): Promise<(readonly [string, ActionOutput<Action> | undefined])[]> {
  const down = deps.control.current?.processes.down().map(({ name }) => name) ?? []
  const ask = async (name: string): Promise<readonly [string, ActionOutput<Action> | undefined]> => {
    try {
      if (down.includes(name)) return [name, undefined]
      await deps.machineRequests?.ask(name, 'ping', null, pingMs)
      return [name, await deps.machineRequests?.ask(name, action, input)]
    } catch (error) {
      if (isStoreError(error) && (error.code === 'CONDITION_FAILED' || error.code === 'TIMEOUT'))
        return [name, undefined]
      throw error
    }
  }
  return Promise.all(requireServers(deps).map(ask))
}

async function check(deps: HandlerDeps, setting: EndpointSetting, force: boolean): Promise<string[]> {
  checkNoMachineAt(deps.machine.points.records, setting)
  const isNewAddress = setting.address !== activeEndpoint(deps)?.address
  const answers = await askServers(deps, 'checkEndpoint', { setting, isNewAddress })
  const checks = answers.flatMap(([name, found]) => (found === undefined ? [] : [[name, found] as const]))
  const silent = machineLines(answers, (found) => (found ? [] : ['not checked, because its server did not answer']))
  return [...judgeChecks(setting, checks, force), ...silent]
}

async function wait(deps: HandlerDeps, setting: EndpointSetting): Promise<string[]> {
  const answers = await askServers(deps, 'awaitEndpoint', setting)
  return machineLines(answers, (isUsed) =>
    isUsed ? [] : ['the change is not in effect there yet, and follows by itself'],
  )
}

/** `barrier` resolves when everything acknowledged before the call is applied locally. */
export function createEndpointCalls(deps: HandlerDeps, barrier: (caller: Caller) => Promise<void>): EndpointCalls {
  return {
    getEndpoint: async (_request, _ticket, caller) => {
      requireLeader(deps)
      await barrier(caller)
      return endpointStatus(deps) ?? {}
    },
    checkEndpoint: async ({ setting: given, force, waits }, _ticket, caller) => {
      const setting = checkedSetting(settingOf(given))
      requireServers(deps)
      await barrier(caller)
      return { warnings: await caller.wait(waits ? wait(deps, setting) : check(deps, setting, force)) }
    },
    installCertificate: async ({ bundle }, _ticket, caller) => {
      requireServers(deps)
      await barrier(caller)
      const answers = await caller.wait(askServers(deps, 'installCertificate', { bundle }))
      const silent = 'its server did not answer, or runs an older release'
      return {
        machines: answers.flatMap(([name, refusal]) => (refusal === '' ? name : [])),
        failures: machineLines(answers, (refusal) => (refusal === '' ? [] : [refusal ?? silent])),
      }
    },
    setEndpoint: async (request, ticket, caller) => {
      const setting = checkedSetting(request)
      requireServers(deps)
      const owner = {
        clusterId: deps.machine.cluster()?.clusterId ?? '',
        incarnation: deps.replicator.clusterIncarnation(),
      }
      return finish(
        proposeTo(deps, { kind: 'setEndpoint', nowMs: deps.env.clock.wallMs(), setting, ...owner }, ticket, caller),
      )
    },
  }
}

/** The admin calls for alert targets and mutes. No reply holds a URL or a password. */

import { toHex, utf8 } from '../../base/bytes.ts'
import { activeMutes } from '../../core/alerts/mutes.ts'
import { readAlertTable } from '../../core/meta/alerts/execute.ts'
import {
  alertLimits,
  type AlertTargetSettings,
  alertsVersion,
  checkedTarget,
  checkTargetName,
  describeTarget,
  noSuchTarget,
} from '../../model/alerts/targets.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { adviceOf } from '../../model/health-codes.ts'
import { quote } from '../../model/names.ts'
import { parseJsonObject } from '../../model/roles/rules.ts'
import { hexId } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { requireSecured } from '../enrollment/deps.ts'
import { nonceBytes, seal } from '../keys/seal.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { finish, proposeTo, requireLeader } from '../rpc/propose.ts'
import { boundedCount } from '../rpc/requests.ts'
import { isSuspended, storedSettings } from './stored.ts'

type AlertCalls = Pick<
  MetaCalls,
  'putAlertTarget' | 'removeAlertTarget' | 'listAlerts' | 'testAlert' | 'muteAlert' | 'resumeAlerts'
>

function settingsOf(json: string): AlertTargetSettings {
  if (json.length > alertLimits.charactersMax) throw new StoreError('INVALID_ARGUMENT', 'field settings is too long')
  return checkedTarget(parseJsonObject(json))
}

function sendersOf({ machine }: HandlerDeps): string[] {
  return machine.points.machines().flatMap(({ name, role, isRevoked }) => (role === 'server' && !isRevoked ? name : []))
}

function requireSenders(deps: HandlerDeps): void {
  requireLeader(deps)
  requireVersion(alertsVersion, deps.machine.cluster()?.version)
  if (sendersOf(deps).length > 0) return
  const problem = '"holdfast server" sends the alerts, and no machine of this cluster runs it'
  throw new StoreError('CONDITION_FAILED', `${problem}: use Prometheus, see docs/operating/monitoring.md`)
}

function list(deps: HandlerDeps, { compare }: holdfast.v1.ListAlertsRequest): holdfast.v1.ListAlertsReply.$Properties {
  const table = readAlertTable(deps.machine.points.records)
  const down = deps.control.current?.processes.down().map(({ name }) => name) ?? []
  return {
    targets: table.targets.map((target) => {
      const { name, kind, destination } = target
      const { error = '', deliveredMs = 0 } = deps.alerts?.recordOf(target.id) ?? {}
      const state = isSuspended(deps, target) ? 'suspended' : error === '' ? 'ok' : 'failing'
      const isSame = compare.some((one) => one.name === name && one.settings === storedSettings(deps, name))
      return { name, kind, destination, state, deliveredMs, error, isSame }
    }),
    mutes: activeMutes(table.mutes, deps.env.clock.wallMs()),
    machines: sendersOf(deps).sort((a, b) => Number(down.includes(a)) - Number(down.includes(b))),
  }
}

async function test(deps: HandlerDeps, { target, machine, requestId }: holdfast.v1.TestAlertRequest): Promise<string> {
  const name = target?.name
  checkTargetName(name)
  hexId(requestId, 'request_id')
  requireSenders(deps)
  // A storage machine must not receive the secrets.
  if (!sendersOf(deps).includes(machine) || deps.machineRequests === undefined)
    throw new StoreError('NOT_FOUND', `machine ${quote(machine)} sends no alerts`)
  const json = target?.settings || storedSettings(deps, name)
  if (json === undefined) throw noSuchTarget(name)
  const input = { requestId, name, settings: settingsOf(json) }
  return await deps.machineRequests.ask(machine, 'testAlert', input).catch((error: unknown) => {
    if (isStoreError(error) && (error.code === 'CONDITION_FAILED' || error.code === 'TIMEOUT')) return error.message
    throw error
  })
}

/** `barrier` resolves when everything acknowledged before the call is applied locally. */
export function createAlertCalls(deps: HandlerDeps, barrier: (caller: Caller) => Promise<void>): AlertCalls {
  const now = (): number => deps.env.clock.wallMs()
  return {
    putAlertTarget: async ({ name, settings: json, replace, isTested }, ticket, caller) => {
      checkTargetName(name)
      const settings = settingsOf(json)
      requireSenders(deps)
      const key = requireSecured(deps)
      const nonce = key.entropy.bytes(nonceBytes)
      const sealed = seal(key, 'alert', name, nonce, utf8(JSON.stringify(settings)))
      const incarnation = deps.replicator.clusterIncarnation()
      const target = { name, id: toHex(nonce), ...describeTarget(settings), isTested, incarnation }
      const secret = { sealed, masterKeyCheck: key.check }
      return finish(proposeTo(deps, { kind: 'putAlertTarget', nowMs: now(), target, secret, replace }, ticket, caller))
    },
    removeAlertTarget: async ({ name }, ticket, caller) => {
      checkTargetName(name)
      return finish(proposeTo(deps, { kind: 'removeAlertTarget', nowMs: now(), name }, ticket, caller))
    },
    listAlerts: async (request, _ticket, caller) => {
      boundedCount(request.compare, 'compare', 0, alertLimits.targetsMax)
      requireLeader(deps)
      await barrier(caller)
      return list(deps, request)
    },
    testAlert: async (request, _ticket, caller) => {
      await barrier(caller)
      return { error: await caller.wait(test(deps, request)) }
    },
    muteAlert: async ({ code, forMs }, ticket, caller) => {
      if (adviceOf(code) === undefined)
        throw new StoreError(
          'INVALID_ARGUMENT',
          `${quote(code)} is not a health code: see docs/reference/health-codes.md`,
        )
      if (forMs > alertLimits.muteMsMax) throw new StoreError('INVALID_ARGUMENT', 'a mute lasts at most 365 days')
      return finish(proposeTo(deps, { kind: 'muteAlert', nowMs: now(), code, fromMs: now(), forMs }, ticket, caller))
    },
    resumeAlerts: async (_request, ticket, caller) => {
      const incarnation = deps.replicator.clusterIncarnation()
      return finish(proposeTo(deps, { kind: 'resumeAlerts', nowMs: now(), incarnation }, ticket, caller))
    },
  }
}

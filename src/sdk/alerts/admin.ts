/** Implements `store.admin.alerts`. The servers send the tests, because only their routes matter. */

import { toHex } from '../../base/bytes.ts'
import { checkedTarget, checkTargetName, noSuchTarget, targetExists } from '../../model/alerts/targets.ts'
import { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { within } from '../call/scope.ts'
import { checkText, checkWholeNumber } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { AlertsAdmin, AlertTargetEntry, AlertTest } from './types.ts'

/** The leader waits 20 s for the machine. */
const testAttemptMs = 25_000
/** More attempts with a wrong password could lock the account. */
const sendersMax = 3

interface Asking {
  readonly env: Pick<Env, 'entropy'>
  readonly meta: MetaCaller
  readonly signal: AbortSignal
}

/** `settings` is JSON. Without it, the stored target is meant. */
type Tested = { readonly name: string; readonly settings?: string }

async function testFrom({ env, meta, signal }: Asking, target: Tested, machine: string): Promise<AlertTest> {
  const request = { target, machine, requestId: toHex(env.entropy.bytes(16)) }
  const { error } = await meta.call('testAlert', request, { signal, attemptMs: testAttemptMs })
  return { target: target.name, machine, error }
}

/** Asks one machine after the other, until one has delivered the test. */
export async function proveTarget(asking: Asking, target: Tested, machines: readonly string[]): Promise<AlertTest[]> {
  const tests: AlertTest[] = []
  // Without a machine, the leader says why there is none.
  for (const machine of machines.length === 0 ? [''] : machines.slice(0, sendersMax)) {
    const test = await testFrom(asking, target, machine)
    tests.push(test)
    if (test.error === '') return tests
  }
  const [senders, errors] = [tests.map(({ machine }) => machine), new Set(tests.map(({ error }) => error))]
  const problem = `alert target ${target.name} was not saved, because its test failed on machine ${senders.join(', ')}`
  throw new StoreError('CONDITION_FAILED', `${problem}: ${[...errors].join('; ')}`)
}

function entryOf({
  name,
  kind,
  destination,
  state,
  deliveredMs,
  error,
}: holdfast.v1.AlertTargetEntry): AlertTargetEntry {
  return { name, kind, destination, state, deliveredMs: deliveredMs || null, error } as AlertTargetEntry
}

export function createAlertsAdmin(env: Env, meta: MetaCaller): AlertsAdmin {
  const { clock } = env
  return {
    list: (options = {}) =>
      within(clock, options, 'list the alert targets', async (signal) => {
        const { targets, mutes } = await meta.call('listAlerts', {}, { signal })
        return { targets: targets.map(entryOf), mutes: mutes.map(({ code, untilMs }) => ({ code, untilMs })) }
      }),
    add: (name, settings, options = {}) =>
      within(clock, options, 'add the alert target', async (signal) => {
        checkTargetName(name)
        const target = { name, settings: JSON.stringify(checkedTarget(settings)), replace: options.replace === true }
        const { targets, machines } = await meta.call('listAlerts', {}, { signal })
        if (!target.replace && targets.some((one) => one.name === name)) throw targetExists(name)
        const tests = await proveTarget({ env, meta, signal }, target, machines)
        await meta.call('putAlertTarget', { ...target, isTested: true }, { signal })
        return tests
      }),
    remove: (name, options = {}) =>
      within(clock, options, 'remove the alert target', async (signal) => {
        checkTargetName(name)
        await meta.call('removeAlertTarget', { name }, { signal })
      }),
    test: (only, options = {}) =>
      within(clock, options, 'test the alert targets', async (signal) => {
        if (only !== undefined) checkTargetName(only)
        const { targets, machines } = await meta.call('listAlerts', {}, { signal })
        const chosen = targets.filter(({ name }) => name === (only ?? name))
        if (only !== undefined && chosen.length === 0) throw noSuchTarget(only)
        if (chosen.length === 0)
          throw new StoreError('NOT_FOUND', 'there is no alert target: see docs/operating/alerts.md')
        const tests: AlertTest[] = []
        for (const { name } of chosen)
          tests.push(...(await Promise.all(machines.map((one) => testFrom({ env, meta, signal }, { name }, one)))))
        return tests
      }),
    mute: (code, forMs, options = {}) =>
      within(clock, options, 'mute the health code', async (signal) => {
        checkText(code, 'the health code')
        checkWholeNumber(forMs, 'forMs')
        await meta.call('muteAlert', { code, forMs }, { signal })
      }),
    resume: (options = {}) =>
      within(clock, options, 'resume the alerts', async (signal) => {
        await meta.call('resumeAlerts', {}, { signal })
      }),
  }
}

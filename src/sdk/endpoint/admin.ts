/** Implements `store.admin.endpoint`. */

import { checkedSetting } from '../../core/endpoint/checks.ts'
import {
  endpointHosts,
  type EndpointSetting,
  isSameSetting,
  noEndpoint,
  setCommand,
  settingOf,
} from '../../model/endpoint/setting.ts'
import { StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { pick } from '../call/required-fields.ts'
import { sleep, within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { EndpointAdmin, EndpointChange, EndpointStatus } from './types.ts'

/** The leader waits up to 28 s for the machines. */
const attemptMs = 33_000
const holderMs = 15_000
const pollMs = 250

export function endpointOf(status: holdfast.v1.EndpointStatus): EndpointStatus {
  return {
    setting: settingOf(status.setting),
    ...pick(status, 'url', 'consoleUrl', 'holders', 'standbys', 'isSuspended', 'warnings'),
  }
}

function changed(before: EndpointSetting, change: EndpointChange): EndpointSetting {
  const fields = Object.keys(noEndpoint)
  const given = Object.entries({ ...change }).filter(([, value]) => value !== undefined)
  if (given.length === 0 || given.some(([field]) => !fields.includes(field)))
    throw new StoreError('INVALID_ARGUMENT', `a change of the endpoint has some of the fields ${fields.join(', ')}`)
  const { trustedProxies, ...texts } = { ...before, ...Object.fromEntries(given) }
  for (const [field, value] of Object.entries(texts)) checkText(value, field)
  if (!Array.isArray(trustedProxies)) throw new StoreError('INVALID_ARGUMENT', 'trustedProxies must be an array')
  for (const range of trustedProxies) checkText(range, 'a trusted proxy')
  return checkedSetting({ ...texts, trustedProxies })
}

export function changeWarnings(before: EndpointSetting, now: EndpointSetting, change: EndpointChange): string[] {
  const dropped = endpointHosts(before).filter((host) => !endpointHosts(now).includes(host))
  const warnings: string[] = []
  if (dropped.length > 0)
    warnings.push(`clients can no longer use ${dropped.join(' or ')}. To go back: ${setCommand(before, now)}`)
  if ((change.address || change.name) && change.url === undefined && now.url !== '') {
    const command = setCommand(noEndpoint, { ...now, address: '', name: '' })
    warnings.push(`links still use ${now.url}. If that proxy is gone: ${command}`)
  }
  return warnings
}

/** Has the servers check a setting before it is stored. Resolves to warnings. */
export async function checkOnServers(
  meta: MetaCaller,
  setting: EndpointSetting,
  force: boolean,
  signal: AbortSignal,
): Promise<string[]> {
  return (await meta.call('checkEndpoint', { setting: settingOf(setting), force }, { signal, attemptMs })).warnings
}

/** Resolves to warnings. */
async function untilUsed(meta: MetaCaller, setting: EndpointSetting, signal: AbortSignal): Promise<string[]> {
  const request = { setting: settingOf(setting), waits: true }
  return (await meta.call('checkEndpoint', request, { signal, attemptMs })).warnings
}

/** Waits until the servers use the stored setting, and one of them holds its address. */
export async function untilInEffect(
  clock: Env['clock'],
  meta: MetaCaller,
  setting: EndpointSetting,
  signal: AbortSignal,
): Promise<EndpointStatus> {
  const late = await untilUsed(meta, setting, signal)
  for (const endMs = clock.monotonicMs() + holderMs; ; await sleep(clock, pollMs, signal)) {
    const reply = await meta.call('getEndpoint', {}, { signal })
    if (reply.isSettling && clock.monotonicMs() < endMs) continue
    const status = endpointOf(reply)
    const isWell = status.setting.address === '' || status.holders.length > 0
    const unheld = isWell ? [] : ['no machine has taken the address yet: the servers keep trying']
    return { ...status, warnings: [...late, ...status.warnings, ...unheld] }
  }
}

export function createEndpointAdmin({ clock }: Env, meta: MetaCaller): EndpointAdmin {
  const get = async (signal: AbortSignal): Promise<EndpointStatus> =>
    endpointOf(await meta.call('getEndpoint', {}, { signal }))
  return {
    get: (options = {}) => within(clock, options, 'read the address', get),
    url: (options = {}) =>
      within(
        clock,
        options,
        'read the public URL',
        async (signal) => (await meta.call('whoAmI', {}, { signal })).publicUrl,
      ),
    set: (change, options = {}) =>
      within(clock, options, 'set the address', async (signal) => {
        // Bad input needs no cluster.
        changed(noEndpoint, change)
        const stored = await get(signal)
        // A copy that gets a name of its own must not inherit the original's address.
        const before = stored.isSuspended ? noEndpoint : stored.setting
        const setting = settingOf(changed(before, change))
        const checked = await checkOnServers(meta, setting, options.force === true, signal)
        await meta.call('setEndpoint', setting, { signal })
        const status = await untilInEffect(clock, meta, setting, signal)
        const warnings = [...checked, ...status.warnings, ...changeWarnings(before, setting, change)]
        return { ...status, warnings: [...new Set(warnings)] }
      }),
    installCertificate: (bundle, options = {}) =>
      within(clock, options, 'install the certificate', async (signal) => {
        checkText(bundle, 'the certificate')
        const { machines, failures } = await meta.call('installCertificate', { bundle }, { signal, attemptMs })
        return { machines: [...machines], failures: [...failures] }
      }),
    remove: (options = {}) =>
      within(clock, options, 'remove the address', async (signal) => {
        const { setting } = await get(signal)
        if (isSameSetting(setting, noEndpoint)) return setting
        await meta.call('setEndpoint', settingOf(noEndpoint), { signal })
        await untilUsed(meta, noEndpoint, signal)
        return setting
      }),
  }
}

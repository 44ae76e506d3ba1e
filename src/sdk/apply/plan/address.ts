/** Plans the address. */

import { checkedSetting } from '../../../core/endpoint/checks.ts'
import { endpointHosts, isSameSetting, noEndpoint, settingOf } from '../../../model/endpoint/setting.ts'
import { changeWarnings, checkOnServers } from '../../endpoint/admin.ts'
import type { Observed } from '../observe.ts'
import { addressParts, type WantedAddress } from '../read/address.ts'
import type { Plan } from './plan.ts'

export function planAddress(
  plan: Plan,
  { field, change }: WantedAddress,
  { endpoint }: Observed,
  force: boolean,
): void {
  if (endpoint === undefined || Object.keys(change).length === 0) return
  const { setting: stored, isSuspended } = endpoint
  // A restored copy must not inherit the original's address, nor take it because it got the original's file.
  const before = isSuspended ? noEndpoint : stored
  const setting = field.check(() => checkedSetting({ ...before, ...change }))
  const isRemoved = isSameSetting(setting, noEndpoint)
  if (isSuspended && endpointHosts(setting).some((host) => endpointHosts(stored).includes(host))) {
    const advice = 'run "holdfast takeover" if it replaces the original, or give another address'
    field.fail(`this restored cluster does not use the original's address: ${advice}`, 'CONDITION_FAILED')
  }
  if (isSameSetting(setting, stored) && (isRemoved || !isSuspended)) return
  const action = isRemoved ? 'remove' : isSameSetting(before, noEndpoint) ? 'create' : 'update'
  const differs = plan.change(action, 'address', '')
  for (const [name, part] of Object.entries(addressParts))
    differs(name, String(before[part]) || null, String(setting[part]) || null)
  plan.call(field, 'setEndpoint', settingOf(setting))
  plan.warn(field, changeWarnings(before, setting, change))
  if (isRemoved) return
  plan.test(field, async ({ meta, mayWrite, signal, onWarning }) => {
    if (!mayWrite) for (const warning of await checkOnServers(meta, setting, force, signal)) onWarning(warning)
  })
}

/** Whether a running machine may restart for other options. The cluster judges it as for `machine maintain`. */

import { asStoreError, StoreError } from '../../model/errors.ts'
import type { MachinesAdmin } from '../../sdk/machines/types.ts'

/** With fewer machines every restart is an outage, so waiting would not help. */
const machinesMin = 3
const listMs = 10_000

/**
 * Throws CONDITION_FAILED if the cluster needs the machine now. Resolves to a warning if the cluster cannot tell,
 * because the restart may be the cure for that, as after a change of addresses.
 */
export async function checkRestart(
  admin: Pick<MachinesAdmin, 'list' | 'stopHarms'>,
  name: string,
): Promise<string | undefined> {
  let harms: string[]
  try {
    const { machines } = await admin.list({ timeoutMs: listMs, adaptiveTimeout: true })
    if (machines.length < machinesMin) return undefined
    harms = await admin.stopHarms(name)
  } catch (error) {
    return uncheckedRestart(name, asStoreError(error, 'ask the cluster').message)
  }
  if (harms.length === 0) return undefined
  const advice = 'wait for repair or for other machines, or give --yes'
  throw new StoreError('CONDITION_FAILED', `not done: restart ${name}: without it, ${harms.join('; ')}: ${advice}`)
}

export function uncheckedRestart(name: string, cause: string): string {
  return `machine ${name} restarts without a check that the cluster can spare it: ${cause}`
}

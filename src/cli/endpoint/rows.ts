/** The endpoint in `status`, `address show` and the console. */

import type { EndpointStatus } from '../../sdk/endpoint/types.ts'
import { showName } from '../format.ts'

function showAddress({ setting: { address }, holders, isSuspended }: EndpointStatus): string {
  if (isSuspended) return `${address && `${address}, `}suspended after a restore`
  const machines = holders.length === 0 ? 'no machine' : `machine${holders.length > 1 ? 's' : ''} ${holders.join(', ')}`
  return address && `${address}, held by ${machines}`
}

export function endpointRows(status: EndpointStatus): [name: string, text: string][] {
  const rows: [string, string][] = [
    ['address', showAddress(status)],
    ['standby', status.standbys.join(', ')],
    ['S3', status.url],
    ['console', status.consoleUrl],
    ['proxies', status.isSuspended ? '' : status.setting.trustedProxies.join(', ')],
    ...status.warnings.map((text): [string, string] => ['warning', showName(text)]),
  ]
  return rows.filter(([, text]) => text !== '')
}

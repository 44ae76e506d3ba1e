/** The calls for the security mode and node certificates. */

import { StoreError } from '../../../model/errors.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'

const unsupported = (): Promise<never> =>
  Promise.reject(new StoreError('INCOMPATIBLE_VERSION', 'this meta node does not support the call'))

export function createSecurityCalls(
  _deps: HandlerDeps,
): Pick<MetaCalls, 'securityStatus' | 'setSecurityMode' | 'revokeCertificate'> {
  return { securityStatus: unsupported, setSecurityMode: unsupported, revokeCertificate: unsupported }
}

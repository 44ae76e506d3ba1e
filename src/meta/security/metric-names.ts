/** Decides whether a node's metrics may hold names (security rule 4). */

import type { NodeSecurity } from '../../ports/security/node-security.ts'

/** In mode `off`, every caller may see every name. */
export function metricsShowNames(security: NodeSecurity | undefined): boolean {
  return security === undefined || security.mode() === 'off' || security.hasMetricsToken === true
}

/** Readiness of a storage node as seen in the leader's status. The node's own /readyz reports the same. */

import type { StatusNode } from '../api/admin-types.ts'

/**
 * True when the node has reported to the current leader. Health alone is not enough: a new leader shows the stored
 * health until it notices that the node is missing.
 */
export function isAttached({ health, disks }: Pick<StatusNode, 'health' | 'disks'>): boolean {
  return health === 'up' && disks.some(({ heard }) => heard)
}

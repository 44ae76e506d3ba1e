/**
 * When a storage node is there, for everybody who waits for one and asks the leader. A node that is asked itself says the same on
 * /readyz.
 */

import type { StatusNode } from '../api/admin-types.ts'

/**
 * True when the leader of now has the node with it. Its health alone does not say so: a new leader believes what the metadata said
 * before, until it misses the node.
 */
export function isAttached({ health, disks }: Pick<StatusNode, 'health' | 'disks'>): boolean {
  return health === 'up' && disks.some(({ heard }) => heard)
}

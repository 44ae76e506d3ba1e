/** The cluster's capacity in one line, for `status` and the console. */

import { sumSpace } from '../../model/disks/space.ts'
import type { StatusNode } from '../../sdk/api/admin-types.ts'
import { plural, showBytes } from '../format.ts'

/** Counts the nodes that are not down. */
export function showSpace(nodes: readonly StatusNode[]): string {
  const disks = nodes
    .filter(({ health }) => health !== 'down')
    .flatMap((node) => node.disks.filter(({ heard, state }) => heard && state !== 'failed'))
  if (disks.length === 0) return 'unknown'
  const { filesystems, capacityBytes, freeForNewBytes } = sumSpace(disks)
  // Older nodes do not name their filesystems, so those may be counted more than once.
  const isExact = disks.length === 1 || disks.every(({ filesystem }) => filesystem !== '')
  const free = `${showBytes(freeForNewBytes)} free of ${showBytes(capacityBytes)} on ${plural(filesystems, 'filesystem')}`
  return isExact ? free : `at most ${free}`
}

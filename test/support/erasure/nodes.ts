/** Clusters for the tests of erasure schemes. */

import type { NodeDisks } from '../../../src/core/placement/spread.ts'

/** Zones with these numbers of nodes, each on its own machine. */
export function inZones(sizes: readonly number[]): NodeDisks[] {
  return sizes.flatMap((length, zone) =>
    Array.from({ length }, (_, i) => ({ zone: `z${zone}`, machine: `m${zone}-${i}`, node: `s${zone}-${i}`, disks: 1 })),
  )
}

/** One zone of machines with these numbers of nodes. */
export function onMachines(sizes: readonly number[]): NodeDisks[] {
  return inZones(sizes).map(({ zone, node }) => ({ zone: 'z', machine: zone, node, disks: 1 }))
}

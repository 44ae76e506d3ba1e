/**
 * The objects that still fit at full protection, with replicas and with the erasure coding scheme that is in use or
 * would fit. Disks that are down count only if the others cannot hold all replicas, and never for stripes.
 */

import { fitsIn, layoutIn, machinesSurvived, placedScheme, sizesOf } from '../../../core/erasure/layout.ts'
import { offeredScheme } from '../../../core/erasure/tolerance.ts'
import { spanOf } from '../../../core/placement/spread.ts'
import { type FreePlace, usableBytes } from '../../../core/space/usable.ts'
import { diskStripesVersion, formatScheme } from '../../../model/erasure/scheme.ts'
import { copiesDefault } from '../../../model/limits.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { dataPools, reclaimableBytes } from './pools.ts'
import type { GarbageUsage } from './usage.ts'

/** Disks on one filesystem share its free space equally. Deleted data that yields counts as free. */
function freeDisks(topology: Topology, usage: GarbageUsage, isEmptied: boolean): FreePlace[] {
  return dataPools(topology, usage)
    .pools.flatMap(({ disks }) => disks)
    .map((disk) => {
      const { node } = disk.record
      const share = Math.floor(disk.freeForNewBytes / Math.max(1, topology.filesystems.groupOf(disk).length))
      const zone = topology.nodes.get(node)?.record.zone ?? ''
      const freedBytes = isEmptied ? disk.compactableBytes + disk.liveBytes : reclaimableBytes([disk], usage)
      return { zone, machine: disk.machine, node, freeBytes: share + freedBytes }
    })
}

function byNode(disks: readonly FreePlace[]): FreePlace[] {
  const nodes = new Map<string, FreePlace>()
  for (const disk of disks)
    nodes.set(disk.node, { ...disk, freeBytes: disk.freeBytes + (nodes.get(disk.node)?.freeBytes ?? 0) })
  return [...nodes.values()]
}

/** Undefined while a node has not reported its disks to this leader. `isEmptied`: as if nothing were stored yet. */
export async function usableSpace(
  { queries, config, version }: LeaderContext,
  topology: Topology,
  usage: GarbageUsage,
  isEmptied = false,
): Promise<holdfast.v1.UsableSpace.$Properties | undefined> {
  const coded = (await queries.erasureBuckets()).map(({ record }) => record).filter(({ policy }) => policy.length > 0)
  const { nodes } = topology.members
  const all = freeDisks(topology, usage, isEmptied)
  if (all.length === 0 || byNode(all).length < nodes.length) return undefined
  const disks = all.filter(({ node }) => topology.nodes.get(node)?.health !== 'down')
  const replicas = Math.min(topology.limited(copiesDefault), all.length)
  const holdsReplicas = (['zone', 'machine', 'node'] as const).every(
    (level) => spanOf(disks, level) >= Math.min(replicas, spanOf(all, level)),
  )
  const replicaDisks = holdsReplicas && disks.length >= replicas ? disks : all
  const replicated = { replicas, bytes: usableBytes(replicaDisks, { width: replicas, data: 1, perDomain: 1 }) }
  if (config.placement.scatterWidth > 0) return replicated
  const inUse = coded.toSorted((a, b) => b.codedBytes - a.codedBytes)[0]?.policy[0]
  const scheme = inUse ? placedScheme(nodes, inUse, version) : offeredScheme(nodes, diskStripesVersion)
  if (scheme === undefined || !fitsIn(nodes, scheme)) return replicated
  const { k, m, unit } = scheme
  const up = nodes.filter(({ node }) => disks.some((disk) => disk.node === node))
  const survivesMachines = machinesSurvived(layoutIn(nodes, scheme), m)
  if (!fitsIn(up, scheme) || machinesSurvived(layoutIn(up, scheme), m) < survivesMachines) return replicated
  const bytes = usableBytes(unit === 'disk' ? disks : byNode(disks), { width: k + m, data: k, perDomain: m })
  if (k + m >= k * replicas || disks.length < k + m) return replicated
  const machines = sizesOf(nodes, 'machine').length
  const erasure = {
    scheme: formatScheme(scheme),
    bytes,
    buckets: coded.map(({ name }) => name),
    needsUpgrade: unit === 'disk' && version < diskStripesVersion,
    survivesMachines: machines > 1 ? survivesMachines : 0,
    replicasSurviveMachines: Math.min(machines, replicas) - 1,
  }
  return { ...replicated, erasure }
}

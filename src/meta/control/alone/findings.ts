/** WRITING_ALONE: since when a server takes puts alone, and how much exists only there. */

import { formatDate } from '../../../core/auth/dates.ts'
import type { StorageMachine } from '../../../core/machines/alone.ts'
import type { AlonePeriod } from '../../../core/meta/alone/schema.ts'
import { showBytes } from '../../../model/disks/space.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import type { Topology } from '../nodes/topology.ts'
import { comesBack } from '../nodes/views.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type PlacementCounts, readCounts } from '../summaries/read.ts'

/** A replica on a disk that may return still exists. Deleted objects count until their chunks are released. */
function bytesOnlyOn({ disks }: Topology, { chunks }: PlacementCounts, machine: string): number {
  let bytes = 0
  for (const count of chunks) {
    if (count.use !== 'replicated' || count.copies === 1) continue
    const existing = count.disks.flatMap((number) => disks.get(number) ?? []).filter(comesBack)
    if (existing.length > 0 && existing.every((disk) => disk.machine === machine)) bytes += count.bytes
  }
  return bytes
}

function isAway(machine: string, machines: readonly StorageMachine[]): boolean {
  return machines.some(({ name, presence }) => name === machine && presence === 'away')
}

function adviceFor({ machine, isWriting }: AlonePeriod, machines: readonly StorageMachine[]): string {
  if (isAway(machine, machines)) return `start ${machine}, because those objects cannot be read without it`
  if (!isWriting) return `keep ${machine} running until repair has copied them`
  const other = machines.find(({ name }) => name !== machine)
  return `keep ${machine} running, and ${other === undefined ? 'join a second server' : `bring ${other.name} or its disks back`}`
}

export async function aloneFindings(
  context: LeaderContext,
  topology: Topology,
  machines: readonly StorageMachine[],
): Promise<HealthFinding[]> {
  if (topology.pair.periods.length === 0) return []
  const counts = await readCounts(context)
  return topology.pair.periods.map((period) => {
    const { machine, sinceMs, isWriting } = period
    const since = `${formatDate(sinceMs).slice(0, 19).replace('T', ' ')} UTC`
    const amount = counts === undefined ? 'its new objects' : showBytes(bytesOnlyOn(topology, counts, machine))
    // The period stays open while no server takes puts.
    const state = isWriting && !isAway(machine, machines) ? 'writes alone since' : 'wrote alone from'
    const cause = `machine ${machine} ${state} ${since}; ${amount} exist only there`
    const text = withAdvice(cause, adviceFor(period, machines))
    return { code: 'WRITING_ALONE', severity: 'warning', subjects: [machine], ...text }
  })
}

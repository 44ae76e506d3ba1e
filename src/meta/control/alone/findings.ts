/** WRITING_ALONE: since when a server takes puts alone, and how much exists only there. */

import { formatDate } from '../../../core/auth/dates.ts'
import type { StorageMachine } from '../../../core/machines/alone.ts'
import type { AlonePeriod } from '../../../core/meta/alone/schema.ts'
import { showBytes } from '../../../model/disks/space.ts'
import { type HealthFinding, withAdvice } from '../../../model/health-codes.ts'
import type { Topology } from '../nodes/topology.ts'
import type { LeaderContext } from '../runtime/leader-context.ts'
import { type PlacementCounts, readCounts } from '../summaries/read.ts'
import { onlyThere } from './only-there.ts'

function bytesOnlyOn(topology: Topology, counts: PlacementCounts, machine: string): number {
  const { live, kept, stripes } = onlyThere(topology, counts, machine)
  return live + kept + stripes
}

function isAway(machine: string, machines: readonly StorageMachine[]): boolean {
  return machines.some(({ name, presence }) => name === machine && presence === 'away')
}

function adviceFor({ machine, isWriting }: AlonePeriod, machines: readonly StorageMachine[]): string {
  if (isAway(machine, machines)) return `start ${machine}, because those objects cannot be read without it`
  const other = machines.find(({ name }) => name !== machine)
  if (!isWriting && other !== undefined && other.presence !== 'away')
    return `keep ${machine} running until repair has copied them`
  return `keep ${machine} running, and ${other === undefined ? 'join a second server' : `bring ${other.name} or its disks back`}`
}

export async function aloneFindings(
  context: LeaderContext,
  topology: Topology,
  machines: readonly StorageMachine[],
): Promise<HealthFinding[]> {
  if (topology.pair.periods.length === 0) return []
  const counts = await readCounts(context)
  // An operator who has removed both other machines may want to stay with one. A warning would then never end.
  const isOnlyMachine = machines.length < 2 && context.points.machines().length < 2 && !topology.pair.hasWitness
  const severity = isOnlyMachine ? 'notice' : 'warning'
  return topology.pair.periods.map((period) => {
    const { machine, sinceMs, isWriting } = period
    const since = `${formatDate(sinceMs).slice(0, 19).replace('T', ' ')} UTC`
    const amount = counts === undefined ? 'its new objects' : showBytes(bytesOnlyOn(topology, counts, machine))
    // The period stays open while no server takes puts.
    const state = isWriting && !isAway(machine, machines) ? 'writes alone since' : 'wrote alone from'
    const cause = `machine ${machine} ${state} ${since}; ${amount} exist only there`
    const text = withAdvice(cause, adviceFor(period, machines))
    return { code: 'WRITING_ALONE', severity, subjects: [machine], ...text }
  })
}

/** Decides whether a whole machine is down, from what the meta leader knows about its processes. */

import type { MachineId } from '../../model/ids.ts'
import type { ProcessRole } from '../../model/disks/machine.ts'

export interface MachineProcess {
  readonly role: ProcessRole
  readonly id: string
  readonly machine: MachineId
  /** `unknown`: it still has time to report to a new leader. `stopped`: in maintenance, or after a clean stop. */
  readonly state: 'running' | 'unknown' | 'stopped' | 'silent'
}

/**
 * The machines on which every process is silent, sorted. One silent process does not show whether its machine has failed,
 * so it counts only on a machine for which `isTracked` is true.
 */
export function downMachines(
  processes: readonly MachineProcess[],
  isTracked: (machine: MachineId) => boolean,
): MachineId[] {
  const machinesOf = (role: ProcessRole): number =>
    new Set(processes.flatMap((one) => (one.role === role ? one.machine : []))).size
  // After the reboot of a single host, the containers that have not started yet look like another machine.
  if (machinesOf('storage') < 2 && machinesOf('meta') < 2) return []
  const spared = new Set(processes.flatMap(({ machine, state }) => (state === 'silent' ? [] : machine)))
  const counts = new Map<MachineId, number>()
  for (const { machine } of processes) if (!spared.has(machine)) counts.set(machine, (counts.get(machine) ?? 0) + 1)
  return [...counts].flatMap(([machine, count]) => (count > 1 || isTracked(machine) ? machine : [])).sort()
}

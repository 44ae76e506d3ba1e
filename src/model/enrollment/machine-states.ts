/** The states that `holdfast machine ls` shows, and the choices of the other machine commands. */

/** `degraded`: some of its nodes are down. `starting`: it has joined, and no node of it has registered yet. */
export const machineStates = ['up', 'degraded', 'down', 'starting', 'maintenance', 'leaving'] as const
export type MachineState = (typeof machineStates)[number]

/** `joining`: it is chosen, and does not vote yet. `lost`: its directory or certificate is gone. */
export const machineMemberStates = ['leader', 'follower', 'witness', 'joining', 'down', 'lost'] as const
export type MachineMemberState = (typeof machineMemberStates)[number]

export const memberCounts: readonly number[] = [3, 5]

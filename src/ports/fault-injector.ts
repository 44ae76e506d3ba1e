/**
 * Injects faults into a cluster's nodes for drills. `act` resolves when the action has taken effect: a killed process
 * is gone, a started one is ready. Callers request only the actions in `abilities`.
 */

/**
 * Faults and what undoes them: `kill` (SIGKILL) and `stop` (clean) by `start`; `pause` (SIGSTOP) by `resume`; `cut`
 * (network) by `heal`; `fill` (disks) by `empty`; `slow` (disks) by `quicken`. `corrupt` flips bits in replicas, which
 * only repair undoes.
 */
export const faultActions = [
  'kill',
  'stop',
  'start',
  'pause',
  'resume',
  'cut',
  'heal',
  'fill',
  'empty',
  'slow',
  'quicken',
  'corrupt',
] as const
export type FaultAction = (typeof faultActions)[number]

export interface Damage {
  /** How many of the pieces were found. */
  readonly count: number
  /** Just before the first bit was flipped, milliseconds since 1970 UTC. */
  readonly atMs: number
}

export interface FaultInjector {
  readonly abilities: ReadonlySet<FaultAction>
  /** When the last fault began, on the clock of its machine. Only if `act` can take much longer than the fault itself. */
  readonly injectedMs?: number
  /** Acts on all `nodes` as simultaneously as possible. */
  act(action: Exclude<FaultAction, 'corrupt'>, nodes: readonly string[]): Promise<void>
  /** Flips a bit of each piece of content that a disk of the node holds. */
  corrupt(node: string, pieces: readonly Uint8Array[]): Promise<Damage>
  /** CPU time of each node's process, in milliseconds. Never rejects: nodes that do not answer are left out. */
  cpuMs(): Promise<ReadonlyMap<string, number>>
}

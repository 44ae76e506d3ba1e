/**
 * Hands on the machines of a cluster: what a drill may do to its nodes on purpose.
 *
 * `act` resolves when it is done: a killed process is gone, a started one is ready for work. Not promised: that every kind of
 * hands can do everything. What is not in `abilities` is never asked for.
 */

/**
 * What can be done to a node, and how it is undone. `kill` (SIGKILL) and `stop` (in order) by `start`; `pause` (SIGSTOP) by
 * `resume`; `cut` (its network) by `heal`; `fill` (its disks have no room) by `empty`; `slow` (its disks) by `quicken`.
 * `corrupt` flips bits of replicas on its disks, and only the store undoes that.
 */
export const handActions = [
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
export type HandAction = (typeof handActions)[number]

export interface Damage {
  /** How many of the pieces were found. */
  readonly count: number
  /** Just before the first bit was flipped, milliseconds since 1970 UTC. */
  readonly atMs: number
}

export interface Hands {
  readonly abilities: ReadonlySet<HandAction>
  /** Does it to all `nodes` at once, or as near to it as can be. */
  act(action: Exclude<HandAction, 'corrupt'>, nodes: readonly string[]): Promise<void>
  /** Flips a bit of each piece of content that a disk of the node holds. */
  corrupt(node: string, pieces: readonly Uint8Array[]): Promise<Damage>
  /** Processor time of each node's process so far, in milliseconds. Never rejects: nodes that do not answer are left out. */
  cpuMs(): Promise<ReadonlyMap<string, number>>
}

/** Decides what a start of `holdfast server` does, from its flags and from what the data directory remembers. */

import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { restartCommand } from './assign-disks.ts'
import type { SavedState } from './saved-state.ts'

export type Action = 'init' | 'join' | 'restore' | 'restart'

/** Undefined: the flag was not given. */
interface Flags {
  readonly dir: string
  readonly start: Exclude<Action, 'restart'> | undefined
  readonly name?: string | undefined
  readonly zone?: string | undefined
}

export function interrupted(dir: string, unfinished: SavedState['current']['unfinished']): StoreError {
  const flags = unfinished === 'archive' ? '--restore --from' : `--${unfinished}`
  return new StoreError('USAGE', `the ${flags} in ${dir} was interrupted: run it again`)
}

/** Throws USAGE. */
export function actionOf({ dir, start }: Flags, state: SavedState, hasJoined: boolean): Action {
  const { unfinished, refusal } = state.current
  if (start === 'restore') return start
  if (unfinished === 'init' ? !hasJoined && start !== 'init' : unfinished !== undefined)
    throw interrupted(dir, unfinished)
  if (hasJoined && start === undefined && (unfinished === 'init' || !state.exists)) {
    const fromDisks = `If its disks have a server.json, name them all in "${restartCommand(dir, ['DISKS'])}"`
    const again = 'Otherwise start it with the whole command of its first start, which keeps its data'
    throw new StoreError('USAGE', `${dir} has no saved options. ${fromDisks}. ${again}`)
  }
  if (hasJoined) return start === 'join' && refusal !== undefined ? start : 'restart'
  if (start !== undefined) return start
  const ways = 'check that it is mounted, or give --init to create a cluster, or --join HOST to join one'
  throw new StoreError('USAGE', `${dir} belongs to no cluster: ${ways}`)
}

/** Throws USAGE if a flag contradicts both the cluster's record of this machine and the command with which it joined. */
export function checkUnchanged({ dir, name, zone }: Flags, assignment: Assignment, { current }: SavedState): void {
  const given = [
    ['machine', name, assignment.name],
    ['zone', zone, assignment.zone],
  ] as const
  for (const [flag, asked, recorded] of given) {
    if (asked === undefined || asked === recorded || asked === current.options[flag]) continue
    const advice = `That cannot change, so run "${restartCommand(dir, [])} --${flag} ${recorded}"`
    throw new StoreError('USAGE', `${dir} has joined with --${flag} ${recorded}, not ${asked}. ${advice}`)
  }
}

/**
 * A restart needs no token. One that is still there must not be of another cluster, or the user would believe in a join.
 * Throws WRONG_CLUSTER. The hash of another CA differs in nearly all digits, and that of a damaged token in few.
 */
export function checkTokenCluster(dir: string, caHash: string, trusted: readonly string[]): void {
  const sharedDigits = (hash: string): number => hash.split('').filter((digit, at) => digit === caHash[at]).length
  if (trusted.some((hash) => sharedDigits(hash) > hash.length / 2)) return
  const advice = `Start that cluster with "${restartCommand(dir, [])}", or join with another --data and other disks`
  throw new StoreError('WRONG_CLUSTER', `${dir} belongs to another cluster than the token. ${advice}`)
}

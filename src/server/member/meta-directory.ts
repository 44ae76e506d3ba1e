/**
 * The meta directory of a machine: whether it may be used, and what to do if not.
 *
 * Invariant: a directory is moved aside, never deleted. One from before a restore or a recovery stays in place until the
 * operator has decided, because it may hold changes that the cluster has lost.
 */

import { shellWord } from '../../base/shell-word.ts'
import { type Identity, readIdentity } from '../../meta/common/identity.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { restoreCommand } from '../../model/history/restore-commands.ts'
import type { DataDirectory } from '../directories.ts'

export const metaName = 'meta'

/** Undefined if the directory is empty. Throws CORRUPT, WRONG_CLUSTER or INCOMPATIBLE_VERSION. */
export function metaIdentity(data: DataDirectory, name: string = metaName): Promise<Identity | undefined> {
  return readIdentity(data.metaStores(name).files, `read ${data.path}/${name}`)
}

async function unusedName(data: DataDirectory, label: string): Promise<string> {
  const taken = await data.list()
  let name = `${metaName}.${label}`
  while (taken.includes(name)) name += '+'
  return name
}

/** Resolves to the new path. */
export async function moveMetaAside(data: DataDirectory, label: string): Promise<string> {
  const name = await unusedName(data, label)
  await data.rename(metaName, name)
  return `${data.path}/${name}`
}

/** True if no other member could replace this machine's. */
export function isOnlyMember({ member, members }: Pick<Assignment, 'member' | 'members'>): boolean {
  return member !== undefined && members.every(({ id }) => id === member.id)
}

export const witnessReturns = 'No data is lost. The witness returns under a new id as soon as both servers run'

/** This server may have written alone, and the other one's intact metadata is then the older. */
export function besideWitness(dir: string, { witnesses = [] }: Partial<Pick<Assignment, 'witnesses'>>): string[] {
  const advice = `If the other server says that this one has newer changes, stop it, and run "${restoreCommand(dir)}" here`
  return witnesses.length === 0 ? [] : [advice]
}

export function lostLine(
  dir: string,
  assignment: Pick<Assignment, 'member' | 'members'> & Partial<Pick<Assignment, 'role' | 'witnesses'>>,
): string {
  const problem = `the data of meta node ${assignment.member?.id} is missing from ${dir}/${metaName}`
  if (assignment.role === 'witness') return `${problem}. ${witnessReturns}`
  if (isOnlyMember(assignment)) return `${problem}. If it cannot be mounted again, run "${restoreCommand(dir)}"`
  if (!assignment.members.some(({ id }) => id === assignment.member?.id)) {
    return `the cluster continues without meta node ${assignment.member?.id}, and chooses a new member by itself`
  }
  return [
    `${problem}. It is replaced if the other members are a majority, so start their machines first`,
    ...besideWitness(dir, assignment),
    `If a majority has lost its data, run "${restoreCommand(dir)}" on one machine, if possible one that still has its own`,
  ].join('. ')
}

/** Throws DATA_LOST if the meta directory is from before the cluster reached `clusterIncarnation`. */
export async function checkNotOutdated(data: DataDirectory, clusterIncarnation: number): Promise<void> {
  const identity = await metaIdentity(data).catch(() => undefined)
  if (identity === undefined || identity.clusterId === '' || identity.clusterIncarnation >= clusterIncarnation) return
  const path = `${data.path}/${metaName}`
  const keep = `Only to set aside all that the cluster has written since, and continue with them, run "${restoreCommand(data.path, path)}"`
  const move = `mv ${shellWord(path)} ${shellWord(`${data.path}/${await unusedName(data, 'before-restore')}`)}`
  const problem = 'is from before the cluster was restored or recovered, and may hold changes that the cluster has lost'
  throw new StoreError(
    'DATA_LOST',
    `${path} ${problem}. To keep it aside and follow the cluster, run "${move}" while this server is stopped. ${keep}`,
  )
}

/**
 * `holdfast server --restore`: replaces the meta directory of a machine with that of a restored cluster.
 *
 * Invariants: the new directory gets its name only when it is complete. The old one is moved aside, never deleted.
 */

import { assert } from '../../base/assert.ts'
import { StoreError } from '../../model/errors.ts'
import { restoreCommand } from '../../model/history/restore-commands.ts'
import type { DataDirectory } from '../directories.ts'
import { metaIdentity, metaName, moveMetaAside } from '../member/meta-directory.ts'
import type { SavedState } from '../start/saved-state.ts'
import { OldDirectory } from './old-directory.ts'
import { type NodeRestore, type RestoredNode, type RestoreEnv, restoreNode } from './restore-node.ts'
import { surveyDisks } from './survey.ts'

const stagingName = 'meta.restoring'

export interface MachineRestore extends Omit<NodeRestore, 'current' | 'seen' | 'copy' | 'dir'> {
  readonly data: DataDirectory
  /** Gets `unfinished`, which the caller clears when the machine has joined the restored cluster. */
  readonly state: Pick<SavedState, 'current' | 'update'>
}

export interface RestoredMachine extends RestoredNode {
  /** Where the old meta directory is now. */
  readonly keptAside: string | undefined
}

/** Resolves to undefined if it has only finished an interrupted restore. Throws as `restoreNode` does. */
export async function restoreMachine(env: RestoreEnv, options: MachineRestore): Promise<RestoredMachine | undefined> {
  const { data, state, named } = options
  const isComplete = async (name: string): Promise<boolean> =>
    (await metaIdentity(data, name).catch(() => undefined))?.ready === true
  if (state.current.unfinished === 'restore') {
    if (await isComplete(stagingName)) await replaceDirectory(data)
    // The interrupted command may have had another source.
    if (named === undefined && (await isComplete(metaName))) return undefined
  }
  if (named === undefined) await checkNotJustRestored(options)
  const path = `${data.path}/${metaName}`
  const current = (await data.isEmpty(metaName)) ? undefined : await OldDirectory.read(data.metaStores(metaName), path)
  await data.remove(stagingName)
  const seen = Math.max(state.current.incarnation ?? 1, state.current.seenIncarnation ?? 1)
  let restored: RestoredNode
  try {
    restored = await restoreNode(env, data.metaStores(stagingName), { ...options, current, seen, dir: data.path })
  } catch (error) {
    await data.remove(stagingName)
    throw error
  }
  await state.update({ unfinished: 'restore', ...forgottenAt(restored.clusterIncarnation) })
  return { ...restored, keptAside: await replaceDirectory(data) }
}

/** The restored cluster may lack the preset buckets and the applied file, and may accept a machine that was refused. */
export function forgottenAt(incarnation: number): Partial<SavedState['current']> {
  return { incarnation, buckets: [], applied: undefined, refusal: undefined }
}

async function replaceDirectory(data: DataDirectory): Promise<string | undefined> {
  const restored = await metaIdentity(data, stagingName)
  assert(restored?.ready === true, 'a meta directory is replaced only by a restore that is complete')
  const aside = (await data.isEmpty(metaName)) ? undefined : await moveMetaAside(data, 'before-restore')
  await data.rename(stagingName, metaName)
  return aside
}

/** Throws CONDITION_FAILED for a repeated command, because a cluster has a limited number of incarnations. */
async function checkNotJustRestored({ data, disks }: MachineRestore): Promise<void> {
  const identity = await metaIdentity(data).catch(() => undefined)
  const { seen, backups } = await surveyDisks(disks)
  if (identity?.ready !== true || identity.clusterIncarnation <= seen) return
  const path = `${data.path}/${metaName}`
  const again = restoreCommand(data.path, backups[0]?.file ?? path)
  const advice = `start the server without --restore. Only if that fails, run "${again}"`
  throw new StoreError('CONDITION_FAILED', `${path} is already restored, and newer than any backup: ${advice}`)
}

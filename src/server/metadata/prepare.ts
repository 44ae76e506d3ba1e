/** What `holdfast server` does with its meta directory before each start of the meta node. */

import { shellWord } from '../../base/shell-word.ts'
import { type Identity, logFormats } from '../../meta/common/identity.ts'
import { openVerified } from '../../meta/raft/boot.ts'
import { overruledFile } from '../../meta/common/repair-files.ts'
import { overruledError } from '../../meta/peers/formation.ts'
import { repairedMarkerFile } from '../../meta/state/corruption-check.ts'
import { type NodeStores, openBackend } from '../../meta/wal/backend.ts'
import { HardStateSlots } from '../../meta/wal/hard-state.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { restoreCommand } from '../../model/history/restore-commands.ts'
import type { BackupDisk } from '../backups/disk.ts'
import type { DataDirectory } from '../directories.ts'
import { besideWitness, isOnlyMember, metaName, witnessReturns } from '../member/meta-directory.ts'
import { catchUp } from './catch-up.ts'
import { recoverAfterLoss, repairDirectory, repairIdentity } from './repair.ts'
import { orDamage } from './repair-state.ts'
import { BrokenStateError } from './wrong-state.ts'

export interface PrepareOptions {
  readonly data: DataDirectory
  readonly disks: readonly BackupDisk[]
  readonly assignment: Pick<Assignment, 'member' | 'members' | 'witnesses'> & Partial<Pick<Assignment, 'role'>>
  readonly say: (line: string) => void
}

/** Nothing is repaired, because a witness that may have lost an entry or a vote must never vote again. */
async function verifyWitness(stores: NodeStores, identity: Identity): Promise<undefined> {
  const slots = await HardStateSlots.open(stores.files, identity)
  const backend = await openBackend(stores, logFormats.segments)
  try {
    if (await backend.isEmpty()) throw new StoreError('DATA_LOST', 'its Raft log is missing')
    await openVerified(backend, slots, undefined, 0)
  } finally {
    await backend.close()
  }
}

async function prepare({ data, disks, assignment, say }: PrepareOptions): Promise<undefined> {
  const stores = data.metaStores(metaName)
  const report = (line: string): void => say(`${data.path}/${metaName}: ${line}`)
  const identity = await repairIdentity(stores, report)
  if (identity?.ready !== true || identity.node !== assignment.member?.id) return
  if (identity.log !== logFormats.segments) return
  if (identity.witness) return verifyWitness(stores, identity)
  const { members, witnesses = [] } = assignment
  const memberIds = [...new Set([identity.node, ...[...members, ...witnesses].map(({ id }) => id)])]
  const context = { stores, identity, disks, memberIds, report }
  const isRecovering = identity.recoveryTerm > 0 || (await stores.files.read(repairedMarkerFile)) !== undefined
  if (!isRecovering) {
    await catchUp(context, await repairDirectory(context))
  }
  const command = `holdfast deletes status --dir ${shellWord(data.path)}`
  await recoverAfterLoss(context, () =>
    report(`the last changes may be lost, so deletes are held. "${command}" shows any data that no object refers to`),
  )
}

/** The cause may be a bug, so a restore is the last resort. */
function brokenAdvice({ data, assignment }: PrepareOptions, { message }: BrokenStateError): string {
  const restore = `run "${restoreCommand(data.path)}"`
  const isAlone = isOnlyMember(assignment)
  return [
    `${data.path}/${metaName} cannot be used: ${message}`,
    'Nothing was deleted: keep the directory and the backups',
    ...(isAlone ? [] : ['This member is replaced if the others are a majority and keep running']),
    'If this began with an upgrade, go back to the release before it. Otherwise try the newest release, and report this message',
    `As a last resort, ${restore}${isAlone ? '' : ' on one machine'}, which continues from the last entry that applies and holds deletes`,
  ].join('. ')
}

/**
 * Rebuilds whatever is damaged and can be derived. If the node must not start, resolves to a message that says why and
 * what to do. Rejects if the directory cannot be used for now, as on a full filesystem. Safe to repeat after a crash.
 */
export async function prepareMetadata(options: PrepareOptions): Promise<string | undefined> {
  if ((await options.data.metaStores(metaName).files.read(overruledFile)) !== undefined) return overruledError().message
  const broken = (error: unknown): Promise<BrokenStateError> =>
    error instanceof BrokenStateError ? Promise.resolve(error) : Promise.reject(error)
  const damage = await orDamage(prepare(options).catch(broken))
  if (damage === undefined) return undefined
  if (typeof damage !== 'string') return brokenAdvice(options, damage)
  const { data, assignment } = options
  const problem = `${data.path}/${metaName} is damaged: ${damage}`
  if (assignment.role === 'witness') return `${problem}. ${witnessReturns}`
  const restore = `run "${restoreCommand(data.path)}"`
  if (isOnlyMember(assignment)) {
    return `${problem}. If a disk is not mounted, mount it and start again. Otherwise leave the directory in place and ${restore}`
  }
  return [
    `${problem}. This member is replaced if the others are a majority, so start their machines first`,
    ...besideWitness(data.path, assignment),
    `If they are no majority, ${restore} on one machine, if possible one whose meta directory is intact`,
  ].join('. ')
}

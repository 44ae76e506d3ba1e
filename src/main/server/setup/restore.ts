/**
 * `holdfast server --restore`: makes this machine the only member of its cluster, from the backups on its disks.
 *
 * Invariant: the meta directory appears only when it is complete, and an existing one is never replaced.
 */

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { readdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { showSeconds, showTime } from '../../../cli/format.ts'
import { masterKeyVariable } from '../../../config/secrets.ts'
import { changeNames } from '../../../drivers/fs/files.ts'
import { addressOf } from '../../../model/address.ts'
import { StoreError } from '../../../model/errors.ts'
import { type RestoredFromDisks, restoreFromDisks } from '../../backups/restore-from-disks.ts'
import { readAuthorityOffline } from '../../enrollment/stored-authority.ts'
import { makeDirectory } from '../../process/directories.ts'
import { typedCommand } from '../../process/typed-command.ts'
import type { CheckedStart } from '../checks/start.ts'
import { metaDirectory } from '../child-arguments.ts'
import { joinOwnCluster } from './first-member.ts'
import type { Setup } from './join.ts'
import { metaIdentityIn } from '../meta-member.ts'
import { MachineFiles } from '../../../server/enrollment/files.ts'
import { enrollmentEnv } from '../../enrollment/compose.ts'

/** The machine's own keys may be older than the backup, so given ones take their place. */
function masterKeysOf(files: MachineFiles, given: readonly Uint8Array[]): readonly Uint8Array[] {
  const own = files.readMasterKeys()
  if (given.length + own.length > 0) return given.length > 0 ? given : own
  throw new StoreError('USAGE', `--restore needs the master key: give --master-key-file or ${masterKeyVariable}`)
}

async function restoreDirectory(
  { layout, request }: Setup,
  masterKeys: readonly Uint8Array[],
  { state, before }: CheckedStart,
): Promise<RestoredFromDisks> {
  const { dir, disks } = layout.settings
  const target = metaDirectory(dir)
  if (existsSync(target) && (await readdir(target)).length > 0) {
    const ways = 'start the server without --restore, see "holdfast help metadata/recovery", or move it aside'
    throw new StoreError('CONDITION_FAILED', `${target} holds metadata, which is newer than any backup: ${ways}`)
  }
  const dataDir = join(dir, 'meta.restoring')
  await rm(dataDir, { recursive: true, force: true })
  // Members that joined after the backup have ids that it does not know.
  const id = `${request.name.slice(0, 56)}-${randomBytes(3).toString('hex')}`
  const listen = addressOf(layout.addresses.host, layout.addresses.port)
  const laterMembers = before?.assignment.members
  const restored = await restoreFromDisks({ disks, masterKeys, dataDir, id, listen, laterMembers })
  await state.update({ unfinished: 'restore' })
  await changeNames(dir, () => rename(dataDir, target))
  return restored
}

/** Resolves to what is printed. Repeating the command finishes an interrupted restore. */
export async function restoreCluster(
  checked: CheckedStart,
  setup: Setup,
  warn: (line: string) => void,
): Promise<{ readonly json: object; readonly text: string }> {
  const { dir, saved, backupMs } = setup.layout.settings
  const { state } = checked
  const files = new MachineFiles(enrollmentEnv(dir))
  const masterKeys = masterKeysOf(files, checked.masterKeys)
  const isResumed = state.current.unfinished === 'restore' && (await metaIdentityIn(dir)) !== undefined
  const restored = isResumed ? undefined : await restoreDirectory(setup, masterKeys, checked)
  for (const line of restored?.warnings ?? []) warn(line)
  if ((restored?.ageMs ?? 0) > 2 * backupMs) {
    warn(
      'the backup is old: if another machine was a member more recently, restore there instead, before you start this one',
    )
  }
  for (const key of masterKeys) await files.addMasterKey(key)
  makeDirectory(join(dir, 'logs'))
  const metaId = (await metaIdentityIn(dir))?.node ?? ''
  const authority = await readAuthorityOffline(metaDirectory(dir), ...masterKeys)
  await joinOwnCluster(setup, { authority, metaId }, async () => undefined)
  await state.update({ options: saved, unfinished: undefined, refusal: undefined })
  const lines = [
    restored === undefined
      ? 'finished the interrupted restore'
      : `restored the backup of ${showTime(restored.createdMs)}, which was ${showSeconds(restored.ageMs / 1000)} old. Later changes are lost.`,
    `Start this machine as before, then the others. A machine that lost its data directory needs --join with a new token.`,
    `Nothing is deleted until you run "${typedCommand()} deletes resume --yes".`,
  ]
  return { json: { restored: true, ...restored }, text: lines.join('\n') }
}

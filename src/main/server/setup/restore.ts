/** `holdfast server --restore`: makes this machine the only member of its cluster. The decisions are in server/restore. */

import { randomBytes } from 'node:crypto'
import { existsSync, statSync } from 'node:fs'
import { rmdir } from 'node:fs/promises'
import { join } from 'node:path'
import { plural, showSeconds, showTime } from '../../../cli/format.ts'
import { masterKeyVariable } from '../../../config/secrets.ts'
import { switchOf, textOf } from '../../../config/values.ts'
import { openingKeys } from '../../../core/meta/keys/uses.ts'
import type { MachineRecord } from '../../../core/meta/machines/schema.ts'
import type { AccessRecord } from '../../../core/meta/schema/access-records.ts'
import { nodeCrypto } from '../../../drivers/system/crypto.ts'
import { wrongMasterKey } from '../../../meta/state/key-check.ts'
import { masterKeyCheck } from '../../../model/access/key-ring.ts'
import { addressOf } from '../../../model/address.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { copyCommand, exportAdvice, incompleteRestore } from '../../../model/history/restore-commands.ts'
import { MachineFiles } from '../../../server/enrollment/files.ts'
import type { NamedSource } from '../../../server/restore/furthest-state.ts'
import { type RestoredMachine, restoreMachine } from '../../../server/restore/restore-machine.ts'
import { interrupted } from '../../../server/start/action.ts'
import { ownersOf } from '../../../server/start/assign-disks.ts'
import { restoreEnv } from '../../backups/restore-env.ts'
import { backupDisks, namedSource } from '../../backups/restore-sources.ts'
import { enrollmentEnv } from '../../enrollment/compose.ts'
import { readAuthorityOffline } from '../../enrollment/stored-authority.ts'
import { dataDirectory } from '../../node/directories.ts'
import { makeDirectory } from '../../process/directories.ts'
import { becomeOwner } from '../../process/owner.ts'
import { typedCommand } from '../../process/typed-command.ts'
import type { Start } from '../../service/command.ts'
import { Supervisor } from '../../supervisor/supervisor.ts'
import { followLinks } from '../../node/disks/disk-paths.ts'
import { makeRoomToStart } from '../checks/ballast.ts'
import { lockDirectory } from '../checks/directory-lock.ts'
import { type CheckedStart, checkStart } from '../checks/start.ts'
import { type Layout, metaDirectory } from '../child-arguments.ts'
import { MetaMember, metaIdentityIn } from '../meta-member.ts'
import { directoryOf } from '../settings.ts'
import { clusterCommand, ownerLines, startLines } from '../steps/start-command.ts'
import { joinOwnCluster } from './first-member.ts'
import { setupOf } from './join.ts'
import { type RestoredLayout, restoredLayout } from './restore-layout.ts'
import { pauseServer } from './restore-pause.ts'
import { WorkReporter } from '../../../cli/tasks/work.ts'

interface Restore {
  readonly start: Start
  readonly checked: CheckedStart
  readonly masterKeys: readonly Uint8Array[]
  readonly layoutOf: (own: MachineRecord | undefined) => Promise<Layout>
}

function checkMasterKey(masterKeys: readonly Uint8Array[], access: AccessRecord, disks: readonly string[]): void {
  const checks = masterKeys.map((key) => masterKeyCheck(nodeCrypto, key))
  if (openingKeys(access).some((check) => checks.includes(check))) return
  const older =
    'name a backup from before its rotation with --backup, and add --replay off, which loses all later changes'
  const ifLost = `${exportAdvice(disks)}, except the encrypted ones. After that, you can ${older}`
  throw wrongMasterKey(checks[0] ?? '', access.masterKeyCheck, ifLost, 'that key with --master-key-file')
}

/** A disk that cannot be written may be failing, so its objects should be saved before any repair. */
function checkDisks({ disks, state, layout }: CheckedStart): void {
  try {
    ownersOf(disks, state.current.disks)
  } catch (error) {
    if (!isStoreError(error) || !disks.some((disk) => disk.state === 'used' && disk.problem !== undefined)) throw error
    const advice = `Without any write to a disk, ${exportAdvice(layout.settings.disks)}`
    throw new StoreError(error.code, `${error.message}. ${advice}`, { outcome: 'definite' })
  }
}

async function restoreDirectory(
  { start, checked, masterKeys, layoutOf }: Restore,
  named: NamedSource | undefined,
): Promise<RestoredMachine | undefined> {
  const { state, before } = checked
  const { dir, disks } = checked.layout.settings
  const env = await restoreEnv((line) => start.warn(line), 'server')
  const reporter = new WorkReporter(process.stderr, switchOf(start.values, 'json'))
  const existed = existsSync(dir)
  try {
    return await restoreMachine(env, {
      data: dataDirectory(dir),
      state,
      disks: backupDisks(env, disks, named),
      named,
      replays: switchOf(start.values, 'replay'),
      masterKeys,
      onWork: reporter.count,
      laterMembers: before?.assignment.members,
      laterWitnesses: before?.assignment.witnesses,
      checkAccess: (access) => checkMasterKey(masterKeys, access, disks),
      memberOf: async (own) => {
        const { settings, addresses } = await layoutOf(own)
        // Members that joined after the restored state have ids that it does not know.
        const node = `${(own?.name ?? settings.name ?? 'meta').slice(0, 56)}-${randomBytes(3).toString('hex')}`
        return { node, addresses: [addressOf(addresses.host, addresses.port)] }
      },
    })
  } catch (error) {
    if (!existed) await rmdir(dir).catch(() => undefined)
    throw error
  } finally {
    reporter.end()
  }
}

async function joinRestored({ start, checked, masterKeys, layoutOf }: Restore, signal: AbortSignal): Promise<void> {
  const { state, disks } = checked
  const { dir } = checked.layout.settings
  const authority = await readAuthorityOffline(metaDirectory(dir), ...masterKeys)
  const files = new MachineFiles(enrollmentEnv(dir))
  for (const key of masterKeys) await files.addMasterKey(key)
  makeDirectory(join(dir, 'logs'))
  const { storageIds } = ownersOf(disks, state.current.disks)
  const layout = await layoutOf(authority.machines.find((one) => one.storageIds.some((id) => storageIds.includes(id))))
  const say = (line: string): void => start.warn(line)
  const supervisor = new Supervisor({ dir, single: layout.settings.single, say })
  try {
    const setup = setupOf({ ...checked, layout }, new MetaMember(layout, supervisor, say), signal)
    await joinOwnCluster(setup, { authority, metaId: (await metaIdentityIn(dir))?.node ?? '' }, async () => undefined)
  } finally {
    await supervisor.stopAll()
  }
  await state.update({ options: layout.settings.saved, unfinished: undefined, refusal: undefined })
}

function resultLines(dir: string, restored: RestoredMachine): string[] {
  const { backup, file, ageMs, reachedIndex, reachedMs, objects, keptAside, isChosen } = restored
  const replayed = `and replayed ${plural(reachedIndex - backup.index, 'later change')}`
  const old = `the backup of ${showTime(backup.createdMs)}, which was ${showSeconds(ageMs / 1000)} old,`
  const read = isChosen && keptAside !== undefined ? ` To read its objects, run "${copyCommand(dir, keptAside)}".` : ''
  return [
    `restored ${backup.node === '' ? `the state and the Raft log of ${file},` : old} ${replayed}.`,
    `The metadata is that of ${showTime(reachedMs)} UTC (entry ${reachedIndex}), with ${plural(objects, 'object')}. It lacks any later change.`,
    ...(keptAside === undefined ? [] : [`The old meta directory is kept as ${keptAside}.${read}`]),
  ]
}

function textOfResult(
  { settings: { dir, disks }, left }: RestoredLayout,
  restored: RestoredMachine | undefined,
  isPaused: boolean,
): string {
  const takeover = clusterCommand(`${typedCommand()} takeover --yes`, dir)
  const others = restored?.isChosen
    ? 'The others follow by themselves, now or at their next start'
    : 'Start the others, if they are stopped'
  return [
    ...(restored === undefined ? ['finished the interrupted restore'] : resultLines(dir, restored)),
    ...(isPaused
      ? ['The server of this machine starts again by itself.']
      : [...ownerLines(dir, disks), ...startLines(dir, left ?? {})]),
    `${others}.`,
    'A machine that lost its data directory needs --join with a new token.',
    'Deletes are held, and the alerts, the address, the archive and other jobs may be suspended.',
    `Unless this is a trial: when all machines run, "${takeover}" resumes them, and names what is left to decide.`,
  ].join('\n')
}

/** Root goes on as the owner of this path. The package has made an empty data directory for the owner of the disks. */
function ownedPath({ layout: { settings }, disks }: CheckedStart): string {
  const ownerOf = (path: string): number | undefined => statSync(path, { throwIfNoEntry: false })?.uid
  const [security, used] = [join(settings.dir, 'security'), disks.filter(({ state }) => state === 'used')]
  const isOwnerOfDisks = used.length > 0 && used.every(({ path }) => ownerOf(path) === ownerOf(settings.dir))
  return !existsSync(security) && isOwnerOfDisks ? settings.dir : security
}

/** Repeating the command finishes an interrupted restore. Throws DATA_LOST after a restore that has left changes behind. */
export async function restoreCluster(start: Start, environment: NodeJS.ProcessEnv, signal: AbortSignal): Promise<void> {
  const { values } = start
  const dir = directoryOf(values)
  const named = values.byName['backup'] === undefined ? undefined : await namedSource(textOf(values, 'backup'))
  const isPaused = await pauseServer(dir, named !== undefined, signal)
  // A server that waits keeps its lock.
  if (!isPaused) await lockDirectory(await followLinks(dir))
  await makeRoomToStart(dir)
  const checked = await checkStart(values, environment)
  if (checked.state.current.unfinished === 'archive') throw interrupted(dir, 'archive')
  becomeOwner(ownedPath(checked))
  checkDisks(checked)
  // After a rotation, either the given key or the machine's own may be the newer one.
  const masterKeys = [...checked.masterKeys, ...new MachineFiles(enrollmentEnv(dir)).readMasterKeys()]
  if (masterKeys.length === 0) {
    const ifLost = `If it is lost, ${exportAdvice(checked.layout.settings.disks)}, except the encrypted ones`
    const problem = `--restore needs the master key: give --master-key-file or ${masterKeyVariable}`
    throw new StoreError('USAGE', `${problem}. ${ifLost}`)
  }
  let layout: Promise<RestoredLayout> | undefined
  const layoutOf: Restore['layoutOf'] = (own) =>
    (layout ??= restoredLayout(checked, values, own, (line) => start.warn(line)))
  const restore = { start, checked, masterKeys, layoutOf }
  const restored = await restoreDirectory(restore, named)
  for (const line of restored?.warnings ?? []) start.warn(line)
  await joinRestored(restore, signal)
  const aliases = restored && {
    id: restored.node,
    incarnation: restored.clusterIncarnation,
    createdMs: restored.backup.createdMs,
  }
  start.ready(
    { restored: true, ...restored, ...aliases },
    textOfResult((await layout) ?? checked.layout, restored, isPaused),
  )
  if (restored !== undefined && restored.gaps.length > 0) throw incompleteRestore(restored.gaps)
}

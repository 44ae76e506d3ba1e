/** `holdfast volume rm`, `rollback` and `schedule`, and the lists of what they have kept. */

import type { Command } from 'commander'
import { shellWord } from '../../base/shell-word.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { checkSchedule } from '../../model/volumes.ts'
import type { FinalReason, SnapshotSchedule, VolumeEntry } from '../../sdk/api/volume-types.ts'
import { type CommonOptions, parseTime, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { connectionOf } from '../data/rewind/past.ts'
import { examples, plural, showName } from '../format.ts'
import { findRemoved } from './family.ts'
import { finalReasons, showRemoval, showRollback, showSchedule, showSnapshots } from './history-text.ts'

type RemoveFlags = CommonOptions & { readonly force?: boolean; readonly now?: boolean }
type ScheduleFlags = CommonOptions & { readonly every?: string; readonly keep?: string; readonly off?: boolean }

/** Accepts `NAME SNAPSHOT` and `NAME@SNAPSHOT`. Throws USAGE. */
export function snapshotNames(name: string, snapshot: string | undefined): readonly [volume: string, snapshot: string] {
  const at = name.indexOf('@')
  if (snapshot !== undefined && at < 0) return [name, snapshot]
  if (snapshot === undefined && at >= 0) return [name.slice(0, at), name.slice(at + 1)]
  throw new StoreError('USAGE', 'name one volume and one snapshot: write VOLUME SNAPSHOT or VOLUME@SNAPSHOT')
}

/** The message may hold a client's description of itself, which must not manipulate the terminal. */
function escaped(error: unknown): never {
  if (!isStoreError(error) || error.details.reason !== 'attached') throw error
  throw new StoreError(error.code, showName(error.message), { details: error.details })
}

function rollbackCommand(flags: CommonOptions): (snapshot: string) => string {
  return (snapshot) => ['holdfast', 'volume', 'rollback', snapshot, ...connectionOf(flags)].map(shellWord).join(' ')
}

/** For a note beside another result, which must not fail for it. */
function orNone(run: Run, finding: Promise<VolumeEntry[]>): Promise<VolumeEntry[]> {
  return finding.catch((error: unknown) => {
    if (!isStoreError(error) || run.limits.signal.aborted) throw error
    return []
  })
}

/** The removed volumes that undo keeps, as a paragraph to append. Empty if there are none, or with --json. */
export async function showRemovedVolumes(run: Run): Promise<string> {
  const found = run.json ? [] : await orNone(run, findRemoved(run.store.volumes, run.limits))
  const removed = found.filter(({ state }) => state === 'ready')
  if (removed.length === 0) return ''
  return `\n\n${showSnapshots('REMOVED VOLUME', removed)}\n\nTo bring one back: holdfast volume rollback VOLUME@removed-TIME`
}

async function remove(run: Run, name: string, flags: RemoveFlags): Promise<void> {
  const { force, now } = flags
  // Scripts have no terminal, and remove without a question.
  const ask = run.json ? undefined : run.surroundings.prompt
  const beforeFinal = async (reason: FinalReason): Promise<void> => {
    if (ask === undefined) return
    const answer = await ask(`This cannot be undone: ${finalReasons[reason]}. Remove volume ${name}? [y/N] `)
    if (!/^y(es)?$/i.test(answer?.trim() ?? ''))
      throw new StoreError('CONDITION_FAILED', `not done: volume ${name} stays`)
  }
  const removal = await run.store.volumes.remove(name, { ...run.limits, force, now, beforeFinal }).catch(escaped)
  const isFinal = removal.keptAs === null && !name.includes('@')
  const left = isFinal ? await orNone(run, run.store.volumes.expiring({ ...run.limits, volume: name })) : []
  const note = `\n${plural(left.length, 'expiring snapshot')} of it can still be listed and removed: holdfast volume ls ${name}`
  const text = showRemoval(name, removal, rollbackCommand(flags)) + (left.length === 0 ? '' : note)
  run.result({ name, removed: true, ...removal }, text)
}

/** Undefined without a flag, and null for --off. */
function scheduleOf({ every, keep, off }: ScheduleFlags): SnapshotSchedule | null | undefined {
  if (every === undefined && keep === undefined) return off === true ? null : undefined
  if (every === undefined || keep === undefined || off === true)
    throw new StoreError('USAGE', 'give both --every and --keep, or only --off')
  const max = Number.MAX_SAFE_INTEGER
  const schedule = { everyMs: parseTime(every, '--every', max), keepMs: parseTime(keep, '--keep', max) }
  checkSchedule(schedule)
  return schedule
}

export function addHistoryCommands(parent: Command, surroundings: Surroundings): void {
  withCommon(parent.command('rm <name>'))
    .description('remove a volume, which undo keeps for its period, or a snapshot; snapshots and clones stay')
    .option('--force', 'also if it is attached; its client then gets I/O errors')
    .option('--now', 'do not keep the volume; this cannot be undone')
    .addHelpText('after', examples('holdfast volume rm vm1', 'holdfast volume rm vm1@monday'))
    .action((name: string, flags: RemoveFlags) => runWithStore(surroundings, flags, (run) => remove(run, name, flags)))
  withCommon(parent.command('rollback <name> [snapshot]'))
    .description(
      'return a volume to its snapshot, or bring a removed volume back; it is saved first, and no data moves',
    )
    .option('--force', 'also if it is attached, or too damaged to be saved')
    .addHelpText('after', examples('holdfast volume rollback vm1@monday'))
    .action((name: string, given: string | undefined, flags: RemoveFlags) => {
      const snapshot = snapshotNames(name, given).join('@')
      return runWithStore(surroundings, flags, async (run) => {
        const done = await run.store.volumes.rollback(snapshot, { ...run.limits, force: flags.force }).catch(escaped)
        run.result(done, showRollback(snapshot, done, rollbackCommand(flags)))
      })
    })
  withCommon(parent.command('schedule <name>'))
    .description('show or set the snapshots that "holdfast server" takes of a volume')
    .option('--every <time>', 'the interval, at least 1m')
    .option('--keep <time>', 'how long each snapshot stays, at most 200 intervals')
    .option('--off', 'take no more; the existing ones expire')
    .addHelpText('after', examples('holdfast volume schedule vm1 --every 1h --keep 2d'))
    .action((name: string, flags: ScheduleFlags) => {
      const wanted = scheduleOf(flags)
      return runWithStore(surroundings, flags, async (run) => {
        const { volumes } = run.store
        const volume = await (wanted === undefined
          ? volumes.info(name, run.limits)
          : volumes.schedule(name, wanted, run.limits))
        const { schedule } = volume
        const text = schedule && `"holdfast server" takes a snapshot of volume ${name} ${showSchedule(schedule)}`
        run.result(volume, text ?? `volume ${name} has no schedule`)
      })
    })
}

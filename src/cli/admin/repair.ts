/**
 * `repair`: what is copied and why, what waits for what, how fast it may go; and what `chunk why` says of one chunk.
 */

import type { Command } from 'commander'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { lostAdvice, lostChunks } from '../../model/lost.ts'
import { quote } from '../../model/names.ts'
import { repairPresets } from '../../model/states.ts'
import type { RepairDetails } from '../../sdk/api/admin-types.ts'
import type { ChunkExplained } from '../../sdk/api/types.ts'
import { type CommonOptions, parseTime, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, plural, showBytes, showSeconds, showTime, table } from '../format.ts'
import { parseSize } from './cluster.ts'

/** The cluster takes no longer pause. */
const pauseMaxMs = 24 * 3_600_000

/** `12 at one copy, 303 MiB`. */
export function showLastCopies(what: string, bytes: number, exact: boolean): string {
  const size = bytes === 0 ? '' : `, ${exact ? '' : 'at least '}${showBytes(bytes)}`
  return `${what} at one copy${size}`
}

/** How long it still takes, where that can be told. `short`: chunks without all their copies. */
export function showEta(etaSeconds: number | null, short: number): string[] {
  return etaSeconds === null ? [] : [`${showSeconds(etaSeconds)} ${short > 0 ? 'to full redundancy' : 'to go'}`]
}

function showHeadline(repair: RepairDetails): string {
  const { lost, ruined, short, shortBytes, lastCopies, lastCopyBytes, lastCopyBytesExact } = repair
  const { misplaced = 0, surplus = 0 } = repair.queue
  const parts: string[] = []
  if (lost > 0) parts.push(`${lostChunks(lost)} without a copy now: ${lostAdvice(lost, ruined)}`)
  if (short > 0) parts.push(`${plural(short, 'chunk')} to copy, about ${showBytes(shortBytes)}`)
  if (lastCopies > 0) parts.push(showLastCopies(`${lastCopies} of them`, lastCopyBytes, lastCopyBytesExact))
  if (misplaced > 0) parts.push(`${plural(misplaced, 'chunk')} to move`)
  if (surplus > 0) parts.push(`${plural(surplus, 'chunk')} with a copy too many`)
  parts.push(...showEta(repair.etaSeconds, short))
  return parts.length === 0 ? 'repair: nothing to do' : `repair: ${parts.join('; ')}`
}

function showPace({ preset, rateMax, budget, budgetReason, bytesPerSecond }: RepairDetails): string[][] {
  const now = bytesPerSecond === 0 ? 'nothing now' : `${showBytes(bytesPerSecond)}/s now`
  const allowed = budget === null ? 'no bound' : `up to ${showBytes(budget)}/s`
  return [
    ['rate', `${now}; ${allowed}: ${budgetReason}`],
    ['preset', `${preset}, ${rateMax === null ? 'no cap' : `cap ${showBytes(rateMax)}/s`}`],
  ]
}

export function showRepair(repair: RepairDetails): string {
  const parts = [showHeadline(repair)]
  for (const { node, chunks, endsInMs, untilMs } of repair.waits) {
    const ends = `until ${showTime(untilMs)} UTC (in ${showSeconds(Math.ceil(endsInMs / 1000))})`
    parts.push(`  waits on purpose for node ${node} to come back, ${ends}: ${plural(chunks, 'chunk')}`)
  }
  for (const { hold, from, endsInMs, reason } of repair.holds) {
    const ends = `ends in ${showSeconds(Math.ceil(endsInMs / 1000))}`
    parts.push(`  !  ${hold}: ${from} and less urgent is held: ${reason}; ${ends}`)
  }
  const queue = Object.entries(repair.queue).map(([name, count]) => [name, String(count)])
  parts.push('', table([], showPace(repair)), '', table(['CLASS', 'CHUNKS'], queue, ['CHUNKS']))
  const parked = Object.entries(repair.parked).filter(([, count]) => count > 0)
  if (parked.length > 0) {
    const rows = parked.map(([reason, count]) => [reason, String(count)])
    parts.push('', table(['WAITS FOR', 'CHUNKS'], rows, ['CHUNKS']))
  }
  if (repair.copies.length > 0) {
    const rows = repair.copies.map((copy) => [
      copy.chunk,
      copy.class,
      copy.from,
      copy.to,
      showSeconds(Math.round(copy.runningMs / 1000)),
      String(copy.attempts),
    ])
    parts.push('', table(['COPYING', 'CLASS', 'FROM', 'TO', 'FOR', 'FAILED BEFORE'], rows))
  }
  return parts.join('\n')
}

export function showWhy(chunk: ChunkExplained): string {
  const need = chunk.need === 'none' ? 'none' : chunk.parked === null ? chunk.need : `${chunk.need}, ${chunk.parked}`
  const facts = [
    ['copies wanted', String(chunk.copies)],
    ['copies that count', String(chunk.replicas.filter(({ counts }) => counts).length)],
    ['repair', `${need} (${chunk.state})`],
  ]
  if (chunk.lastError !== null) facts.push(['failed copies', `${chunk.attempts}, the last with ${chunk.lastError}`])
  const rows = chunk.replicas.map(({ node, disk, state, reason }) => [node, String(disk), state, reason])
  const until = chunk.heldUntilMs === null ? '' : `; until ${showTime(chunk.heldUntilMs)} UTC at the latest`
  return `${chunk.id}: ${chunk.summary}${until}\n\n${table([], facts)}\n\n${table(['NODE', 'DISK', 'STATE', 'WORTH'], rows, ['DISK'])}`
}

interface PauseFlags extends CommonOptions {
  readonly for?: string
  readonly all?: boolean
  readonly yes?: boolean
}

interface SetFlags extends CommonOptions {
  readonly preset?: string
  readonly rate?: string
}

/** Null: no cap. Throws USAGE for too low a rate, also for 0, which the cluster would take for no cap. */
function parseRate(text: string): number | null {
  const size = text.replace(/\/s$/, '')
  if (size === 'none') return null
  const rate = parseSize(size, '--rate')
  if (rate >= limits.repairRateMin) return rate
  throw new StoreError('USAGE', `--rate ${quote(text)} is too low: use 1MiB or more, or none for no cap`)
}

async function set(run: Run, flags: SetFlags): Promise<void> {
  const preset = repairPresets.find((name) => name === flags.preset)
  if (flags.preset !== undefined && preset === undefined) {
    throw new StoreError('USAGE', `--preset ${quote(flags.preset)} is not known: use ${repairPresets.join(', ')}`)
  }
  if (preset === undefined && flags.rate === undefined) {
    throw new StoreError('USAGE', 'nothing is given to set: give --preset, --rate, or both')
  }
  const settings = {
    ...(preset === undefined ? {} : { preset }),
    ...(flags.rate === undefined ? {} : { rateMax: parseRate(flags.rate) }),
  }
  const repair = await run.store.admin.repair.set(settings, run.limits)
  run.result(repair, showRepair(repair))
}

async function pause(run: Run, flags: PauseFlags): Promise<void> {
  const forMs = flags.for === undefined ? 0 : parseTime(flags.for, '--for', pauseMaxMs)
  const asked = { forMs, all: flags.all === true, force: flags.yes === true }
  const paused = await run.store.admin.repair.pause({ ...run.limits, ...asked })
  // A script decides by the same plan that a person reads in the error.
  if (paused.done || run.json) run.result(paused, showRepair(paused))
  if (!paused.done) throw refusal(paused, asked.all)
}

function refusal({ belowFloor, belowFloorExamples: some }: RepairDetails, all: boolean): StoreError {
  const named = `${some.slice(0, 3).join(', ')}${belowFloor > 3 ? ', ...' : ''}`
  const now =
    belowFloor === 0
      ? 'no chunk that repair can help now is below a majority of its copies'
      : `${plural(belowFloor, 'chunk')} would stay below a majority of copies (${named})`
  const why = all
    ? `pause --all: ${now}; what falls below it meanwhile would stay there, even at its last copy: leave out --all, or give --yes`
    : `pause: ${now}: wait until "holdfast repair status" says that they are copied, or give --yes`
  return new StoreError('CONDITION_FAILED', `not done: ${why}`)
}

/** Adds `repair`. */
export function addRepairCommands(program: Command, surroundings: Surroundings): void {
  const repair = program.command('repair').description('the copying of chunks that are short of copies')
  withCommon(repair.command('status'))
    .description('show what is copied, what waits for what, and how fast it may go')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.repair.status(run.limits)
        run.result(status, showRepair(status))
      }),
    )
  withCommon(repair.command('pause'))
    .description('hold repair back for a time; chunks at their last copy are repaired all the same')
    .option('--for <time>', 'for so long, at most and by default 24h; it goes on by itself')
    .option('--all', 'hold last copies, too: shows what would stay short, and needs --yes')
    .option('--yes', 'do it though chunks stay below a majority of their copies')
    .addHelpText('after', examples('holdfast repair pause --for 2h'))
    .action((flags: PauseFlags) => runWithStore(surroundings, flags, (run) => pause(run, flags)))
  withCommon(repair.command('resume'))
    .description('end a pause and the storm brake')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const resumed = await run.store.admin.repair.resume(run.limits)
        run.result(resumed, showRepair(resumed))
      }),
    )
  withCommon(repair.command('set'))
    .description('change how fast repair may go')
    .option('--preset <name>', `how much clients may notice: ${repairPresets.join(', ')}`)
    .option('--rate <size>', 'most bytes per second in the whole cluster, for example 200MiB; "none": no cap')
    .addHelpText('after', examples('holdfast repair set --preset gentle', 'holdfast repair set --rate 200MiB'))
    .action((flags: SetFlags) => runWithStore(surroundings, flags, (run) => set(run, flags)))
}

/** `repair`: shows and controls the repair queue and its rate limit. Also formats the output of `chunk why`. */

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
import { parseSize } from '../settings/cluster.ts'

/** The longest pause that the cluster accepts. */
const pauseMaxMs = 24 * 3_600_000

/** `12 with one replica, 303 MiB`. */
export function showLastCopies(what: string, bytes: number, exact: boolean): string {
  const size = bytes === 0 ? '' : `, ${exact ? '' : 'at least '}${showBytes(bytes)}`
  return `${what} with one replica${size}`
}

/** The estimated time left, if known. `short` is the number of under-replicated chunks. */
export function showEta(etaSeconds: number | null, short: number): string[] {
  return etaSeconds === null ? [] : [`${showSeconds(etaSeconds)} ${short > 0 ? 'to full redundancy' : 'to go'}`]
}

function showHeadline(repair: RepairDetails): string {
  const { lost, ruined, short, shortBytes, lastCopies, lastCopyBytes, lastCopyBytesExact } = repair
  const { misplaced = 0, surplus = 0 } = repair.queue
  const parts: string[] = []
  if (lost > 0) parts.push(`${lostChunks(lost)} with no available replica: ${lostAdvice(lost, ruined)}`)
  if (short > 0) parts.push(`${plural(short, 'chunk')} to copy, about ${showBytes(shortBytes)}`)
  if (lastCopies > 0) parts.push(showLastCopies(`${lastCopies} of them`, lastCopyBytes, lastCopyBytesExact))
  if (misplaced > 0) parts.push(`${plural(misplaced, 'chunk')} to move`)
  if (surplus > 0) parts.push(`${plural(surplus, 'chunk')} over-replicated`)
  parts.push(...showEta(repair.etaSeconds, short))
  return parts.length === 0 ? 'repair: nothing to do' : `repair: ${parts.join('; ')}`
}

function showRate({ preset, rateMax, budget, budgetReason, bytesPerSecond }: RepairDetails): string[][] {
  const now = bytesPerSecond === 0 ? 'idle' : `${showBytes(bytesPerSecond)}/s`
  const allowed = budget === null ? 'none' : `${showBytes(budget)}/s (${budgetReason})`
  return [
    ['rate', `${now}; rate limit: ${allowed}`],
    ['preset', `${preset}, ${rateMax === null ? 'no cap' : `cap ${showBytes(rateMax)}/s`}`],
  ]
}

export function showRepair(repair: RepairDetails): string {
  const parts = [showHeadline(repair)]
  for (const { node, chunks, endsInMs, untilMs } of repair.waits) {
    const ends = `until ${showTime(untilMs)} UTC (in ${showSeconds(Math.ceil(endsInMs / 1000))})`
    parts.push(`  delayed while waiting for node ${node} to return, ${ends}: ${plural(chunks, 'chunk')}`)
  }
  for (const { hold, from, endsInMs, reason } of repair.holds) {
    const ends = `ends in ${showSeconds(Math.ceil(endsInMs / 1000))}`
    parts.push(`  !  ${hold}: repairs of class ${from} and lower are held: ${reason}; ${ends}`)
  }
  const queue = Object.entries(repair.queue).map(([name, count]) => [name, String(count)])
  parts.push('', table([], showRate(repair)), '', table(['CLASS', 'CHUNKS'], queue, ['CHUNKS']))
  const parked = Object.entries(repair.parked).filter(([, count]) => count > 0)
  if (parked.length > 0) {
    const rows = parked.map(([reason, count]) => [reason, String(count)])
    parts.push('', table(['BLOCKED BY', 'CHUNKS'], rows, ['CHUNKS']))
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
    parts.push('', table(['COPYING', 'CLASS', 'FROM', 'TO', 'ELAPSED', 'FAILED ATTEMPTS'], rows))
  }
  return parts.join('\n')
}

export function showWhy(chunk: ChunkExplained): string {
  const need = chunk.need === 'none' ? 'none' : chunk.parked === null ? chunk.need : `${chunk.need}, ${chunk.parked}`
  const facts = [
    ['target replicas', String(chunk.copies)],
    ['valid replicas', String(chunk.replicas.filter(({ counts }) => counts).length)],
    ['repair', `${need} (${chunk.state})`],
  ]
  if (chunk.lastError !== null) facts.push(['failed attempts', `${chunk.attempts}, the last with ${chunk.lastError}`])
  const rows = chunk.replicas.map(({ node, disk, state, reason }) => [node, String(disk), state, reason])
  const until = chunk.heldUntilMs === null ? '' : `; until ${showTime(chunk.heldUntilMs)} UTC at the latest`
  return `${chunk.id}: ${chunk.summary}${until}\n\n${table([], facts)}\n\n${table(['NODE', 'DISK', 'STATE', 'DETAIL'], rows, ['DISK'])}`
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

/** Returns null for no cap. Throws USAGE for a rate that is too low, including 0, which the cluster reads as no cap. */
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
    throw new StoreError('USAGE', 'nothing to set: give --preset, --rate, or both')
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
  // With --json, scripts get the same impact report that the error describes.
  if (paused.done || run.json) run.result(paused, showRepair(paused))
  if (!paused.done) throw refusal(paused, asked.all)
}

function refusal({ belowFloor, belowFloorExamples: some }: RepairDetails, all: boolean): StoreError {
  const more = belowFloor > Math.min(3, some.length) ? ', ...' : ''
  const named = some.length === 0 ? '' : ` (${some.slice(0, 3).join(', ')}${more})`
  const now =
    belowFloor === 0
      ? 'no repairable chunk is below a majority of its replicas now'
      : `${plural(belowFloor, 'chunk')} would stay below a majority of replicas${named}`
  const why = all
    ? `pause --all: ${now}; chunks that lose replicas during the pause would not be repaired, even with one replica left: omit --all, or give --yes`
    : `pause: ${now}: wait until "holdfast repair status" shows that they are repaired, or give --yes`
  return new StoreError('CONDITION_FAILED', `not done: ${why}`)
}

export function addRepairCommands(program: Command, surroundings: Surroundings): void {
  const repair = program.command('repair').description('monitor and control the repair of under-replicated chunks')
  withCommon(repair.command('status'))
    .description('show running and queued repairs, what blocks them, and the rate limit')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.repair.status(run.limits)
        run.result(status, showRepair(status))
      }),
    )
  withCommon(repair.command('pause'))
    .description('pause repair; chunks with only one replica left are still repaired')
    .option('--for <time>', 'resume automatically after this time (default and maximum: 24h)')
    .option('--all', 'also pause chunks with one replica left; shows the impact and needs --yes')
    .option('--yes', 'pause even if chunks stay below a majority of their replicas')
    .addHelpText('after', examples('holdfast repair pause --for 2h'))
    .action((flags: PauseFlags) => runWithStore(surroundings, flags, (run) => pause(run, flags)))
  withCommon(repair.command('resume'))
    .description('resume repair after a pause or after the storm brake (mass-failure hold)')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const resumed = await run.store.admin.repair.resume(run.limits)
        run.result(resumed, showRepair(resumed))
      }),
    )
  withCommon(repair.command('set'))
    .description('set the repair rate limit')
    .option('--preset <name>', `trade-off between client latency and repair speed: ${repairPresets.join(', ')}`)
    .option('--rate <size>', 'cluster-wide limit in bytes per second, for example 200MiB, or "none"')
    .addHelpText('after', examples('holdfast repair set --preset gentle', 'holdfast repair set --rate 200MiB'))
    .action((flags: SetFlags) => runWithStore(surroundings, flags, (run) => set(run, flags)))
}

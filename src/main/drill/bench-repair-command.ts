/**
 * `holdfast bench repair`: how fast a dead storage node's copies are made again, on a cluster made for it. It takes no address of
 * another one: what it does would cost people their redundancy.
 */

import { tmpdir } from 'node:os'
import type { Command } from 'commander'
import { short } from '../../cli/bench/shared.ts'
import type { Surroundings } from '../../cli/context.ts'
import { appendFloor, type Rate } from '../../cli/bench/baselines.ts'
import { examples, plural, showBytes, table } from '../../cli/format.ts'
import { parseSize } from '../../cli/admin/cluster.ts'
import { StoreError } from '../../model/errors.ts'
import { copiesDefault } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import type { Incident } from '../../sdk/api/incident-types.ts'
import { signalOfCommand } from '../process/command-signal.ts'

/** Besides what is stored: what nodes reserve and write ahead, their metadata, and the files of the floor. */
const roomBeside = 4 * 1024 ** 3
/** The dead node's copies stay on its disk while they are made again: at most one more of each chunk. */
const copiesMax = copiesDefault + 1
const fillMin = 1024 ** 2
const floorBytes = 512 << 20
/** As large as a chunk. */
const floorBlock = 4 << 20

interface RepairFlags {
  readonly fill: string
  readonly floors?: boolean
  readonly json?: boolean
  readonly timeout?: string
}

/** Throws USAGE, or NO_SPACE when `free` bytes in `directory` are not enough. */
export function parseFill(text: string, free: number, directory: string): number {
  const bytes = parseSize(text, '--fill')
  if (bytes < fillMin) {
    throw new StoreError('USAGE', `--fill ${quote(text)} is too little to measure: use ${showBytes(fillMin)} or more`)
  }
  const needed = bytes * copiesMax + roomBeside
  if (needed <= free) return bytes
  const message = `--fill ${quote(text)} needs ${showBytes(needed)} and ${directory} has ${showBytes(free)} free: store less, or set TMPDIR to a directory with more room`
  throw new StoreError('NO_SPACE', message)
}

export interface RepairOutcome {
  readonly work: 'repair'
  readonly node: string
  /** Copies that were made, and their bytes. */
  readonly copies: number
  readonly bytes: number
  /** Since the last good sign of the node. */
  readonly detectionMs: number
  /** Until the first copy was ordered. */
  readonly planningMs: number
  /** Until every chunk had all its copies again. */
  readonly copyingMs: number
  /** Until every new copy had been read again and was intact. */
  readonly verifyingMs: number
  /** While copies were made. */
  readonly megabytesPerSecond: number
  readonly ofFloor?: number
}

/** Of an incident that has all its times. */
export function outcomeOf(incident: Incident, floor: Rate | undefined): RepairOutcome {
  const { subject, lastGoodMs, detectedMs, decidedMs, wholeMs, verifiedMs, chunksRepaired, bytesRepaired } = incident
  const between = (fromMs: number | null, untilMs: number | null): number => Number(untilMs) - Number(fromMs)
  const copyingMs = between(decidedMs, wholeMs)
  const megabytesPerSecond = bytesRepaired / 1000 / copyingMs
  return {
    work: 'repair',
    node: subject,
    copies: chunksRepaired,
    bytes: bytesRepaired,
    detectionMs: between(lastGoodMs, detectedMs),
    planningMs: between(detectedMs, decidedMs),
    copyingMs,
    verifyingMs: between(wholeMs, verifiedMs),
    megabytesPerSecond,
    ...(floor === undefined ? {} : { ofFloor: megabytesPerSecond / floor.megabytesPerSecond }),
  }
}

export function showRepair(outcome: RepairOutcome, floor: Rate | undefined): string {
  const { node, copies, bytes, megabytesPerSecond, ofFloor } = outcome
  const step = (name: string, ms: number, ...rates: string[]): string[] => [name, (ms / 1000).toFixed(2), ...rates]
  const rates = [short(megabytesPerSecond), ofFloor?.toFixed(2) ?? '']
  const rows = [
    step('detection, since its last good sign', outcome.detectionMs),
    step('planning, until the first copy was ordered', outcome.planningMs),
    step(`copying ${plural(copies, 'chunk')}, ${showBytes(bytes)}`, outcome.copyingMs, ...rates),
    step('verifying: each new copy is read again', outcome.verifyingMs),
  ]
  if (floor !== undefined) {
    rows.push(['this machine: one file, each write synced', '', short(floor.megabytesPerSecond)])
  }
  const header = [`REPAIR OF ${node}`, 'SECONDS', 'MB/S', 'OF FLOOR']
  return table(header, rows, header.slice(1))
}

async function benchRepair(flags: RepairFlags, { stdout, stderr }: Surroundings): Promise<void> {
  const directory = tmpdir()
  const { filesystemSpace } = await import('../../drivers/fs/filesystem-space.ts')
  const { free } = await filesystemSpace(directory)
  const bytes = parseFill(flags.fill, free, directory)
  const signal = signalOfCommand(flags.timeout)
  const { measureRepair } = await import('./bench-repair.ts')
  const incident = await measureRepair(bytes, stderr, signal)
  const floor = flags.floors === false ? undefined : await appendFloor(directory, floorBytes, 1, floorBlock, signal)
  signal.throwIfAborted()
  const outcome = outcomeOf(incident, floor)
  const floors = floor === undefined ? undefined : { disk: floor }
  stdout.write(`${flags.json === true ? JSON.stringify({ runs: [outcome], floors }) : showRepair(outcome, floor)}\n`)
}

/** Adds `repair` to `bench`. */
export function addBenchRepair(program: Command, surroundings: Surroundings): void {
  const group = program.commands.find((command) => command.name() === 'bench') ?? program.command('bench')
  group
    .command('repair')
    .description('kill a storage node of a cluster made for it, and time how its copies are made again')
    .option('--fill <size>', 'how much to store before that, of which there are three copies', '1GiB')
    .option('--no-floors', 'leave out what this machine could do at best')
    .option('--json', 'print one JSON document on stdout')
    .option('--timeout <time>', 'most time for all of it; the cluster is removed all the same')
    .option('--verbose', 'show what caused an error')
    .addHelpText('after', examples('holdfast bench repair', 'holdfast bench repair --fill 10GiB'))
    .action((flags: RepairFlags) => benchRepair(flags, surroundings))
}

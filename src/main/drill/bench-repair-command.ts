/** `holdfast bench repair`. It runs only on a temporary cluster, because it would reduce a real one's redundancy. */

import { tmpdir } from 'node:os'
import type { Command } from 'commander'
import { short, wantsBaselines, withBaselineOptions } from '../../cli/bench/shared.ts'
import type { Surroundings } from '../../cli/context.ts'
import { appendBaseline, type Rate } from '../../cli/bench/baselines.ts'
import { examples, plural, showBytes, table } from '../../cli/format.ts'
import { parseSize } from '../../cli/settings/cluster.ts'
import { StoreError } from '../../model/errors.ts'
import { copiesDefault } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import type { Incident } from '../../sdk/api/incident-types.ts'
import { signalOfCommand } from '../process/command-signal.ts'

/** Space besides the data: node reserves, preallocation, metadata and the baseline file. */
const overheadBytes = 4 * 1024 ** 3
/** The dead node's replicas stay on its disk during repair, so a chunk can have one extra. */
const copiesMax = copiesDefault + 1
const fillMin = 1024 ** 2
const baselineBytes = 512 << 20
/** The size of a chunk. */
const baselineBlock = 4 << 20

interface RepairFlags {
  readonly secure?: boolean
  readonly fill: string
  readonly baselines?: boolean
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
  const needed = bytes * copiesMax + overheadBytes
  if (needed <= free) return bytes
  const message = `--fill ${quote(text)} needs ${showBytes(needed)} and ${directory} has ${showBytes(free)} free: store less, or set TMPDIR to a directory with more space`
  throw new StoreError('NO_SPACE', message)
}

export interface RepairOutcome {
  readonly work: 'repair'
  readonly node: string
  /** Replicas rebuilt, and their bytes. */
  readonly copies: number
  readonly bytes: number
  /** The four times are consecutive phases. Detection starts when the node was last seen healthy. */
  readonly detectionMs: number
  /** Until the first copy command. */
  readonly planningMs: number
  /** Until all chunks are healthy. */
  readonly copyingMs: number
  /** Until every new replica is verified. */
  readonly verifyingMs: number
  /** During the copy phase. */
  readonly megabytesPerSecond: number
  readonly ofFloor?: number
}

/** `incident` must have all its timestamps. */
export function outcomeOf(incident: Incident, baseline: Rate | undefined): RepairOutcome {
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
    ...(baseline === undefined ? {} : { ofFloor: megabytesPerSecond / baseline.megabytesPerSecond }),
  }
}

export function showRepair(outcome: RepairOutcome, baseline: Rate | undefined): string {
  const { node, copies, bytes, megabytesPerSecond, ofFloor } = outcome
  const step = (name: string, ms: number, ...rates: string[]): string[] => [name, (ms / 1000).toFixed(2), ...rates]
  const rates = [short(megabytesPerSecond), ofFloor?.toFixed(2) ?? '']
  const rows = [
    step('detection, since last seen healthy', outcome.detectionMs),
    step('planning, until the first copy starts', outcome.planningMs),
    step(`copying ${plural(copies, 'chunk')}, ${showBytes(bytes)}`, outcome.copyingMs, ...rates),
    step('verifying the new replicas', outcome.verifyingMs),
  ]
  if (baseline !== undefined) {
    rows.push(['baseline: synced writes to one file', '', short(baseline.megabytesPerSecond)])
  }
  const header = [`REPAIR OF ${node}`, 'SECONDS', 'MB/S', 'OF BASELINE']
  return table(header, rows, header.slice(1))
}

async function benchRepair(flags: RepairFlags, { stdout, stderr }: Surroundings): Promise<void> {
  const directory = tmpdir()
  const { filesystemSpace } = await import('../../drivers/fs/filesystem-space.ts')
  const { free } = await filesystemSpace(directory)
  const bytes = parseFill(flags.fill, free, directory)
  const signal = signalOfCommand(flags.timeout)
  const { measureRepair } = await import('./bench-repair.ts')
  const incident = await measureRepair(bytes, stderr, signal, flags.secure)
  const baseline = wantsBaselines(flags)
    ? await appendBaseline(directory, baselineBytes, 1, baselineBlock, signal)
    : undefined
  signal.throwIfAborted()
  const outcome = outcomeOf(incident, baseline)
  const floors = baseline === undefined ? undefined : { disk: baseline }
  stdout.write(`${flags.json === true ? JSON.stringify({ runs: [outcome], floors }) : showRepair(outcome, baseline)}\n`)
}

export function addBenchRepair(program: Command, surroundings: Surroundings): void {
  const group = program.commands.find((command) => command.name() === 'bench') ?? program.command('bench')
  withBaselineOptions(group.command('repair'))
    .description('kill a storage node of a temporary cluster and time the repair')
    .option('--fill <size>', 'data to store first, before 3x replication', '1GiB')
    .option('--secure', 'run the temporary cluster with TLS and access keys')
    .option('--json', 'print one JSON document on stdout')
    .option('--timeout <time>', 'overall timeout; the cluster is still removed')
    .option('--verbose', 'show the causes of an error')
    .addHelpText('after', examples('holdfast bench repair', 'holdfast bench repair --fill 10GiB'))
    .action((flags: RepairFlags) => benchRepair(flags, surroundings))
}

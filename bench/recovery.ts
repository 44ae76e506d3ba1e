/**
 * The clients' outage, the time to full redundancy and the data lost in each failure drill.
 *
 * Usage: npm run bench -- recovery [--drills corrupt-replicas,lose-site] [--runs 3] [--seconds 5]
 * Each run is one `holdfast drill --secure` on its own temporary cluster. bench/README.md describes the method.
 */

import { parseArgs } from 'node:util'
import { table } from '../src/cli/format.ts'
import type { DrillReport, TimelineName } from '../src/drills/types.ts'
import { circumstances, rounded, say, writeResults } from './lib/figures.ts'
import { runCli } from './lib/processes.ts'
import { countOf, wordsOf } from './lib/words.ts'

/** From the smallest failure to the largest. */
const known = [
  'corrupt-replicas',
  'kill-storage-node',
  'partition-node',
  'kill-meta-leader',
  'kill-gateway',
  'kill-volume-gateway',
  'lose-machine',
  'lose-machine-silently',
  'lose-stripe-nodes',
  'power-cut',
  'lose-metadata',
  'lose-site',
  'lose-everything',
] as const
type Drill = (typeof known)[number]

/** These drills compare no service figures, and refuse tolerances. */
const withoutTolerances: readonly Drill[] = ['kill-volume-gateway', 'lose-site', 'lose-everything']
/** Latency before and after the failure is not measured here, so its noise must not end the run. */
const wideTolerances = ['--response-time', '500', '--throughput', '90', '--cpu', '100']

/** Times are in ms. Null means that the drill has no such step. */
interface Figures {
  readonly outageMs: number | null
  readonly detectedMs: number | null
  readonly redundantMs: number | null
  readonly failedRequests: number
  readonly lostWrites: number
  /** The age of the oldest lost write at the failure. */
  readonly lostWindowMs: number
  readonly verifiedBytes: number
  /** Only for lose-site, whose loss depends on it. */
  readonly writesPerSecond: number | null
}

const { values } = parseArgs({
  options: {
    drills: { type: 'string', default: known.join(',') },
    runs: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '5' },
  },
})
const drills = wordsOf('--drills', values.drills, known)
const runs = countOf('--runs', values.runs)
const seconds = countOf('--seconds', values.seconds)

function figuresOf(report: DrillReport): Figures {
  const { siteLoss, metadataLoss, totalLoss, takeover, load, verified } = report
  const at = (name: TimelineName): number | null => report.timeline.find((point) => point.name === name)?.atMs ?? null
  const lost = siteLoss?.notArrived ?? (metadataLoss ?? totalLoss)?.lostWrites ?? []
  // The timelines of a site, an archive and a volume mark the steps of a takeover, not those of a repair.
  const isTakeover = (siteLoss ?? totalLoss ?? takeover) !== undefined
  return {
    outageMs: isTakeover
      ? (siteLoss?.rtoMs ?? (totalLoss ?? takeover)?.outageMs ?? null)
      : (metadataLoss?.outageMs ?? load.longestGapMs),
    detectedMs: isTakeover ? null : at('T1'),
    redundantMs: isTakeover ? null : at('T3'),
    failedRequests: load.failed,
    lostWrites: lost.length + verified.lost.length,
    lostWindowMs: Math.max(0, -(lost[0]?.atMs ?? 0)),
    verifiedBytes: verified.bytes,
    writesPerSecond: siteLoss?.writesPerSecond ?? null,
  }
}

async function measure(drill: Drill, seed: number): Promise<Figures> {
  say(`${drill}, run ${seed} of ${runs}`)
  const tolerances = withoutTolerances.includes(drill) ? [] : wideTolerances
  const flags = ['--secure', '--json', '--seed', String(seed), '--measure', `${seconds}s`, ...tolerances]
  const { stdout } = await runCli(['drill', drill, ...flags])
  return figuresOf(JSON.parse(stdout) as DrillReport)
}

function rowOf(drill: string, measured: readonly Figures[]): string[] {
  const worst = (name: keyof Figures, unit: number, digits: number, pick = Math.max): string => {
    const present = measured.flatMap((figures) => figures[name] ?? [])
    return present.length === 0 ? '-' : String(rounded(pick(...present) / unit, digits))
  }
  const times = (['outageMs', 'detectedMs', 'redundantMs'] as const).map((name) => worst(name, 1000, 1))
  const losses = [worst('failedRequests', 1, 0), worst('lostWrites', 1, 0), worst('lostWindowMs', 1000, 1)]
  return [drill, ...times, ...losses, worst('verifiedBytes', 2 ** 20, 0), worst('writesPerSecond', 1, 1, Math.min)]
}

const results: Record<string, Figures[]> = {}
for (const drill of drills) {
  const measured: Figures[] = []
  for (let seed = 1; seed <= runs; seed++) measured.push(await measure(drill, seed))
  results[drill] = measured
}
const columns = [
  'DRILL',
  'OUTAGE S',
  'DETECTED S',
  'REDUNDANT S',
  'FAILED',
  'LOST WRITES',
  'LOST S',
  'VERIFIED MiB',
  'WRITES/S',
]
const rows = Object.entries(results).map(([drill, measured]) => rowOf(drill, measured))
process.stdout.write(`${table(columns, rows)}\n`)
say(`written to ${writeResults('recovery', { ...circumstances(), seconds, results })}`)

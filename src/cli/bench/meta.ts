/**
 * `bench meta`: measures metadata operations per second for one client, next to the client disk's rate of small synced
 * writes.
 *
 * A commit stores an empty object with user metadata, and a stat reads one linearizably. No storage node is involved.
 * Each run overwrites a fixed set of keys in its own bucket, so the stored data does not grow with the duration.
 */

import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import type { Command } from 'commander'
import { deleteBelow, type LoopFlags, parseLoop, short, wantsBaselines, whole, withBaselineOptions } from './shared.ts'
import { closedLoop, type LoopFigures, type LoopPlan } from './closed-loop.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { appendBaseline } from './baselines.ts'
import { examples, showBytes, table } from '../format.ts'

const metadataBytes = 1024
const names = 1024
/** Takes seconds on a slow disk, and is a large enough sample on a fast one. */
const baselineAppends = 2048

type MetaFlags = CommonOptions & LoopFlags

export interface MetaOutcome extends LoopFigures {
  readonly work: 'commit' | 'stat'
  readonly inFlight: number
}

export interface MetaBaselines {
  /** Sequential synced appends to one file, each the size of a commit's metadata. */
  readonly appends: { readonly perSecond: number; readonly cpuSeconds: number; readonly operations: number }
}

async function measureMeta(run: Run, loop: Omit<LoopPlan, 'bytes'>, bucket: string): Promise<MetaOutcome[]> {
  const { store, limits } = run
  const { inFlight } = loop
  const stored = new Set<string>()
  const body = new Uint8Array()
  const name = 'bench'
  const metadata = { [name]: randomBytes((metadataBytes - name.length) >> 1).toString('hex') }
  const commits = await closedLoop({ ...loop, bytes: metadataBytes }, async (number) => {
    const key = String(number % names)
    await store.commit([{ put: { bucket, key, body, metadata } }], limits)
    stored.add(key)
    return true
  })
  const keys = [...stored]
  const stats = await closedLoop({ ...loop, bytes: 0 }, async (number) => {
    await store.stat(bucket, keys[number % keys.length] as string, limits)
    return true
  })
  return [
    { work: 'commit', inFlight, ...commits },
    { work: 'stat', inFlight, ...stats },
  ]
}

async function measureBaselines(signal: AbortSignal): Promise<MetaBaselines> {
  const bytes = baselineAppends * metadataBytes
  const { megabytesPerSecond, cpuSecondsPerGigabyte } = await appendBaseline(tmpdir(), bytes, 1, metadataBytes, signal)
  const perSecond = (megabytesPerSecond * 1e6) / metadataBytes
  return { appends: { perSecond, cpuSeconds: (cpuSecondsPerGigabyte * bytes) / 1e9, operations: baselineAppends } }
}

/** Only commits have a baseline, because reads do not use the disk. */
function baselineRatio({ work, perSecond }: MetaOutcome, floors: MetaBaselines | undefined): number | undefined {
  return work === 'commit' && floors !== undefined ? perSecond / floors.appends.perSecond : undefined
}

export function showMeta(outcomes: readonly MetaOutcome[], floors: MetaBaselines | undefined): string {
  const cpu = (one: { readonly cpuSeconds: number; readonly operations: number }): string =>
    whole((one.cpuSeconds * 1e6) / one.operations)
  const rows = outcomes.map((one) => {
    const { work, inFlight, perSecond, p50Ms, p99Ms } = one
    const what = work === 'commit' ? `commit of ${showBytes(metadataBytes)} of metadata` : 'stat'
    const ratio = baselineRatio(one, floors)?.toFixed(2) ?? ''
    return [`${what}, ${inFlight} in flight`, whole(perSecond), short(p50Ms), short(p99Ms), cpu(one), ratio]
  })
  if (floors !== undefined) {
    const { appends } = floors
    const what = `this machine: ${showBytes(metadataBytes)} appended and synced, one at a time`
    rows.push([what, whole(appends.perSecond), '', '', cpu(appends), ''])
  }
  const header = ['WORK', 'PER S', 'P50 MS', 'P99 MS', 'CLIENT CPU US', 'VS BASELINE']
  return table(header, rows, header.slice(1))
}

async function benchMeta(run: Run, flags: MetaFlags): Promise<void> {
  const loop = parseLoop(flags)
  const bucket = `holdfast-bench-meta-${randomBytes(4).toString('hex')}`
  await run.store.buckets.create(bucket, run.limits)
  let outcomes: MetaOutcome[]
  try {
    outcomes = await measureMeta(run, loop, bucket)
  } finally {
    await deleteBelow(run.store, bucket, '')
    await run.store.buckets.delete(bucket)
  }
  const floors = wantsBaselines(flags) ? await measureBaselines(run.limits.signal) : undefined
  const runs = outcomes.map((one) => ({ ...one, ofFloor: baselineRatio(one, floors) }))
  run.result({ runs, floors }, showMeta(outcomes, floors))
}

export function addBenchMeta(group: Command, surroundings: Surroundings): void {
  withBaselineOptions(withCommon(group.command('meta')))
    .description('measure metadata commits and reads, using empty objects in a temporary bucket')
    .option('--parallel <n>', 'operations in flight', '64')
    .option('--time <time>', 'duration of each measurement, after a warm-up of up to 3s', '5s')
    .addHelpText('after', examples('holdfast bench meta', 'holdfast bench meta --parallel 1'))
    .action((flags: MetaFlags) => runWithStore(surroundings, flags, (run) => benchMeta(run, flags)))
}

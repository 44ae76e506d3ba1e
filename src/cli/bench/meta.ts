/**
 * `bench meta`: how many metadata operations the cluster does for one client, beside the small synced writes that the client's disk
 * does.
 *
 * A commit stores an object without chunks that carries user metadata, a stat reads one, linearizably: no storage node has a part
 * in it. Each run has a bucket of its own, in which a few names are overwritten in turn, so that the cluster holds no more however
 * long it takes.
 */

import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import type { Command } from 'commander'
import { type LoopFlags, deleteBelow, parseLoop, short, whole } from './shared.ts'
import { closedLoop, type LoopFigures, type LoopPlan } from './closed-loop.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { appendFloor } from './baselines.ts'
import { examples, showBytes, table } from '../format.ts'

const metadataBytes = 1024
const names = 1024
/** So many appends take seconds on a slow disk and are enough on a quick one. */
const floorAppends = 2048

interface MetaFlags extends CommonOptions, LoopFlags {
  readonly floors?: boolean
}

export interface MetaOutcome extends LoopFigures {
  readonly work: 'commit' | 'stat'
  readonly inFlight: number
}

export interface MetaFloors {
  /** Writes of as many bytes as a commit carries, to one file, each synced before the next. */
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

async function measureFloors(signal: AbortSignal): Promise<MetaFloors> {
  const bytes = floorAppends * metadataBytes
  const { megabytesPerSecond, cpuSecondsPerGigabyte } = await appendFloor(tmpdir(), bytes, 1, metadataBytes, signal)
  const perSecond = (megabytesPerSecond * 1e6) / metadataBytes
  return { appends: { perSecond, cpuSeconds: (cpuSecondsPerGigabyte * bytes) / 1e9, operations: floorAppends } }
}

/** Only of commits: reads need no disk. */
function ofFloor({ work, perSecond }: MetaOutcome, floors: MetaFloors | undefined): number | undefined {
  return work === 'commit' && floors !== undefined ? perSecond / floors.appends.perSecond : undefined
}

export function showMeta(outcomes: readonly MetaOutcome[], floors: MetaFloors | undefined): string {
  const cpu = (one: { readonly cpuSeconds: number; readonly operations: number }): string =>
    whole((one.cpuSeconds * 1e6) / one.operations)
  const rows = outcomes.map((one) => {
    const { work, inFlight, perSecond, p50Ms, p99Ms } = one
    const what = work === 'commit' ? `commit of ${showBytes(metadataBytes)} of metadata` : 'stat'
    const ratio = ofFloor(one, floors)?.toFixed(2) ?? ''
    return [`${what}, ${inFlight} in flight`, whole(perSecond), short(p50Ms), short(p99Ms), cpu(one), ratio]
  })
  if (floors !== undefined) {
    const { appends } = floors
    const what = `this machine: ${showBytes(metadataBytes)} appended and synced, one at a time`
    rows.push([what, whole(appends.perSecond), '', '', cpu(appends), ''])
  }
  const header = ['WORK', 'PER S', 'P50 MS', 'P99 MS', 'CLIENT CPU US', 'OF FLOOR']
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
  const floors = flags.floors === false ? undefined : await measureFloors(run.limits.signal)
  const runs = outcomes.map((one) => ({ ...one, ofFloor: ofFloor(one, floors) }))
  run.result({ runs, floors }, showMeta(outcomes, floors))
}

/** Adds `meta` to `bench`. */
export function addBenchMeta(group: Command, surroundings: Surroundings): void {
  withCommon(group.command('meta'))
    .description('commit and read metadata alone: objects without bytes, in a bucket made for it')
    .option('--parallel <n>', 'operations in flight', '64')
    .option('--time <time>', 'how long each measurement takes, after at most 3s of warming up', '5s')
    .option('--no-floors', 'leave out what this machine could do at best')
    .addHelpText('after', examples('holdfast bench meta', 'holdfast bench meta --parallel 1'))
    .action((flags: MetaFlags) => runWithStore(surroundings, flags, (run) => benchMeta(run, flags), { sessions: true }))
}

/**
 * `bench put|get|small`: measures the cluster's performance for one client, next to the client machine's baselines.
 *
 * To keep client overhead low, payloads are slices of pre-generated random bytes, and nothing is compared or kept.
 * Objects go into a dedicated bucket by default and are deleted afterwards unless --keep is given. Other objects in an
 * existing bucket are not touched.
 */

import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import type { Command } from 'commander'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { copiesDefault, limits } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import { addBenchMeta } from './meta.ts'
import {
  deleteBelow,
  keysBelow,
  type LoopFlags,
  parseLoop,
  short,
  wantsBaselines,
  whole,
  withBaselineOptions,
} from './shared.ts'
import { closedLoop, type LoopFigures, type LoopPlan } from './closed-loop.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { appendBaseline, dropPageCache, type Rate, tcpBaseline } from './baselines.ts'
import { examples, showBytes, table } from '../format.ts'
import { putOptions } from '../put-options.ts'
import { parseSize } from '../settings/cluster.ts'

/** Payloads are windows into a random buffer that is this much longer, so that consecutive payloads differ. */
const payloadSlack = 64 * 1024
const bucketDefault = 'holdfast-bench'
const baselineMiB = { large: 512, small: 8 }
/** Every baseline write waits for a sync, so 8 MiB of single bytes would take hours. */
const baselineWritesMax = 2048

type Work = 'put' | 'get'

interface BenchFlags extends CommonOptions, LoopFlags {
  readonly size: string
  readonly bucket: string
  readonly write?: string
  readonly replicas?: string
  readonly keep?: boolean
  readonly chunks?: boolean
  readonly cold?: boolean
}

/** The payload is held in memory. */
const sizeMax = 1024 ** 3

interface Plan extends LoopPlan {
  readonly bucket: string
  readonly write: ReturnType<typeof putOptions>['write']
  readonly replicas: number | undefined
  readonly chunks: boolean
  readonly cold: boolean
}

function planOf(flags: BenchFlags): Plan {
  const bytes = parseSize(flags.size, '--size')
  if (bytes < 1 || bytes > sizeMax) {
    throw new StoreError('USAGE', `--size ${quote(flags.size)} is out of range: use 1 to ${showBytes(sizeMax)}`)
  }
  const { write = 'all', replicas } = putOptions(flags)
  const { bucket, chunks = false, cold = false } = flags
  if (chunks && bytes > limits.chunkBytesDefault) {
    const most = showBytes(limits.chunkBytesDefault)
    throw new StoreError('USAGE', `--chunks reads single-chunk objects: use a --size of ${most} at most`)
  }
  return { ...parseLoop(flags), bytes, bucket, write, replicas, chunks, cold }
}

/** One plan per combination of --size, --parallel and --write. Read-only runs use only the first --write value. */
function plansOf(flags: BenchFlags, works: readonly Work[]): Plan[] {
  const writes = (flags.write ?? 'all').split(',')
  // Validate every value, including those that a read-only run ignores.
  for (const write of writes) putOptions({ write })
  if (!works.includes('put')) writes.length = 1
  const plans: Plan[] = []
  for (const size of flags.size.split(',')) {
    for (const parallel of flags.parallel.split(',')) {
      for (const write of writes) plans.push(planOf({ ...flags, size, parallel, write }))
    }
  }
  return plans
}

/** Returns false if the bucket already existed. */
async function makeBucket(run: Run, bucket: string): Promise<boolean> {
  try {
    await run.store.buckets.create(bucket, run.limits)
    return true
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'ALREADY_EXISTS') throw error
    return false
  }
}

/** A prefix reserved for benchmarks, one per object size. The keys of one run sort in write order. */
export function prefixOf({ bytes }: Pick<Plan, 'bytes'>): string {
  return `holdfast-bench/${bytes}/`
}

async function measurePut(run: Run, plan: Plan): Promise<LoopFigures> {
  const { bytes, bucket, write, replicas } = plan
  const random = randomBytes(bytes + payloadSlack)
  const prefix = `${prefixOf(plan)}${Date.now()}-`
  const options = { ...run.limits, write, replicas, size: bytes }
  return closedLoop(plan, async (number) => {
    const at = (number * 64) % payloadSlack
    await run.store.put(bucket, prefix + String(number).padStart(9, '0'), random.subarray(at, at + bytes), options)
    return true
  })
}

async function chunksOf(run: Run, plan: Plan, keys: readonly string[]): Promise<string[]> {
  const ids: string[] = []
  const find = { ...plan, inFlight: 64, seconds: 600, warmSeconds: 0 }
  await closedLoop(find, async (number) => {
    const key = keys[number]
    if (key === undefined) return false
    const { chunks } = await run.store.stat(plan.bucket, key, run.limits)
    for (const chunk of chunks) ids.push(chunk.id)
    return true
  })
  return ids
}

/** Reads the existing objects or chunks in a loop, or each at most once with --cold. */
async function measureGet(run: Run, plan: Plan): Promise<LoopFigures> {
  const { store } = run
  let keys = await keysBelow(store, plan.bucket, prefixOf(plan), run.limits)
  if (keys.length === 0) {
    await measurePut(run, { ...plan, inFlight: 16 })
    keys = await keysBelow(store, plan.bucket, prefixOf(plan), run.limits)
  }
  const names = plan.chunks ? await chunksOf(run, plan, keys) : keys
  const readOne = async (name: string): Promise<void> => {
    if (plan.chunks) {
      await store.chunks.get(name, run.limits)
      return
    }
    const object = await store.get(plan.bucket, name, run.limits)
    // The SDK verifies the bytes, which are then discarded.
    for await (const _ of object.stream({ lend: true }));
  }
  const again = (some: readonly string[]) => async (number: number) => {
    await readOne(some[number % some.length] as string)
    return true
  }
  if (!plan.cold) return closedLoop(plan, again(names))
  // Nodes remember what they served, so the warm-up objects are excluded from the cold reads.
  const warm = names.splice(0, Math.floor(names.length / 4))
  if (warm.length > 0) await closedLoop({ ...plan, seconds: plan.warmSeconds, warmSeconds: 0 }, again(warm))
  await dropPageCache().catch((error: unknown) => {
    throw new StoreError('USAGE', '--cold drops the page cache of this machine: it needs Linux and root', {
      cause: error,
    })
  })
  return closedLoop({ ...plan, warmSeconds: 0 }, async (number) => {
    const name = names[number]
    if (name === undefined) return false
    await readOne(name)
    return true
  })
}

/** Deletes the benchmark objects, and the bucket if it is ours and empty. Also runs after an interrupt. */
async function clean({ store }: Run, bucket: string, prefixes: ReadonlySet<string>, isOurs: boolean): Promise<void> {
  for (const prefix of prefixes) await deleteBelow(store, bucket, prefix)
  if (!isOurs) return
  await store.buckets.delete(bucket).catch((error: unknown) => {
    if (!isStoreError(error) || error.code !== 'CONDITION_FAILED') throw error
  })
}

/** The baselines for one object size. */
interface Baselines {
  readonly disk: Rate
  /** The rate of user bytes when each replica is written to its own file. */
  readonly copies: Rate
  readonly tcp: Rate
}

async function measureBaselines(plans: readonly Plan[], signal: AbortSignal): Promise<Map<number, Baselines>> {
  const tcp = await tcpBaseline(1 << 30)
  const floors = new Map<number, Baselines>()
  for (const plan of plans) {
    if (!floors.has(plan.bytes)) floors.set(plan.bytes, { ...(await diskBaselines(plan, signal)), tcp })
  }
  return floors
}

async function diskBaselines(plan: Plan, signal: AbortSignal): Promise<Omit<Baselines, 'tcp'>> {
  const block = Math.min(plan.bytes, 4 << 20)
  const total = Math.min((block < 1 << 20 ? baselineMiB.small : baselineMiB.large) << 20, baselineWritesMax * block)
  const copies = plan.replicas ?? copiesDefault
  const disk = await appendBaseline(tmpdir(), total, 1, block, signal)
  const written = await appendBaseline(tmpdir(), total, copies, block, signal)
  return { disk, copies: perCopies(written, copies) }
}

/** Converts the raw rate `written` to a rate of user bytes, given `copies` replicas. */
export function perCopies({ megabytesPerSecond, cpuSecondsPerGigabyte }: Rate, copies: number): Rate {
  return { megabytesPerSecond: megabytesPerSecond / copies, cpuSecondsPerGigabyte: cpuSecondsPerGigabyte * copies }
}

export interface Outcome extends LoopFigures {
  readonly work: Work
  readonly size: number
  readonly inFlight: number
  /** Set only for puts. */
  readonly write?: Plan['write']
}

type BaselinesBySize = ReadonlyMap<number, Baselines>

/** The ratio to the baseline: all replicas on disk for a put, one TCP connection for a get. */
function baselineRatio({ work, size, megabytesPerSecond }: Outcome, floors: BaselinesBySize): number | undefined {
  const floor = floors.get(size)?.[work === 'put' ? 'copies' : 'tcp']
  return floor === undefined ? undefined : megabytesPerSecond / floor.megabytesPerSecond
}

function baselineRows(floors: BaselinesBySize): string[][] {
  const row = (name: string, { megabytesPerSecond, cpuSecondsPerGigabyte }: Rate): string[] => {
    return [`this machine: ${name}`, short(megabytesPerSecond), '', '', '', short(cpuSecondsPerGigabyte), '']
  }
  const rows: string[][] = []
  for (const [size, { disk, copies }] of floors) {
    const of = floors.size === 1 ? '' : `${showBytes(size)}, `
    rows.push(row(`${of}one file, each write synced`, disk))
    rows.push(row(`${of}one file per replica (put baseline)`, copies))
  }
  const [first] = floors.values()
  if (first !== undefined) rows.push(row('one loopback TCP connection (get baseline)', first.tcp))
  return rows
}

export function showFigures(outcomes: readonly Outcome[], floors: BaselinesBySize): string {
  const rows = outcomes.map((one) => {
    const { work, size, inFlight, write, megabytesPerSecond, perSecond, p50Ms, p99Ms, cpuSeconds } = one
    const concern = write === undefined ? '' : `, write ${write}`
    const name = `${work} ${showBytes(size)}, ${inFlight} in flight${concern}`
    if (one.operations === 0) return [`${name}: no operation completed, use a longer --time`, '', '', '', '', '', '']
    const rate = [short(megabytesPerSecond), whole(perSecond), short(p50Ms), short(p99Ms)]
    const cpu = short(cpuSeconds / ((one.operations * size) / 1e9))
    return [name, ...rate, cpu, baselineRatio(one, floors)?.toFixed(2) ?? '']
  })
  const header = ['WORK', 'MB/S', 'PER S', 'P50 MS', 'P99 MS', 'CLIENT CPU S/GB', 'VS BASELINE']
  return table(header, [...rows, ...baselineRows(floors)], header.slice(1))
}

async function bench(run: Run, flags: BenchFlags, works: readonly Work[]): Promise<void> {
  const plans = plansOf(flags, works)
  const { bucket } = flags
  const isOurs = (await makeBucket(run, bucket)) || bucket === bucketDefault
  const outcomes: Outcome[] = []
  let floors: BaselinesBySize = new Map()
  try {
    for (const plan of plans) {
      const { bytes: size, inFlight, write } = plan
      for (const work of works) {
        const figures = await (work === 'put' ? measurePut(run, plan) : measureGet(run, plan))
        outcomes.push({ work, size, inFlight, ...(work === 'put' ? { write } : {}), ...figures })
      }
    }
    if (wantsBaselines(flags)) floors = await measureBaselines(plans, run.limits.signal)
  } finally {
    if (flags.keep !== true) await clean(run, bucket, new Set(plans.map(prefixOf)), isOurs)
  }
  const runs = outcomes.map((one) => ({ ...one, ofFloor: baselineRatio(one, floors), floors: floors.get(one.size) }))
  run.result({ runs }, showFigures(outcomes, floors))
}

function withBench(command: Command, size: string, parallel: string): Command {
  return withBaselineOptions(withCommon(command))
    .option('--size <size,...>', 'size of each object; each combination of several values is measured', size)
    .option('--parallel <n,...>', 'operations in flight', parallel)
    .option('--time <time>', 'duration of each measurement, after a warm-up of up to 3s', '5s')
    .option(
      '--write <concern,...>',
      'replicas that must be on disk before a write succeeds: all, quorum or one (default: all)',
    )
    .option('--replicas <n>', 'replicas, 1 to 8 (default: 3)')
    .option('--bucket <name>', 'bucket for the objects, which are deleted afterwards', bucketDefault)
    .option('--keep', 'keep the objects for a later "bench get" of the same size')
}

const coldHelp = `
--cold warms up with a quarter of the objects, drops the page cache of this
machine, and then reads each remaining object at most once. It does not drop the
page cache of other machines, or the nodes' own caches. A storage node uses
O_DIRECT only for its first read of 1 MiB or more of a chunk. Smaller reads, and
chunks that it served in an earlier run, come from disk through the page cache.`

function withReads(command: Command): Command {
  return command
    .option('--chunks', 'read single chunks by id instead of objects by name')
    .option('--cold', 'drop the page cache of this machine and read each object once (needs root)')
    .addHelpText('after', coldHelp)
}

export function addBenchCommands(program: Command, surroundings: Surroundings): void {
  const group = program
    .command('bench')
    .description('benchmark the cluster, and compare with the disk and TCP baselines of this machine')
  const measure =
    (works: readonly Work[]) =>
    (flags: BenchFlags): Promise<void> =>
      runWithStore(surroundings, flags, (run) => bench(run, flags, works))
  withBench(group.command('put'), '4MiB', '16')
    .description('measure write throughput and latency')
    .addHelpText(
      'after',
      examples('holdfast bench put', 'holdfast bench put --size 4MiB,64KiB --parallel 1,16 --write all,quorum'),
    )
    .action(measure(['put']))
  withReads(withBench(group.command('get'), '4MiB', '16'))
    .description('measure read throughput and latency')
    .addHelpText('after', examples('holdfast bench get', 'holdfast bench get --cold --parallel 1'))
    .action(measure(['get']))
  withReads(withBench(group.command('small'), '4KiB', '64'))
    .description('measure writes and then reads of small objects')
    .addHelpText('after', examples('holdfast bench small', 'holdfast bench small --size 1KiB --parallel 256'))
    .action(measure(['put', 'get']))
  addBenchMeta(group, surroundings)
}

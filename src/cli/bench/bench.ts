/**
 * `bench put|get|small`: how fast the cluster is for one client, beside what the client's machine could do at best.
 *
 * The client must not be what is measured: payloads are cut from random bytes made beforehand, nothing is compared or kept.
 * Objects go into a bucket of their own, and are deleted afterwards unless --keep says that a later `bench get` reads them. In a
 * bucket that is in use nothing else is touched.
 */

import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import type { Command } from 'commander'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { copiesDefault, limits } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import { addBenchMeta } from './meta.ts'
import { deleteBelow, keysBelow, type LoopFlags, parseLoop, short, whole } from './shared.ts'
import { closedLoop, type LoopFigures, type LoopPlan } from './closed-loop.ts'
import { type CommonOptions, type Run, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { appendFloor, dropPageCache, type Rate, tcpFloor } from './baselines.ts'
import { examples, showBytes, table } from '../format.ts'
import { putOptions } from '../put-options.ts'
import { parseSize } from '../admin/cluster.ts'

/** Payloads are windows into random bytes that much longer than they, so that neighbours differ. */
const payloadSlack = 64 * 1024
const bucketDefault = 'holdfast-bench'
const floorMiB = { large: 512, small: 8 }
/** Each write of a floor waits for a sync however small it is: 8 MiB of single bytes would take hours. */
const floorWritesMax = 2048

type Work = 'put' | 'get'

interface BenchFlags extends CommonOptions, LoopFlags {
  readonly size: string
  readonly bucket: string
  readonly write?: string
  readonly replicas?: string
  readonly keep?: boolean
  readonly chunks?: boolean
  readonly cold?: boolean
  readonly floors?: boolean
}

/** The bytes that are put lie in memory. */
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
    throw new StoreError('USAGE', `--chunks reads objects of one chunk: use a --size of ${most} at most`)
  }
  return { ...parseLoop(flags), bytes, bucket, write, replicas, chunks, cold }
}

/** One for each combination of what --size, --parallel and --write list. Reads are the same whatever wrote the objects. */
function plansOf(flags: BenchFlags, works: readonly Work[]): Plan[] {
  const writes = (flags.write ?? 'all').split(',')
  // A typo is refused also in those that gets leave out.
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

/** False when it was there. */
async function makeBucket(run: Run, bucket: string): Promise<boolean> {
  try {
    await run.store.buckets.create(bucket, run.limits)
    return true
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'ALREADY_EXISTS') throw error
    return false
  }
}

/** Objects of a size sort together, in the order in which one run put them, under a name that nobody else's have. */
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

/** Reads each object (or chunk) that is there; again from the first one unless reads are to be cold. */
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
    // Bytes are verified by the SDK and dropped.
    for await (const _ of object.stream({ lend: true }));
  }
  const again = (some: readonly string[]) => async (number: number) => {
    await readOne(some[number % some.length] as string)
    return true
  }
  if (!plan.cold) return closedLoop(plan, again(names))
  // Nodes remember what was read: the objects of the warming up would not be cold.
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

/** Deletes what benches left in the bucket, and the bucket when it is theirs and empty; also when the run was broken off. */
async function clean({ store }: Run, bucket: string, prefixes: ReadonlySet<string>, isOurs: boolean): Promise<void> {
  for (const prefix of prefixes) await deleteBelow(store, bucket, prefix)
  if (!isOurs) return
  await store.buckets.delete(bucket).catch((error: unknown) => {
    if (!isStoreError(error) || error.code !== 'CONDITION_FAILED') throw error
  })
}

/** For objects of one size. */
interface Floors {
  readonly disk: Rate
  /** Of the bytes that are put: as many copies of each are written, to a file each. */
  readonly copies: Rate
  readonly tcp: Rate
}

async function measureFloors(plans: readonly Plan[], signal: AbortSignal): Promise<Map<number, Floors>> {
  const tcp = await tcpFloor(1 << 30)
  const floors = new Map<number, Floors>()
  for (const plan of plans) {
    if (!floors.has(plan.bytes)) floors.set(plan.bytes, { ...(await diskFloors(plan, signal)), tcp })
  }
  return floors
}

async function diskFloors(plan: Plan, signal: AbortSignal): Promise<Omit<Floors, 'tcp'>> {
  const block = Math.min(plan.bytes, 4 << 20)
  const total = Math.min((block < 1 << 20 ? floorMiB.small : floorMiB.large) << 20, floorWritesMax * block)
  const copies = plan.replicas ?? copiesDefault
  const disk = await appendFloor(tmpdir(), total, 1, block, signal)
  const written = await appendFloor(tmpdir(), total, copies, block, signal)
  return { disk, copies: perCopies(written, copies) }
}

/** The rate of what is put, of which so many copies are `written`. */
export function perCopies({ megabytesPerSecond, cpuSecondsPerGigabyte }: Rate, copies: number): Rate {
  return { megabytesPerSecond: megabytesPerSecond / copies, cpuSecondsPerGigabyte: cpuSecondsPerGigabyte * copies }
}

export interface Outcome extends LoopFigures {
  readonly work: Work
  readonly size: number
  readonly inFlight: number
  /** Of puts. */
  readonly write?: Plan['write']
}

type FloorsBySize = ReadonlyMap<number, Floors>

/** Ratio to what has to be done at least: for a put all copies on disk, for a get the bytes through one connection. */
function ofFloor({ work, size, megabytesPerSecond }: Outcome, floors: FloorsBySize): number | undefined {
  const floor = floors.get(size)?.[work === 'put' ? 'copies' : 'tcp']
  return floor === undefined ? undefined : megabytesPerSecond / floor.megabytesPerSecond
}

function floorRows(floors: FloorsBySize): string[][] {
  const row = (name: string, { megabytesPerSecond, cpuSecondsPerGigabyte }: Rate): string[] => {
    return [`this machine: ${name}`, short(megabytesPerSecond), '', '', '', short(cpuSecondsPerGigabyte), '']
  }
  const rows: string[][] = []
  for (const [size, { disk, copies }] of floors) {
    const of = floors.size === 1 ? '' : `${showBytes(size)}, `
    rows.push(row(`${of}one file, each write synced`, disk))
    rows.push(row(`${of}every copy in a file, the floor of a put`, copies))
  }
  const [first] = floors.values()
  if (first !== undefined) rows.push(row('one TCP connection to itself, the floor of a get', first.tcp))
  return rows
}

export function showFigures(outcomes: readonly Outcome[], floors: FloorsBySize): string {
  const rows = outcomes.map((one) => {
    const { work, size, inFlight, write, megabytesPerSecond, perSecond, p50Ms, p99Ms, cpuSeconds } = one
    const concern = write === undefined ? '' : `, write ${write}`
    const name = `${work} ${showBytes(size)}, ${inFlight} in flight${concern}`
    if (one.operations === 0) return [`${name}: none ended, use a longer --time`, '', '', '', '', '', '']
    const rate = [short(megabytesPerSecond), whole(perSecond), short(p50Ms), short(p99Ms)]
    const cpu = short(cpuSeconds / ((one.operations * size) / 1e9))
    return [name, ...rate, cpu, ofFloor(one, floors)?.toFixed(2) ?? '']
  })
  const header = ['WORK', 'MB/S', 'PER S', 'P50 MS', 'P99 MS', 'CLIENT CPU S/GB', 'OF FLOOR']
  return table(header, [...rows, ...floorRows(floors)], header.slice(1))
}

async function bench(run: Run, flags: BenchFlags, works: readonly Work[]): Promise<void> {
  const plans = plansOf(flags, works)
  const { bucket } = flags
  const isOurs = (await makeBucket(run, bucket)) || bucket === bucketDefault
  const outcomes: Outcome[] = []
  let floors: FloorsBySize = new Map()
  try {
    for (const plan of plans) {
      const { bytes: size, inFlight, write } = plan
      for (const work of works) {
        const figures = await (work === 'put' ? measurePut(run, plan) : measureGet(run, plan))
        outcomes.push({ work, size, inFlight, ...(work === 'put' ? { write } : {}), ...figures })
      }
    }
    if (flags.floors !== false) floors = await measureFloors(plans, run.limits.signal)
  } finally {
    if (flags.keep !== true) await clean(run, bucket, new Set(plans.map(prefixOf)), isOurs)
  }
  const runs = outcomes.map((one) => ({ ...one, ofFloor: ofFloor(one, floors), floors: floors.get(one.size) }))
  run.result({ runs }, showFigures(outcomes, floors))
}

function withBench(command: Command, size: string, parallel: string): Command {
  return withCommon(command)
    .option('--size <size,...>', 'size of each object; each combination of several values is measured', size)
    .option('--parallel <n,...>', 'operations in flight', parallel)
    .option('--time <time>', 'how long each measurement takes, after at most 3s of warming up', '5s')
    .option('--write <concern,...>', 'acknowledge when all, quorum or one copy is on disk (default: all)')
    .option('--replicas <n>', 'copies, 1 to 8 (default: 3)')
    .option('--bucket <name>', 'bucket for the objects, which are deleted afterwards', bucketDefault)
    .option('--keep', 'leave the objects for a later "bench get" of the same size')
    .option('--no-floors', 'leave out what this machine could do at best')
}

const coldHelp = `
--cold warms up with a quarter of the objects, drops the page cache of this
machine, and then reads each of the others at most once. It leaves alone the page
cache of other machines and what nodes hold in their own memory. A storage node
reads 1 MiB or more of a chunk past the page cache (O_DIRECT) only the first
time: what it remembers from an earlier run comes off the disk too, but through
the page cache, as smaller reads always do.`

function withReads(command: Command): Command {
  return command
    .option('--chunks', 'read single chunks by id and not objects by name')
    .option('--cold', 'drop the page cache of this machine and read each object once (needs root; see below)')
    .addHelpText('after', coldHelp)
}

/** Adds the commands that measure. */
export function addBenchCommands(program: Command, surroundings: Surroundings): void {
  const group = program.command('bench').description('measure the cluster from here, beside the limits of this machine')
  const measure =
    (works: readonly Work[]) =>
    (flags: BenchFlags): Promise<void> =>
      runWithStore(surroundings, flags, (run) => bench(run, flags, works), { sessions: true })
  withBench(group.command('put'), '4MiB', '16')
    .description('store objects as fast as the cluster takes them')
    .addHelpText(
      'after',
      examples('holdfast bench put', 'holdfast bench put --size 4MiB,64KiB --parallel 1,16 --write all,quorum'),
    )
    .action(measure(['put']))
  withReads(withBench(group.command('get'), '4MiB', '16'))
    .description('read objects as fast as the cluster gives them')
    .addHelpText('after', examples('holdfast bench get', 'holdfast bench get --cold --parallel 1'))
    .action(measure(['get']))
  withReads(withBench(group.command('small'), '4KiB', '64'))
    .description('store small objects, then read them')
    .addHelpText('after', examples('holdfast bench small', 'holdfast bench small --size 1KiB --parallel 256'))
    .action(measure(['put', 'get']))
  addBenchMeta(group, surroundings)
}

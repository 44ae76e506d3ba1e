/**
 * Block volumes through fio against Ceph RBD and an earlier build, the waits after a crash, and the gateway's memory.
 *
 * Usage: npm run bench -- volumes [--jobs write,read,random-write,flush,random-read,attach,waits,wide]
 *          [--with ceph,qemu-nbd] [--before CHECKOUT] [--size 256MiB] [--seconds 20] [--warm 5] [--rounds 3]
 * bench/README.md describes the method.
 */

import { execFile, execFileSync } from 'node:child_process'
import { existsSync, mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { table } from '../src/cli/format.ts'
import { parseBytes } from '../src/config/units.ts'
import { connect, type Store } from '../src/main/index.ts'
import { sessionPaths } from '../src/main/nbd/sessions/control.ts'
import { StoreError } from '../src/model/errors.ts'
import { quote, volumesBucket } from '../src/model/names.ts'
import { defaultTuning } from '../src/sdk/volumes/engine/tuning.ts'
import { circumstances, median, nowMs, pause, rounded, say, writeResults } from './lib/figures.ts'
import {
  alone,
  binPath,
  cpuSeconds,
  endProcess,
  runInScratch,
  startFreeingCluster,
  stopAtEnd,
} from './lib/processes.ts'
import { countOf, wordsOf } from './lib/words.ts'
import { cephVersion, startRbd } from './peers/ceph.ts'
import { freePorts, isOnPath } from './peers/daemons.ts'
import {
  type FioFigures,
  type Gateway,
  type JobName,
  jobs,
  randomWrites,
  runFio,
  runJob,
  startFio,
  startGateway,
  startRelay,
  type Target,
} from './volumes/fio.ts'
import { measureWaits, type WaitSeconds, waits } from './volumes/sessions.ts'

const MiB = 2 ** 20
const attachGoalSeconds = 5
const memoryGoalMiB = 768
/** The least ratios of a rate: to that of the earlier build, and through qemu-nbd to that at the gateway's socket. */
const beforeMust = 0.8
const relayMust = 0.5
/** The cluster frees deleted log records and layers after 2 s. That must not fall into the next job. */
const quietMs = 3000
const settleMaxMs = 300_000
const logWaitMaxMs = 30_000
const wideFlushMaxMs = 10_000

interface Holdfast {
  readonly store: Store
  readonly disks: readonly string[]
  gateway(args?: readonly string[]): Promise<Gateway>
  sessions(directory: string): Promise<Gateway>
}

interface Subject {
  /** `local` is `holdfast` with local reads. It runs only the read jobs. */
  readonly name: 'holdfast' | 'local' | 'qemu-nbd' | 'before' | 'ceph'
  run(fio: (target: Target) => Promise<FioFigures>): Promise<FioFigures>
  /** Waits for the background work of a job, and resolves with its seconds. */
  settle(isWrite: boolean): Promise<number>
}

interface Run extends FioFigures {
  readonly store: Subject['name']
  readonly job: JobName
  readonly afterSeconds: number
  /** In the job's unit. */
  readonly rate: number
}

interface Attach {
  readonly seconds: number
  readonly logRecords: number
  readonly logMiB: number
}

interface Results {
  readonly runs: Run[]
  readonly attaches: Attach[]
  readonly waits: WaitSeconds[]
  wide?: FioFigures
  /** The gateways' peak resident memory, by what they did. */
  readonly peaksMiB: Record<string, number>
}

const isRead = (job: JobName): boolean => job.endsWith('read')
const jobNames = Object.keys(jobs) as JobName[]
const allNames = [...jobNames, 'attach', 'waits', 'wide'] as const
const { values } = parseArgs({
  options: {
    jobs: { type: 'string', default: allNames.join(',') },
    with: { type: 'string', default: '' },
    before: { type: 'string' },
    warm: { type: 'string', default: '5' },
    size: { type: 'string', default: '256MiB' },
    seconds: { type: 'string', default: '20' },
    rounds: { type: 'string', default: '3' },
  },
})
const chosen = wordsOf('--jobs', values.jobs, allNames)
const compared = jobNames.filter((job) => chosen.has(job))
const others = wordsOf('--with', values.with, ['ceph', 'qemu-nbd'])
const withCeph = others.has('ceph') && compared.length > 0
const seconds = countOf('--seconds', values.seconds)
const warmSeconds = countOf('--warm', values.warm)
const rounds = countOf('--rounds', values.rounds)
const size = parseBytes(values.size) ?? 0
if (size < 8 * MiB || size % MiB !== 0) {
  throw new StoreError('USAGE', `--size ${quote(values.size)} is not valid: use whole MiB, 8MiB or more`)
}
if (chosen.size === 0) throw new StoreError('USAGE', `--jobs is empty: use ${allNames.join(', ')}`)
const beforeProgram = values.before === undefined ? undefined : resolve(values.before, 'bin/holdfast')
if (beforeProgram !== undefined && !existsSync(beforeProgram)) {
  throw new StoreError('USAGE', `${beforeProgram} does not exist: give --before a built checkout`)
}
const needsQemu = chosen.has('attach') || chosen.has('waits') || others.has('qemu-nbd')
const programs = ['fio', ...(needsQemu ? ['qemu-io', 'qemu-nbd'] : []), ...(withCeph ? ['ceph-osd', 'rbd'] : [])]
const missing = programs.find((program) => !isOnPath(program))
if (missing !== undefined) throw new StoreError('USAGE', `${missing} is not installed`)

async function startHoldfast(directory: string, program: string): Promise<Holdfast> {
  const [port] = await freePorts(32)
  const flags = ['--port', `${port}`, '--storage', '3', '--zones', '3', '--s3', 'off', '--console', 'off']
  const { file } = await startFreeingCluster(directory, flags, '1s', program)
  const store = await connect({ dir: directory })
  stopAtEnd(() => store.close())
  let gateways = 0
  return {
    store,
    disks: file.storage.flatMap(({ disks }) => disks),
    gateway: (args = []) => {
      const socket = join(directory, `nbd-${++gateways}.sock`)
      return startGateway(program, directory, socket, ['--socket', socket, ...args])
    },
    sessions: (path) => startGateway(program, directory, sessionPaths(path).nbdSocket, ['--sessions', path]),
  }
}

/** The gateway merges after it has detached, and does not announce the end. Its CPU use and the objects show it. */
async function settle(store: Store, gateway: Gateway, name: string, isWrite: boolean): Promise<number> {
  const startMs = nowMs()
  let activeMs = startMs
  let [cpu, objects] = [cpuSeconds(gateway.pid), '']
  for (; nowMs() - startMs < settleMaxMs; await pause(100)) {
    const entry = await store.volumes.info(name)
    const [cpuNow, objectsNow] = [cpuSeconds(gateway.pid), `${entry.objects} ${entry.storedBytes}`]
    // An idle process is charged a tick of 10 ms now and then.
    if (entry.attachment !== null || objectsNow !== objects || cpuNow - cpu > 0.015) activeMs = nowMs()
    cpu = cpuNow
    objects = objectsNow
    if (entry.attachment === null && (!isWrite || nowMs() - activeMs >= quietMs)) return (activeMs - startMs) / 1000
  }
  throw new Error(`volume ${name} is still attached or merging ${settleMaxMs / 1000} s after the job`)
}

async function measureJob(subject: Subject, job: JobName): Promise<Run> {
  const figures = await subject.run((target) => runJob(target, jobs[job], seconds))
  const afterSeconds = await subject.settle(!isRead(job))
  const amount = jobs[job].unit === 'MB/s' ? figures.bytes / 1e6 : figures.operations
  const rate = amount / (figures.seconds + (job === 'random-write' ? afterSeconds : 0))
  say(`${subject.name}, ${job}: ${rounded(rate)} ${jobs[job].unit}`)
  return { store: subject.name, job, ...figures, afterSeconds, rate }
}

async function subjectOf(name: Subject['name'], holdfast: Holdfast): Promise<Subject & { gateway: Gateway }> {
  const { store, disks } = holdfast
  if (name !== 'local') await store.volumes.create('bench', { size, write: 'all' })
  const gateway = await holdfast.gateway(name === 'local' ? disks.flatMap((disk) => ['--local-disk', disk]) : [])
  return {
    name,
    gateway,
    run: (fio) => fio(gateway.target('bench')),
    settle: (isWrite) => settle(store, gateway, 'bench', isWrite),
  }
}

/** The relay ends after each job, so that the gateway detaches the volume as for the other subjects. */
function relayed(subject: Subject & { gateway: Gateway }): Subject {
  const run: Subject['run'] = async (fio) => {
    const relay = await startRelay(subject.gateway, 'bench', `${subject.gateway.socket}.relay`)
    try {
      return await fio(relay.target)
    } finally {
      await relay.stop()
    }
  }
  return { ...subject, name: 'qemu-nbd', run }
}

async function compare(holdfast: Holdfast, directory: string, results: Results): Promise<void> {
  const rbd = withCeph ? await startRbd(directory, size / MiB) : undefined
  const ours = [await subjectOf('holdfast', holdfast), await subjectOf('local', holdfast)] as const
  const subjects: Subject[] = [...ours, ...(others.has('qemu-nbd') ? [relayed(ours[0])] : [])]
  if (beforeProgram !== undefined) {
    subjects.push(await subjectOf('before', await startHoldfast(join(directory, 'before'), beforeProgram)))
  }
  if (rbd !== undefined) subjects.push({ name: 'ceph', run: (fio) => fio(rbd), settle: () => Promise.resolve(0) })
  const running = (job: JobName): Subject[] => subjects.filter(({ name }) => name !== 'local' || isRead(job))
  // A read of a hole reaches no disk.
  for (const subject of running('write')) {
    await subject.run((target) => runFio(target, jobs.write.args))
    await subject.settle(true)
  }
  for (const job of compared) {
    for (const subject of running(job)) {
      await subject.run((target) => runJob(target, { ...jobs[job], warmsUp: false }, warmSeconds))
      await subject.settle(!isRead(job))
    }
  }
  for (let round = 0; round < rounds; round++) {
    for (const job of compared) for (const subject of running(job)) results.runs.push(await measureJob(subject, job))
    subjects.reverse()
  }
  results.peaksMiB['the compared jobs'] = Math.max(...(await Promise.all(ours.map(({ gateway }) => gateway.kill()))))
}

async function logOf(store: Store, name: string): Promise<Omit<Attach, 'seconds'>> {
  let [logRecords, bytes] = [0, 0]
  for await (const record of store.list(volumesBucket, { prefix: `${name}/data/log/` })) {
    logRecords++
    bytes += record.size
  }
  return { logRecords, logMiB: bytes / MiB }
}

async function measureAttach(holdfast: Holdfast, name: string, results: Results): Promise<void> {
  const { store } = holdfast
  // With 64 regions none fills a layer, so the writes stay in the log. Records of 30 blocks reach both limits together.
  await store.volumes.create(name, { size: 64 * 2 ** 30, write: 'all' })
  const victim = await holdfast.gateway()
  const fio = startFio(victim.target(name), [...randomWrites, '--iodepth=30', '--fsync=30'], 'ignore')
  for (const endMs = nowMs() + logWaitMaxMs; nowMs() < endMs; await pause(250)) {
    if (fio.exitCode !== null) throw new Error(`fio ended with ${fio.exitCode} while it filled the log`)
    const { logRecords, logMiB } = await logOf(store, name)
    if (Math.max(logRecords / defaultTuning.logRecords, (logMiB * MiB) / defaultTuning.logBytes) >= 0.9) break
  }
  const victimMiB = await victim.kill()
  await endProcess(fio, 'SIGKILL')
  const log = await logOf(store, name)
  const startMs = nowMs()
  const gateway = await holdfast.gateway(['--take-over'])
  await promisify(execFile)('qemu-io', ['-f', 'raw', '-c', 'read 0 4k', gateway.uri(name)], { timeout: settleMaxMs })
  const attach = { seconds: (nowMs() - startMs) / 1000, ...log }
  say(`holdfast, attach: ${rounded(attach.seconds, 2)} s`)
  results.attaches.push(attach)
  results.peaksMiB['attach'] = Math.max(results.peaksMiB['attach'] ?? 0, victimMiB, await gateway.kill())
}

async function measureWide(holdfast: Holdfast, results: Results): Promise<void> {
  await holdfast.store.volumes.create('wide', { size: 16 * 2 ** 40, write: 'all' })
  const gateway = await holdfast.gateway()
  const job = runJob(gateway.target('wide'), jobs['random-write'], seconds)
  // The final flush may store a layer for each of 16,384 regions, which takes minutes. fio fails once the gateway is killed.
  const figures = await Promise.race([job, pause(seconds * 1000 + wideFlushMaxMs)])
  if (figures !== undefined) results.wide = figures
  const outcome = figures === undefined ? 'flush unfinished' : `${rounded(figures.operations / figures.seconds)} IOPS`
  results.peaksMiB[`16 TiB, ${outcome}`] = await gateway.kill()
}

const verdict = (isMet: boolean): string => (isMet ? 'met' : 'missed')

/** The rows of one job on one of this build's gateways. */
function rowsOf(runs: readonly Run[], job: JobName, ours: Run['store']): { rate: string[]; goals: string[][] } {
  const { unit, goal } = jobs[job]
  const of = (store: Run['store'], figure: 'rate' | 'bytes' | 'afterSeconds' = 'rate'): number =>
    median(runs.filter((run) => run.job === job && run.store === store).map((run) => run[figure]))
  const ran = (store: Run['store']): boolean => runs.some((run) => run.store === store)
  const name = isRead(job) ? `${job}, ${ours === 'local' ? 'local' : 'remote'}` : job
  const passes = of(ours, 'bytes') / size
  let caveat = job === 'random-write' && passes < 1 ? ', but too short for a rewrite' : ''
  if (isRead(job) && size < 4 * defaultTuning.dataCacheBytes) caveat = ', but --size is under 4 times the cache'
  const against = (store: Run['store'], least: number, flag: string, subject = ours): string[] =>
    ran(store)
      ? [`${rounded(of(subject) / of(store), 2)}`, verdict(of(subject) / of(store) >= least) + caveat]
      : ['-', `needs ${flag}${caveat}`]
  const rates = ([ours, 'before', 'ceph'] as const).map((store) => (ran(store) ? `${rounded(of(store))}` : '-'))
  return {
    rate: [name, unit, ...rates, `${rounded(of(ours, 'afterSeconds'), 1)}`, `${rounded(passes, 2)}`],
    goals: [
      [name, `must: ${beforeMust} of before`, ...against('before', beforeMust, '--before')],
      ...(ours === 'holdfast' && ran('qemu-nbd')
        ? [[`${job}, qemu-nbd`, `must: ${relayMust} of the socket`, ...against(ours, relayMust, '', 'qemu-nbd')]]
        : []),
      [name, `${goal} of RBD`, ...against('ceph', goal, '--with ceph')],
    ],
  }
}

function waitRows(measured: readonly WaitSeconds[]): string[][] {
  return (measured.length === 0 ? [] : (Object.keys(waits) as (keyof WaitSeconds)[])).map((kind) => {
    const { name, mustSeconds, goalSeconds } = waits[kind]
    const worst = Math.max(...measured.map((round) => round[kind]))
    const target = `under ${goalSeconds} s (must: ${mustSeconds} s)`
    return [name, target, `${rounded(worst, 2)} s`, verdict(worst < goalSeconds)]
  })
}

function report({ runs, attaches, waits: waited, peaksMiB }: Results): string {
  const rows = compared.flatMap((job) => [
    ...(isRead(job) ? [rowsOf(runs, job, 'local')] : []),
    rowsOf(runs, job, 'holdfast'),
  ])
  const rates = rows.map(({ rate }) => rate)
  const goals = [...rows.flatMap((row) => row.goals), ...waitRows(waited)]
  const [worst] = attaches.toSorted((a, b) => b.seconds - a.seconds)
  if (worst !== undefined) {
    const name = `attach, log of ${worst.logRecords} records and ${rounded(worst.logMiB)} MiB`
    const isMet = worst.seconds < attachGoalSeconds
    goals.push([name, `under ${attachGoalSeconds} s`, `${rounded(worst.seconds, 2)} s`, verdict(isMet)])
  }
  for (const [what, peak] of Object.entries(peaksMiB)) {
    goals.push([`gateway RSS, ${what}`, `under ${memoryGoalMiB} MiB`, `${peak} MiB`, verdict(peak < memoryGoalMiB)])
  }
  const first =
    rates.length === 0 ? '' : `${table(['JOB', 'UNIT', 'HOLDFAST', 'BEFORE', 'RBD', 'AFTER S', 'PASSES'], rates)}\n\n`
  return `${first}${table(['GOAL', 'TARGET', 'REACHED', ''], goals)}\n`
}

await runInScratch(tmpdir(), async (scratch) => {
  const holdfast = await startHoldfast(join(scratch, 'holdfast'), binPath)
  const results: Results = { runs: [], attaches: [], waits: [], peaksMiB: {} }
  try {
    if (compared.length > 0) await alone(join(scratch, 'ceph'), (directory) => compare(holdfast, directory, results))
    if (chosen.has('attach')) {
      for (let round = 1; round <= rounds; round++) await measureAttach(holdfast, `crashed-${round}`, results)
    }
    for (let round = 1; round <= rounds && chosen.has('waits'); round++) {
      const name = `waits-${round}`
      await holdfast.store.volumes.create(name, { size, write: 'all' })
      mkdirSync(join(scratch, name))
      results.waits.push(await measureWaits(join(scratch, name), name, (path) => holdfast.sessions(path)))
    }
    if (chosen.has('wide')) await measureWide(holdfast, results)
  } finally {
    // A late failure must not cost the figures before it.
    if (Object.keys(results.peaksMiB).length + results.waits.length > 0) process.stdout.write(report(results))
  }
  const fio = execFileSync('fio', ['--version'], { encoding: 'utf8' }).trim()
  const plan = { size, seconds, warmSeconds, rounds, fio, ceph: withCeph ? cephVersion() : undefined }
  say(`results in ${writeResults('volumes', { ...circumstances(), ...plan, ...results })}`)
})

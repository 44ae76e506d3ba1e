/**
 * The overhead of metrics and incident tracking on puts.
 *
 * Usage: npm run bench -- overhead [--rounds 12] [--seconds 2]
 * Compares a normal cluster with one that has neither. All clusters and load processes stay up and warm. They run one
 * at a time, in an order that changes each round, and the result is the median ratio within a round. A third cluster,
 * identical to the first, shows the measurement noise.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { connect } from '../src/main/index.ts'
import { circumstances, cpuOf, median, nowMs, quantile, rounded, say, writeResults } from './lib/figures.ts'
import { clusterPids, endProcess, runInScratch, startCluster, stopAtEnd } from './lib/processes.ts'

const kinds = {
  small: { bytes: 4096, flight: 32, keys: 4096 },
  large: { bytes: 4 << 20, flight: 4, keys: 32 },
} as const
type Kind = keyof typeof kinds

interface Task {
  readonly kind: Kind
  readonly ms: number
}

interface Side {
  readonly load: ChildProcess
  readonly pids: readonly number[]
}

interface Turn {
  readonly perSecond: number
  readonly cpuMsEach: number
}

/** The load process: carries out one task after the other. */
async function serveLoad(addresses: string): Promise<void> {
  const store = await connect({ meta: addresses.split(',') })
  await store.buckets.create('bench')
  const bodies = { small: randomBytes(kinds.small.bytes), large: randomBytes(kinds.large.bytes) }
  process.on('message', ({ kind, ms }: Task) => {
    const { flight, keys } = kinds[kind]
    const startMs = nowMs()
    let puts = 0
    const work = async (): Promise<void> => {
      while (nowMs() - startMs < ms) await store.put('bench', `${kind}-${puts++ % keys}`, bodies[kind])
    }
    Promise.all(Array.from({ length: flight }, work)).then(
      () => process.send?.((puts * 1000) / (nowMs() - startMs)),
      (error: unknown) => {
        throw error
      },
    )
  })
  process.send?.(0)
}

function answerOf(load: ChildProcess): Promise<number> {
  return new Promise((done, reject) => {
    const ended = (): void => reject(new Error('the load process ended'))
    load.once('exit', ended)
    load.once('message', (value) => {
      load.off('exit', ended)
      done(Number(value))
    })
  })
}

async function startSide(directory: string, port: string, options: string): Promise<Side> {
  const env = { NODE_OPTIONS: options }
  const cluster = await startCluster(directory, ['--storage', '3', '--port', port, '--console', 'off'], env)
  const addresses = cluster.file.meta.map(({ address }) => address).join(',')
  const load = fork(import.meta.filename, ['--load', addresses], { env: { ...process.env, ...env } })
  stopAtEnd(() => endProcess(load, 'SIGTERM'))
  await answerOf(load)
  return { load, pids: [...clusterPids(cluster.file), load.pid ?? 0] }
}

async function turn({ load, pids }: Side, task: Task): Promise<Turn> {
  const cpuBefore = cpuOf(pids)
  const startMs = nowMs()
  const answer = answerOf(load)
  load.send(task)
  const perSecond = await answer
  const puts = (perSecond * (nowMs() - startMs)) / 1000
  return { perSecond, cpuMsEach: ((cpuOf(pids) - cpuBefore) * 1000) / puts }
}

interface Cost {
  readonly medianPercent: number
  /** The interquartile range of the rounds. */
  readonly from: number
  readonly to: number
}

function costOf(ratios: readonly number[]): Cost {
  const percents = ratios.map((ratio) => (ratio - 1) * 100).sort((a, b) => a - b)
  const [low, high] = [quantile(percents, 0.25), quantile(percents, 0.75)]
  return { medianPercent: rounded(median(percents), 1), from: rounded(low, 1), to: rounded(high, 1) }
}

/** How much longer a put takes, and how much more CPU, in `one` than in `other`. */
function compare(one: readonly Turn[], other: readonly Turn[]): { readonly time: Cost; readonly cpu: Cost } {
  const ratios = (of: (turn: Turn) => number): number[] => one.map((turn, at) => of(turn) / of(other[at] as Turn))
  return { time: costOf(ratios(({ perSecond }) => 1 / perSecond)), cpu: costOf(ratios(({ cpuMsEach }) => cpuMsEach)) }
}

/** Each side's measurements, in round order. */
async function play(sides: readonly Side[], kind: Kind, rounds: number, ms: number): Promise<Turn[][]> {
  const turns: Turn[][] = sides.map(() => [])
  // The first rounds warm them up.
  for (let round = -sides.length; round < rounds; round++) {
    for (let i = 0; i < sides.length; i++) {
      const at = (round + sides.length + i) % sides.length
      const done = await turn(sides[at] as Side, { kind, ms })
      if (round >= 0) turns[at]?.push(done)
    }
    const rates = turns.map((side) => rounded(side.at(-1)?.perSecond ?? 0))
    if (round >= 0) say(`${kind} ${round + 1}/${rounds}: ${rates.join(', ')} puts/s (as it is, without, as it is)`)
  }
  return turns
}

async function main(): Promise<never> {
  const { values } = parseArgs({ options: { rounds: { type: 'string' }, seconds: { type: 'string' } } })
  const rounds = Number(values.rounds ?? 12)
  const ms = Number(values.seconds ?? 2) * 1000
  return runInScratch(tmpdir(), async (scratch) => {
    const switchOff = `--import=${pathToFileURL(resolve(import.meta.dirname, 'lib/unmeasured.js')).href}`
    const sides = [
      await startSide(join(scratch, 'as-it-is'), '17700', ''),
      await startSide(join(scratch, 'without'), '17800', switchOff),
      await startSide(join(scratch, 'control'), '17900', ''),
    ]
    const results = []
    for (const kind of ['small', 'large'] as const) {
      const [having = [], lacking = [], control = []] = await play(sides, kind, rounds, ms)
      const putsPerSecond = rounded(median(having.map(({ perSecond }) => perSecond)))
      results.push({ kind, putsPerSecond, cost: compare(having, lacking), control: compare(having, control) })
    }
    const path = writeResults('overhead', { ...circumstances(), rounds, seconds: ms / 1000, results })
    process.stdout.write(`${JSON.stringify(results, undefined, 2)}\n${path}\n`)
  })
}

const [flag, addresses] = process.argv.slice(2)
if (flag === '--load' && addresses !== undefined) await serveLoad(addresses)
else await main()

/**
 * A continuous load process. It puts 1 KiB of metadata in a closed loop and reports counts and latencies every second,
 * so that quiet and busy phases are measured by the same warm process.
 *
 * Latencies are reported as logarithmic histograms (buckets 2 % wide), so that any span has true quantiles rather than
 * means of quantiles.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { Clients } from './load.ts'
import { pause, rounded } from '../lib/figures.ts'

const connections = 8
const classWidth = Math.log(1.02)
const leastMs = 0.01
const windowMs = 1000

interface Task {
  readonly addresses: readonly string[]
  readonly clients: number
}

/** The results of one second. */
interface Window {
  readonly calls: number
  readonly failures: number
  /** Alternating bucket numbers and counts. */
  readonly classes: readonly number[]
}

/** A span of seconds. */
export interface SpanFigures {
  readonly seconds: number
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
  readonly failures: number
  /** Highest p99 of a single second. */
  readonly worstSecondP99Ms: number
}

function classOf(ms: number): number {
  return Math.max(0, Math.round(Math.log(ms / leastMs) / classWidth))
}

function msOf(class_: number): number {
  return leastMs * Math.exp(class_ * classWidth)
}

/** The load process: runs until its stdin ends. */
export async function runSteadyLoad(text: string): Promise<never> {
  const task = JSON.parse(text) as Task
  const clients = await Clients.open({ ...task, kind: 'put', contender: 'holdfast' }, connections)
  let counts = new Map<number, number>()
  let calls = 0
  let failures = 0
  let over = false
  const timer = setInterval(() => {
    const window: Window = { calls, failures, classes: [...counts].flat() }
    counts = new Map()
    calls = 0
    failures = 0
    process.stdout.write(`${JSON.stringify(window)}\n`)
  }, windowMs)
  process.stdin.on('end', () => {
    over = true
  })
  process.stdin.resume()
  await clients.run({
    isOver: () => over,
    onFailure: () => failures++,
    onLatency: (ms) => {
      const class_ = classOf(ms)
      counts.set(class_, (counts.get(class_) ?? 0) + 1)
      calls++
    },
  })
  clearInterval(timer)
  process.exit(0)
}

function countsOf(windows: readonly Window[]): [number, number][] {
  const sum = new Map<number, number>()
  for (const { classes } of windows) {
    for (let i = 0; i < classes.length; i += 2) {
      const class_ = classes[i] as number
      sum.set(class_, (sum.get(class_) ?? 0) + (classes[i + 1] as number))
    }
  }
  return [...sum].sort((a, b) => a[0] - b[0])
}

function quantileOf(counts: readonly [number, number][], share: number): number {
  const total = counts.reduce((sum, [, count]) => sum + count, 0)
  let seen = 0
  for (const [class_, count] of counts) {
    seen += count
    if (seen >= total * share) return msOf(class_)
  }
  return Number.NaN
}

function figuresOf(windows: readonly Window[]): SpanFigures {
  const counts = countsOf(windows)
  const seconds = windows.length
  const calls = windows.reduce((sum, window) => sum + window.calls, 0)
  const last = counts.at(-1)
  return {
    seconds,
    perSecond: rounded(calls / seconds),
    p50Ms: rounded(quantileOf(counts, 0.5), 1),
    p99Ms: rounded(quantileOf(counts, 0.99), 1),
    maxMs: last === undefined ? Number.NaN : rounded(msOf(last[0]), 1),
    failures: windows.reduce((sum, window) => sum + window.failures, 0),
    worstSecondP99Ms: rounded(Math.max(...windows.map((window) => quantileOf(countsOf([window]), 0.99))), 1),
  }
}

/** A running load, seen from the bench. */
export class SteadyLoad {
  readonly #child: ChildProcess
  readonly #windows: Window[] = []
  readonly #ended: Promise<void>

  constructor(addresses: readonly string[], clients: number) {
    const task: Task = { addresses, clients }
    this.#child = spawn(process.execPath, [process.argv[1] as string, '--steady', JSON.stringify(task)], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    this.#ended = new Promise((resolve) => this.#child.once('close', () => resolve()))
    let text = ''
    this.#child.stdout?.on('data', (piece: Buffer) => {
      const lines = (text + piece.toString()).split('\n')
      text = lines.pop() ?? ''
      for (const line of lines) this.#windows.push(JSON.parse(line) as Window)
    })
  }

  /** The number of seconds reported so far. Marks the start of a span. */
  get at(): number {
    return this.#windows.length
  }

  /** Everything since `from`. */
  since(from: number): SpanFigures {
    return figuresOf(this.#windows.slice(from))
  }

  /** Resolves after this many more seconds are reported. */
  async wait(seconds: number): Promise<void> {
    for (const end = this.at + seconds; this.at < end;) await pause(50)
  }

  async stop(): Promise<void> {
    this.#child.stdin?.end()
    await this.#ended
  }
}

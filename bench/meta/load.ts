/**
 * The load generator of the metadata benchmark. It is a separate process, so that its CPU is measured separately and
 * the contenders' clients share no heap. It takes a JSON task, and prints one JSON line when measurement begins and one
 * with the results.
 *
 * Closed loop: each client has one call in flight. Clients share connections, equally many for both contenders.
 * Open loop: calls start at a fixed interval, and the result is the longest time without a response.
 */

import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { closedLoop, type LoopFigures, type LoopPlan } from '../../src/cli/bench/closed-loop.ts'
import type { Connection, Contender } from './contender.ts'
import { connectEtcd, type EtcdConnection } from './etcd-client.ts'
import { cpuOf, nowMs, pause } from '../lib/figures.ts'
import { connectMeta } from './meta-cluster.ts'

const valueBytes = 1024
const gapValueBytes = 64
/** Keys that each client overwrites in turn. */
const keysEach = 1024
const connectionsMax = 8
/**
 * The minimum number of warm-up calls, for the JIT on both sides. One client exercises different code than many do: its
 * first 500 calls cost three times the CPU of later ones, and the cost still fell after 5,000.
 */
const warmCalls = 10_000
/** The deadline of a loop that something else ends. */
const secondsMax = 7 * 86_400

export interface ClosedTask {
  readonly kind: 'put' | 'read'
  readonly contender: Contender['kind']
  /** Where the calls go: the leader. */
  readonly addresses: readonly string[]
  readonly clients: number
  readonly warmSeconds: number
  readonly seconds: number
}

type ClientsTask = Pick<ClosedTask, 'kind' | 'contender' | 'addresses' | 'clients'>

interface Span {
  readonly seconds?: number
  readonly isOver?: (calls: number) => boolean
  readonly onFailure?: () => void
  readonly onLatency?: (ms: number) => void
}

export interface GapTask {
  readonly kind: 'gap'
  readonly contender: Contender['kind']
  /** Members that stay up; calls go to them in turn. */
  readonly addresses: readonly string[]
  readonly everyMs: number
  readonly seconds: number
}

export type LoadTask = ClosedTask | GapTask

interface ClosedFigures {
  readonly calls: number
  readonly failures: number
  readonly seconds: number
  readonly clientCpu: number
  readonly p50: number
  readonly p99: number
  readonly max: number
}

export interface GapFigures {
  readonly answers: number
  /** Longest time between two answers. */
  readonly gapMs: number
}

export interface LoadFigures extends ClosedFigures {
  /** CPU seconds of the members' processes, and of the leader's among them. */
  readonly daemonCpu: number
  readonly leaderCpu: number
}

const say = (line: object): boolean => process.stdout.write(`${JSON.stringify(line)}\n`)

function textOf(bytes: number): string {
  return randomBytes(Math.ceil((bytes * 3) / 4))
    .toString('base64')
    .slice(0, bytes)
}

/** The clients of a closed loop. Each has its own keys. */
export class Clients {
  readonly #task: ClientsTask
  readonly #connections: readonly Connection[]

  private constructor(task: ClientsTask, connections: readonly Connection[]) {
    this.#task = task
    this.#connections = connections
  }

  static async open(task: ClientsTask, count: number = Math.min(task.clients, connectionsMax)): Promise<Clients> {
    const value = textOf(valueBytes)
    const { contender, addresses } = task
    const one = (): Promise<Connection> =>
      contender === 'etcd' ? connectEtcd(addresses[0] as string, Buffer.from(value)) : connectMeta(addresses, value)
    return new Clients(task, await Promise.all(Array.from({ length: count }, one)))
  }

  #call(kind: ClosedTask['kind'], client: number, n: number): Promise<void> {
    return (this.#connections[client % this.#connections.length] as Connection)[kind](`k${client}-${n % keysEach}`)
  }

  async putAllKeys(): Promise<void> {
    for (let n = 0; n < keysEach; n++) {
      await Promise.all(Array.from({ length: this.#task.clients }, (_, client) => this.#call('put', client, n)))
    }
  }

  /** Calls for `seconds`, or until `isOver`, which gets the number of calls so far. */
  run({ seconds = secondsMax, isOver, onFailure, onLatency }: Span): Promise<LoopFigures> {
    const { kind, clients } = this.#task
    const calls = Array.from({ length: clients }, () => 0)
    const plan: LoopPlan = {
      inFlight: clients,
      seconds,
      warmSeconds: 0,
      bytes: valueBytes,
      onFailure: () => {
        onFailure?.()
        return pause(1)
      },
      ...(onLatency && { onLatency }),
    }
    return closedLoop(plan, async (number, client) => {
      if (isOver?.(number) === true) return false
      const n = calls[client] as number
      calls[client] = n + 1
      await this.#call(kind, client, n)
      return true
    })
  }

  async close(): Promise<void> {
    for (const connection of this.#connections) await connection.close()
  }
}

async function runClosed(task: ClosedTask): Promise<void> {
  const clients = await Clients.open(task)
  if (task.kind === 'read') await clients.putAllKeys()
  const warmMs = nowMs() + task.warmSeconds * 1000
  await clients.run({ isOver: (calls) => calls >= warmCalls && nowMs() >= warmMs })
  say({ begin: true })
  let failures = 0
  const loop = await clients.run({ seconds: task.seconds, onFailure: () => failures++ })
  const figures: ClosedFigures = {
    calls: loop.operations,
    failures,
    seconds: loop.seconds,
    clientCpu: loop.cpuSeconds,
    p50: loop.p50Ms,
    p99: loop.p99Ms,
    max: loop.maxMs,
  }
  say({ figures })
  await clients.close()
}

/** Puts to the survivors in rotation. Reconnects to etcd after a failure; Holdfast's client finds the leader itself. */
class GapTarget {
  readonly #task: GapTask
  readonly #value: string
  #at = 0
  readonly #etcd = new Map<string, EtcdConnection | undefined>()
  #meta: Connection | undefined

  constructor(task: GapTask) {
    this.#task = task
    this.#value = textOf(gapValueBytes)
  }

  async open(): Promise<void> {
    const { contender, addresses } = this.#task
    if (contender === 'holdfast') this.#meta = await connectMeta(addresses, this.#value)
    else for (const address of addresses) this.#etcd.set(address, await this.#connect(address))
  }

  #connect(address: string): Promise<EtcdConnection | undefined> {
    return connectEtcd(address, Buffer.from(this.#value)).catch(() => undefined)
  }

  async put(key: string): Promise<void> {
    if (this.#meta !== undefined) return this.#meta.put(key)
    const { addresses } = this.#task
    const address = addresses[this.#at++ % addresses.length] as string
    const connection = this.#etcd.get(address)
    if (connection === undefined || connection.closed) {
      this.#etcd.set(address, await this.#connect(address))
      throw new Error('not connected')
    }
    await connection.put(key)
  }
}

async function runGap(task: GapTask): Promise<void> {
  const target = new GapTarget(task)
  await target.open()
  await target.put('gap')
  say({ begin: true })
  const answers: number[] = []
  const end = nowMs() + task.seconds * 1000
  let n = 0
  const timer = setInterval(() => {
    target.put(`gap-${n++ % 256}`).then(
      () => answers.push(nowMs()),
      () => undefined,
    )
  }, task.everyMs)
  await pause(end - nowMs())
  clearInterval(timer)
  answers.sort((a, b) => a - b)
  let gapMs = 0
  for (const [i, at] of answers.entries()) gapMs = Math.max(gapMs, (answers[i + 1] ?? end) - at)
  const figures: GapFigures = { answers: answers.length, gapMs }
  say({ figures })
}

/** The load process: does `task`, which is JSON, and ends. */
export async function runLoad(task: string): Promise<never> {
  const parsed = JSON.parse(task) as LoadTask
  await (parsed.kind === 'gap' ? runGap(parsed) : runClosed(parsed))
  process.exit(0)
}

interface Spawned {
  /** Resolves when the measured time begins. */
  readonly begun: Promise<void>
  readonly figures: Promise<unknown>
}

function startLoad(task: LoadTask, nodeArgs: readonly string[]): Spawned {
  const script = process.argv[1] as string
  const child = spawn(process.execPath, [...nodeArgs, script, '--load', JSON.stringify(task)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  let begin: () => void
  const begun = new Promise<void>((resolve) => {
    begin = resolve
  })
  const figures = new Promise<unknown>((resolve, reject) => {
    let text = ''
    child.stdout.on('data', (piece: Buffer) => {
      text += piece.toString()
      if (text.includes('{"begin":true}\n')) begin()
    })
    child.once('close', (code) => {
      const last = text.trimEnd().split('\n').at(-1) ?? ''
      if (code === 0 && last.startsWith('{"figures"')) resolve((JSON.parse(last) as { figures: unknown }).figures)
      else reject(new Error(`the load of ${task.contender} ended with ${code}: ${last}`))
    })
  })
  return { begun, figures }
}

/** Runs a closed loop against `contender` in a process of its own. */
export async function load(
  contender: Contender,
  task: Omit<ClosedTask, 'contender' | 'addresses'>,
  nodeArgs: readonly string[] = [],
): Promise<LoadFigures> {
  const { address, pid } = await contender.leader()
  const pids = contender.members.map((member) => member.pid)
  const run = startLoad({ ...task, contender: contender.kind, addresses: [address] }, nodeArgs)
  await Promise.race([run.begun, run.figures])
  const before = cpuOf(pids)
  const leaderBefore = cpuOf([pid])
  const figures = (await run.figures) as ClosedFigures
  return { ...figures, daemonCpu: cpuOf(pids) - before, leaderCpu: cpuOf([pid]) - leaderBefore }
}

/** Puts every `everyMs`, and calls `fault` once the load is running. */
export async function gapUnder(
  contender: Contender,
  addresses: readonly string[],
  times: { readonly seconds: number; readonly everyMs: number },
  fault: () => Promise<void>,
): Promise<GapFigures> {
  const run = startLoad({ kind: 'gap', contender: contender.kind, addresses, ...times }, [])
  await Promise.race([run.begun, run.figures])
  await pause(1000)
  await fault()
  return (await run.figures) as GapFigures
}

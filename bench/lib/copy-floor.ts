/**
 * The baselines of the data benchmark. A client sends each payload to three processes and waits for all, or reads from
 * them in rotation, over plain TCP or bare gRPC (copy-store.ts, copy-wire.ts).
 */

import { type ChildProcess, fork, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { closedLoop, type LoopFigures } from '../../src/cli/bench/closed-loop.ts'
import { dropPageCache } from '../../src/cli/bench/baselines.ts'
import type { CopyRun, CopyTask } from './copy-store.ts'
import { writtenFileBytes } from './copy-store.ts'
import { connectGrpc, connectTcp, type Link, type Transport } from './copy-wire.ts'
import { nodeSettings } from '../../src/main/node/node-settings.ts'
import { endProcess, outputOf, stopAtEnd } from './processes.ts'
import { figuresOf, type BenchStore, type Figures, type Work } from './store.ts'
import { ProcessWatch } from './watch.ts'

const copies = 3
const warmSeconds = 0.5

interface LoadTask {
  readonly transport: Transport
  readonly ports: readonly number[]
  readonly work: Work
}

/** One connection; answers come in the order of the calls, each `replyBytes` long. */
class Lane {
  readonly #waiting: (() => void)[] = []
  readonly #replyBytes: number
  #first = 0
  #got = 0
  link: Link | undefined

  constructor(replyBytes: number) {
    this.#replyBytes = replyBytes
  }

  readonly received = (length: number): void => {
    for (this.#got += length; this.#got >= this.#replyBytes; this.#got -= this.#replyBytes) {
      this.#waiting[this.#first++]?.()
    }
    if (this.#first < 4096) return
    this.#waiting.splice(0, this.#first)
    this.#first = 0
  }

  call(bytes: Buffer): Promise<void> {
    return new Promise((done) => {
      this.#waiting.push(done)
      this.link?.send(bytes)
    })
  }
}

/** The client's process: prints its figures. */
export async function runCopyLoad(text: string): Promise<never> {
  const { transport, ports, work } = JSON.parse(text) as LoadTask
  const put = work.kind === 'put'
  const lanes = await Promise.all(
    ports.map(async (port) => {
      const lane = new Lane(put ? 1 : work.bytes)
      lane.link = await (transport === 'tcp' ? connectTcp : connectGrpc)(port, lane.received)
      return lane
    }),
  )
  const payload = put ? randomBytes(work.bytes) : Buffer.alloc(1)
  // Gets read each byte once, so that all of it comes from disk.
  const most = put ? Number.POSITIVE_INFINITY : (writtenFileBytes / work.bytes) * copies
  const figures = await closedLoop({ ...work, warmSeconds }, async (number) => {
    if (number >= most) return false
    if (put) await Promise.all(lanes.map((lane) => lane.call(payload)))
    else await lanes[number % copies]?.call(payload)
    return true
  })
  process.stdout.write(`${JSON.stringify(figures)}\n`, () => process.exit(0))
  return new Promise(() => undefined)
}

/** The next message of a child of `fork`. */
function messageOf(child: ChildProcess): Promise<{ port?: number }> {
  return new Promise((done, reject) => {
    const ended = (code: number | null): void => reject(new Error(`a store of the floor ended with ${code}`))
    child.once('exit', ended)
    child.once('message', (message) => {
      child.off('exit', ended)
      done(message as { port?: number })
    })
  })
}

const script = (): string => process.argv[1] as string

export async function startCopyFloor(
  directory: string,
  transport: Transport,
  space: CopyRun['space'],
): Promise<BenchStore> {
  const children: ChildProcess[] = []
  const ports: number[] = []
  for (let i = 0; i < copies; i++) {
    const task: CopyTask = { transport, directory: join(directory, `${transport}-${i}`) }
    const child = fork(script(), ['--copy-store', JSON.stringify(task)], { env: nodeSettings('storage', {}) })
    stopAtEnd(() => endProcess(child, 'SIGKILL'))
    children.push(child)
    ports.push((await messageOf(child)).port as number)
  }
  const run = async (work: Work): Promise<Figures> => {
    const next: CopyRun = { kind: work.kind, bytes: work.bytes, space: work.kind === 'get' ? 'recycled' : space }
    await Promise.all(
      children.map((child) => {
        const ready = messageOf(child)
        child.send(next)
        return ready
      }),
    )
    if (work.kind === 'get') await dropPageCache()
    const watch = new ProcessWatch({ stores: children.map((child) => child.pid as number) })
    try {
      const task: LoadTask = { transport, ports, work }
      const load = spawn(process.execPath, [script(), '--copy-load', JSON.stringify(task)], {
        stdio: ['ignore', 'pipe', 'inherit'],
      })
      return figuresOf(work, JSON.parse(await outputOf(load)) as LoopFigures, watch)
    } finally {
      watch.stop()
    }
  }
  return {
    name: `floor, ${transport === 'tcp' ? 'TCP' : 'gRPC'}, ${space}`,
    can: (work) => !work.chunks && work.write === 'all' && (work.kind === 'put' || space === 'recycled'),
    run,
  }
}

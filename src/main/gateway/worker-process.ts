/** A gateway's side of one worker process (worker.ts), and the messages between the two. */

import cluster, { type Worker } from 'node:cluster'
import type { Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import type { Admitted } from '../../gateway/access/request-limits.ts'
import { asStoreError, type ErrorCode, StoreError } from '../../model/errors.ts'
import { pendingDiskIo } from '../process/exit.ts'
import { logFileOf } from '../../drivers/telemetry/log-json.ts'
import { betweenTransfers } from '../../drivers/system/spawner.ts'
import { heapFlags, nodeSettings } from '../node/node-settings.ts'
import type { ServingSettings } from './settings.ts'
import type { Receiver } from './shared-port.ts'
import type { WorkerLoad } from './worker-count.ts'

/** Passed from one process to all others, so that they share the request limits. */
interface AdmittedNotice {
  readonly kind: 'admitted'
  readonly admitted: Admitted
}

export interface ListenRequest {
  readonly kind: 'listen'
  readonly settings: ServingSettings
  readonly worker: number
  /** In hexadecimal. With the same keys, a client resumes its TLS session at any worker. */
  readonly ticketKeys: string
  /** True if the parent also runs nodes. */
  readonly isBesideNodes: boolean
}

export type WorkerRequest =
  | AdmittedNotice
  | ListenRequest
  | { readonly kind: 'ready'; readonly waitMs: number | undefined }
  | { readonly kind: 'scraped'; readonly text: string }
  | { readonly kind: 'pulse'; readonly wasChecked: boolean }
  | { readonly kind: 'forget'; readonly bucket: string }
  | { readonly kind: 'forgotten'; readonly change: number }
  | { readonly kind: 'keepAlive'; readonly isOn: boolean }
  | { readonly kind: 'connection' | 'metrics' | 'rebalance' | 'shed' | 'retire' | 'leave' | 'stop' }

interface Reply {
  readonly kind: 'reply'
  readonly id: number
  readonly value?: unknown
  readonly error?: { code: ErrorCode; message: string }
}

export type WorkerMessage =
  | AdmittedNotice
  | Reply
  | { readonly kind: 'loaded' }
  | { readonly kind: 'scrape' }
  | { readonly kind: 'changed'; readonly bucket: string; readonly change: number }
  | { readonly kind: 'state'; readonly notReady: string | undefined }

export interface WorkerParent {
  /** True if this process also runs nodes. */
  readonly hasNodes: boolean
  relay(admitted: Admitted, from: WorkerProcess): void
  metrics(): Promise<string>
  shareChange(bucket: string, from: WorkerProcess): Promise<void>
}

export const pulseMs = 1000
const metricsMs = 2000
/** Longer than a worker may hang. */
const takeMs = 60_000
const unansweredMax = 128
/** Loading its code blocks a worker, so it may be silent this many times longer until it serves. */
const startPatience = 4
/** A worker that has not answered this many pulses gets no connection that another process could take. */
const missedPulsesMax = 1

function fork(hasNodes: boolean): Worker {
  const exec = fileURLToPath(new URL('worker-program.js', import.meta.url))
  if (!hasNodes) {
    cluster.setupPrimary({ exec, args: [] })
    return cluster.fork()
  }
  // The worker gets the settings and the log of a gateway, not those of this process.
  const log = logFileOf('gateway') ?? 'inherit'
  cluster.setupPrimary({ exec, args: [], execArgv: [...heapFlags], stdio: ['ignore', log, log, 'ipc'] })
  // The disks of this process may need more threads than the limit on pids leaves for each worker.
  return cluster.fork(nodeSettings('gateway', { ...process.env, UV_THREADPOOL_SIZE: undefined }))
}

export class WorkerProcess implements Receiver {
  /** From 1. A later worker may get it again. */
  readonly number: number
  readonly startMs: number = performance.now()
  readonly #waiting = new Map<number, (message: Reply) => void>()
  /** Messages that arrive before the worker's code has loaded are lost. */
  readonly #loaded: Promise<void>
  #onLoaded: () => void = () => undefined
  #onExit: (how: string) => void = () => undefined
  #worker: Worker | undefined
  #requests = 0
  #isGone = false
  #hasServed = false
  /** Since its last message. */
  #silentPulses = 0
  /** A worker that drains gets no new connections. It leaves when its last one has closed. */
  phase: 'starting' | 'serving' | 'draining' | 'leaving' = 'starting'
  notReady: string | undefined = 'the gateway is starting'
  /** From its last pulse. Undefined if it has not answered that. */
  load: WorkerLoad | undefined = { utilization: 0, connections: 0 }
  /** The last page that it has sent. */
  lastMetrics = ''
  /** Why its start has failed, in its own words. */
  failure: string | undefined
  /** Resolves to the exit code, the signal, or why it could not start. */
  readonly exited: Promise<string>

  constructor(number: number, parent: WorkerParent) {
    this.number = number
    this.#loaded = new Promise((resolve) => void (this.#onLoaded = resolve))
    this.exited = new Promise((resolve) => void (this.#onExit = resolve))
    const earlier = [...pendingDiskIo]
    const start = (): void => void (this.#isGone || this.#follow(fork(parent.hasNodes), parent))
    betweenTransfers(start, () => !earlier.some((io) => pendingDiskIo.has(io))).catch((error: unknown) =>
      this.#end(asStoreError(error, 'start a worker').message),
    )
  }

  #follow(worker: Worker, parent: WorkerParent): void {
    this.#worker = worker
    const scrape = async (): Promise<unknown> => this.ask({ kind: 'scraped', text: await parent.metrics() })
    const share = async (bucket: string, change: number): Promise<void> => {
      await parent.shareChange(bucket, this)
      this.tell({ kind: 'forgotten', change })
    }
    // After any other error, its exit follows.
    worker.on('error', ({ message }: Error) => worker.process.pid === undefined && this.#end(message))
    worker.process.once('close', (code, signal) => this.#end(signal ?? `exit code ${code}`))
    worker.on('message', (message: WorkerMessage) => {
      this.#silentPulses = 0
      if (message.kind === 'loaded') this.#onLoaded()
      else if (message.kind === 'state') [this.notReady, this.#hasServed] = [message.notReady, true]
      else if (message.kind === 'admitted') parent.relay(message.admitted, this)
      else if (message.kind === 'scrape') scrape().catch(() => undefined)
      else if (message.kind === 'changed') share(message.bucket, message.change).catch(() => undefined)
      else this.#waiting.get(message.id)?.(message)
    })
  }

  #end(how: string): void {
    this.#isGone = true
    this.notReady = 'a worker has died'
    this.#onExit(how)
    this.#onLoaded()
    for (const id of this.#waiting.keys()) this.#fail(id)
  }

  #fail(id: number): void {
    const error = { code: 'UNAVAILABLE', message: 'a worker of the gateway does not answer' } as const
    this.#waiting.get(id)?.({ kind: 'reply', id, error })
  }

  get isGone(): boolean {
    return this.#isGone
  }

  get takesConnections(): boolean {
    return this.phase === 'serving' && !this.#isGone
  }

  /** The latest pulse may still be on its way. */
  get isSilent(): boolean {
    return this.#silentPulses > missedPulsesMax || this.#silentPulses < 0
  }

  async ask(request: WorkerRequest, timeoutMs?: number, socket?: Socket): Promise<unknown> {
    await this.#loaded
    const id = ++this.#requests
    return new Promise((resolve, reject) => {
      const timer = timeoutMs === undefined ? undefined : setTimeout(() => this.#fail(id), timeoutMs)
      this.#waiting.set(id, ({ value, error }) => {
        clearTimeout(timer)
        this.#waiting.delete(id)
        if (error === undefined) resolve(value)
        else reject(new StoreError(error.code, error.message))
      })
      if (this.#isGone) this.#fail(id)
      else this.#worker?.send({ ...request, id }, socket, { keepOpen: true })
    })
  }

  /** Expects no answer. A worker that hangs misses such requests, so that they do not pile up. */
  tell(request: WorkerRequest): void {
    if (this.#waiting.size < unansweredMax) this.ask(request).catch(() => undefined) // it has died
  }

  take(socket: Socket): Promise<boolean> {
    // A worker that still runs may get the connection late, so no other may have it.
    return this.ask({ kind: 'connection' }, takeMs, socket).then(Boolean, () => !this.#isGone)
  }

  /** Resolves to an empty page if it does not answer. */
  async metrics(): Promise<string> {
    if (this.phase === 'starting') return ''
    const text = await this.ask({ kind: 'metrics' }, metricsMs).then(String, () => '')
    if (text !== '') this.lastMetrics = text
    return text
  }

  /** Kills a worker that has been silent for more than `pulsesMax` pulses, and then returns false. */
  pulse(wasChecked: boolean, pulsesMax: number): boolean {
    this.ask({ kind: 'pulse', wasChecked }, pulseMs).then(
      (load) => void (this.load = load as WorkerLoad),
      () => void (this.load = undefined),
    )
    if (++this.#silentPulses <= pulsesMax * (this.#hasServed ? 1 : startPatience)) return true
    this.#silentPulses = Number.NEGATIVE_INFINITY
    this.kill()
    return false
  }

  kill(): void {
    if (this.#worker === undefined) this.#end('SIGKILL')
    else this.#worker.process.kill('SIGKILL')
  }

  /** Kills a worker that has not stopped after `timeoutMs`. */
  async stop(timeoutMs: number): Promise<void> {
    const timer = setTimeout(() => this.kill(), timeoutMs)
    this.ask({ kind: 'stop' }).catch(() => undefined) // it exits without a reply
    await this.exited
    clearTimeout(timer)
  }
}

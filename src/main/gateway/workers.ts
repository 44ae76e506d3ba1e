/**
 * Serves one port with several processes. This process hands connections to them in turn, and replaces one that dies or hangs.
 * Workers that start with the load stay until the gateway stops.
 * A worker stops when its channel to this process closes, so none outlives it.
 */

import cluster, { type Worker } from 'node:cluster'
import { fileURLToPath } from 'node:url'
import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { mergeMetrics } from '../../drivers/telemetry/merge-metrics.ts'
import type { Admitted } from '../../gateway/access/request-limits.ts'
import { type ErrorCode, StoreError } from '../../model/errors.ts'
import type { Log } from '../../ports/log.ts'
import type { Serving } from './serving.ts'
import type { GatewaySettings, ServingSettings } from './settings.ts'
import { WorkerCount, type WorkerLoad } from './worker-count.ts'

/** Passed from one worker to all others, so that they share the request limits. */
interface AdmittedNotice {
  readonly kind: 'admitted'
  readonly admitted: Admitted
}

export type WorkerRequest =
  | AdmittedNotice
  | { readonly kind: 'listen'; readonly settings: ServingSettings; readonly worker: number }
  | { readonly kind: 'ready'; readonly waitMs: number | undefined }
  | { readonly kind: 'scraped'; readonly text: string }
  | { readonly kind: 'pulse'; readonly wasChecked: boolean }
  | { readonly kind: 'metrics' | 'rebalance' | 'retire' | 'stop' }

export type WorkerMessage =
  | AdmittedNotice
  | { readonly kind: 'loaded' }
  | { readonly kind: 'scrape' }
  | { readonly kind: 'state'; readonly notReady: string | undefined }
  | {
      readonly kind: 'reply'
      readonly id: number
      readonly value?: unknown
      readonly error?: { code: ErrorCode; message: string }
    }

const restartMs = 1000
const steadyMs = 10_000
const metricsMs = 2000
const unansweredMax = 128
/** How often this process shows its workers that it runs. They send the gateway's heartbeats. */
const pulseMs = 1000
/** A worker that leaves this many pulses unanswered hangs. A count does not grow while this process is paused too. */
const silentPulsesMax = 15

class WorkerProcess {
  readonly #worker: Worker = cluster.fork()
  readonly #waiting = new Map<number, (message: Extract<WorkerMessage, { kind: 'reply' }>) => void>()
  /** Messages that arrive before the worker's code has loaded are lost. */
  readonly #loaded: Promise<void>
  #requests = 0
  #isGone = false
  /** Since its last message. Undefined until it serves, because loading its code blocks it. */
  #silentPulses: number | undefined
  notReady: string | undefined = 'the gateway is starting'
  /** From its last pulse. Undefined if it has not answered that. */
  load: WorkerLoad | undefined = { utilization: 0, connections: 0 }
  /** Resolves to the exit code or signal. */
  readonly exited: Promise<string>

  constructor(relay: (notice: AdmittedNotice, from: WorkerProcess) => void, metrics: () => Promise<string>) {
    const scrape = async (): Promise<unknown> => this.ask({ kind: 'scraped', text: await metrics() })
    this.#worker.on('error', () => undefined) // its exit follows
    this.exited = new Promise((resolve) => {
      this.#worker.process.once('close', (code, signal) => {
        this.#isGone = true
        this.notReady = 'a worker has died'
        for (const id of this.#waiting.keys()) this.#fail(id)
        resolve(signal ?? `exit code ${code}`)
      })
    })
    this.#loaded = new Promise((resolve) => {
      this.#worker.on('message', (message: WorkerMessage) => {
        if (message.kind === 'state' || this.#silentPulses !== undefined) this.#silentPulses = 0
        if (message.kind === 'loaded') resolve()
        else if (message.kind === 'state') this.notReady = message.notReady
        else if (message.kind === 'admitted') relay(message, this)
        else if (message.kind === 'scrape') scrape().catch(() => undefined)
        else this.#waiting.get(message.id)?.(message)
      })
      this.#worker.process.once('close', () => resolve())
    })
  }

  #fail(id: number): void {
    this.#waiting.get(id)?.({
      kind: 'reply',
      id,
      error: { code: 'UNAVAILABLE', message: 'a worker of the gateway does not answer' },
    })
  }

  async ask(request: WorkerRequest, timeoutMs?: number): Promise<unknown> {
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
      else this.#worker.send({ ...request, id })
    })
  }

  /** Kills a worker that has been silent for more than `pulsesMax` pulses, and then returns false. */
  pulse(wasChecked: boolean, pulsesMax: number): boolean {
    this.ask({ kind: 'pulse', wasChecked }, pulseMs).then(
      (load) => void (this.load = load as WorkerLoad),
      () => void (this.load = undefined),
    )
    if (this.#isGone || this.#silentPulses === undefined || ++this.#silentPulses <= pulsesMax) return true
    this.#silentPulses = undefined
    this.#worker.process.kill('SIGKILL')
    return false
  }

  /** A worker that hangs misses notices, so that they do not pile up. */
  tell(notice: AdmittedNotice): void {
    if (this.#waiting.size < unansweredMax) this.ask(notice).catch(() => undefined) // it has died
  }

  /** Kills a worker that has not stopped after `timeoutMs`. */
  async stop(timeoutMs: number): Promise<void> {
    const timer = setTimeout(() => this.#worker.process.kill('SIGKILL'), timeoutMs)
    this.ask({ kind: 'stop' }).catch(() => undefined) // it exits without a reply
    await this.exited
    clearTimeout(timer)
  }
}

/** Throws as `startServing` does. */
export async function startWorkers(settings: GatewaySettings, log: Log): Promise<Serving> {
  cluster.setupPrimary({ exec: fileURLToPath(new URL('worker-program.js', import.meta.url)), args: [] })
  const relay = (notice: AdmittedNotice, from: WorkerProcess): void => {
    for (const worker of workers) if (worker !== from) worker.tell(notice)
  }
  const metrics = async (): Promise<string> => {
    const texts = workers.map((worker) => worker.ask({ kind: 'metrics' }, metricsMs).then(String, () => ''))
    return mergeMetrics(await Promise.all(texts), 'worker')
  }
  const workers = Array.from({ length: settings.initialWorkers }, () => new WorkerProcess(relay, metrics))
  let isStopping = false
  let wasChecked = false
  /** False until the workers that were started last are ready. */
  let mayGrow = false
  const count = new WorkerCount(settings.workers)
  const clock = createNodeClock()
  const pulses = setInterval(() => {
    const pulsesMax = silentPulsesMax + allowanceMs(clock) / pulseMs
    for (const [at, worker] of workers.entries()) {
      if (!worker.pulse(wasChecked, pulsesMax))
        log.warn('a worker of the s3 gateway hangs and is killed', { worker: at + 1 })
    }
    wasChecked = false
    const missing = mayGrow && !isStopping ? count.missing(workers.map(({ load }) => load)) : 0
    if (missing > 0) grow(missing).catch(() => undefined)
  }, pulseMs)
  const stop = async (): Promise<void> => {
    isStopping = true
    clearInterval(pulses)
    await Promise.all(workers.map((worker) => worker.stop(settings.drainMs + 5000)))
  }
  const listen = (worker: WorkerProcess, at: number): Promise<unknown> =>
    worker.ask({ kind: 'listen', settings, worker: at + 1 })
  const startLater = (worker: WorkerProcess, at: number): Promise<unknown> =>
    listen(worker, at)
      .then(() => worker.ask({ kind: 'ready', waitMs: undefined }))
      .catch(() => worker.stop(restartMs))
  const grow = async (missing: number): Promise<void> => {
    mayGrow = false
    const earlier = [...workers]
    log.info('the s3 gateway starts more workers', { workers: earlier.length + missing })
    const add = async (at: number): Promise<void> => {
      const worker = new WorkerProcess(relay, metrics)
      workers[at] = worker
      await startLater(worker, at)
      keepRunning(worker, at).catch(() => undefined)
    }
    await Promise.all(Array.from({ length: missing }, (_, at) => add(earlier.length + at)))
    // Clients keep their connections, so the new workers would get none.
    for (const worker of earlier) worker.ask({ kind: 'rebalance' }, pulseMs).catch(() => undefined)
    mayGrow = true
  }
  const keepRunning = async (first: WorkerProcess, at: number): Promise<void> => {
    for (let worker = first; ; ) {
      const startMs = performance.now()
      const how = await worker.exited
      if (!isStopping) log.warn('a worker of the s3 gateway died and is replaced', { worker: at + 1, how })
      // The port is closed while no worker runs, so only a worker that keeps dying waits.
      await new Promise((resolve) => setTimeout(resolve, startMs + steadyMs > performance.now() ? restartMs : 0))
      if (isStopping) return
      const next = new WorkerProcess(relay, metrics)
      workers[at] = worker = next
      await startLater(next, at)
    }
  }
  const [port] = await Promise.all(workers.map(listen)).catch(async (error: unknown) => {
    await stop()
    throw error
  })
  const notReady = (): string | undefined => {
    if (isStopping) return 'the gateway is stopping'
    return workers.some((worker) => worker.notReady === undefined) ? undefined : workers[0]?.notReady
  }
  return {
    port: port as number,
    ready: async (waitMs) => {
      await Promise.all(workers.map((worker) => worker.ask({ kind: 'ready', waitMs })))
      workers.forEach((worker, at) => void keepRunning(worker, at).catch(() => undefined))
      mayGrow = true
    },
    notReady,
    check: () => {
      wasChecked = true
      return notReady()
    },
    metrics,
    retire: () => {
      isStopping = true
      for (const worker of workers) worker.ask({ kind: 'retire' }).catch(() => undefined) // it has died
    },
    stop,
  }
}

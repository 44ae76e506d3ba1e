/**
 * Serves one port with a number of processes that follows the load (worker-count.ts), and replaces one that dies or hangs.
 * A gateway that shares its process with nodes serves there while it has no worker. It then runs no timer.
 *
 * Invariants: a worker that is no longer needed ends only after its last connection has closed. A worker stops when its
 * channel to this process closes, so none outlives it.
 */

import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import { Backoff } from '../../base/backoff.ts'
import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { smallLimitsVariable } from '../../config/environment.ts'
import { shedSignal } from '../../drivers/http/http-shed.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { freeResources } from '../../drivers/system/resources.ts'
import { mergeMetrics, sumMetrics } from '../../drivers/telemetry/merge-metrics.ts'
import { type Admitted, RequestLimits } from '../../gateway/access/request-limits.ts'
import { freshMs } from '../../gateway/access/recent-values.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Log, LogFields } from '../../ports/log.ts'
import { type OwnServing, type Serving, startServing } from './serving.ts'
import type { GatewaySettings } from './settings.ts'
import { SharedPort } from './shared-port.ts'
import { type CountLimits, decideCount, hasTooMany, noHistory, workersWithin } from './worker-count.ts'
import { pulseMs, type WorkerParent, WorkerProcess } from './worker-process.ts'

const restartBackoff = { firstMs: 1000, maxMs: 300_000 }
/** The longest wait of a gateway that has fewer workers than it must. */
const restartMaxMs = 1000
/** A further worker that has not reached the cluster by then ends, so that it blocks no later change. */
const readyMs = 60_000
/** A worker that ran this long starts the backoff again. */
const steadyMs = 10_000
/** A worker that leaves this many pulses unanswered hangs. A count does not grow while this process is paused too. */
const silentPulsesMax = 15
/** The reported loads lag behind a rebalancing. Another one within this time would move too many connections. */
const settleMs = 5000
const quietPulses = process.env[smallLimitsVariable] === 'on' ? 5 : 180
/** The gauges that count for all processes together. */
const addedGauges = ['holdfast_s3_connections', 'holdfast_s3_inflight_requests', 'process_resident_memory_bytes']

class Workers implements Serving, WorkerParent {
  readonly hasNodes: boolean
  readonly #settings: GatewaySettings
  readonly #log: Log
  readonly #counts: CountLimits
  readonly #clock = createNodeClock()
  readonly #limits = new RequestLimits(this.#clock)
  readonly #ticketKeys = randomBytes(48)
  readonly #backoff = new Backoff(restartBackoff)
  readonly #all = new Set<WorkerProcess>()
  readonly #shared = new SharedPort({ current: () => this.#receivers(), fallback: (socket) => this.#fallback(socket) })
  /** Serves in this process. */
  #own: OwnServing | undefined
  #pulses: NodeJS.Timeout | undefined
  #pulsedMs = 0
  #rebalancedMs = 0
  #history = noHistory
  /** When the last worker failed, and for how long no other starts. */
  #pause = { sinceMs: 0, forMs: 0 }
  /** The counters of the workers that have ended. */
  #endedMetrics = ''
  #phase: 'starting' | 'running' | 'stopping' = 'starting'
  #wasChecked = false
  #lacksRoom = false
  port = 0

  constructor(settings: GatewaySettings, log: Log) {
    this.hasNodes = settings.initialWorkers === 0
    this.#settings = settings
    this.#log = log
    this.#counts = { min: settings.initialWorkers, max: settings.workers, quietPulses }
  }

  async listen(fields: LogFields): Promise<void> {
    this.port = await this.#shared.listen(this.#settings.host, this.#settings.port)
    if (this.hasNodes) {
      this.#own = await startServing({ ...this.#settings, port: this.port }, fields, {
        handed: { ticketKeys: this.#ticketKeys },
        limits: this.#limits,
        allMetrics: () => this.metrics(),
        shareChange: (bucket) => this.shareChange(bucket),
        onRequest: () => this.#sample(),
      })
      process.on(shedSignal, this.#shed)
    }
    await Promise.all(Array.from({ length: this.#counts.min }, () => this.#listen(this.#add(), true)))
    this.#changed()
  }

  #in(phase: WorkerProcess['phase']): WorkerProcess[] {
    return [...this.#all].filter((worker) => worker.phase === phase)
  }

  #serving(): WorkerProcess[] {
    return [...this.#all].filter((worker) => worker.takesConnections)
  }

  /** A worker that may hang is used only if nothing else could serve. */
  #receivers(): WorkerProcess[] {
    const answering = this.#serving().filter(({ isSilent }) => !isSilent)
    return answering.length > 0 || this.#own !== undefined ? answering : this.#serving()
  }

  #fallback(socket: Socket): boolean {
    if (this.#own !== undefined) this.#own.accept(socket)
    // A client should try another gateway, unless a worker is about to start.
    else if (this.#pauseLeftMs(true) > 0) socket.destroy()
    else return false
    return true
  }

  /** Applies a change of the workers. */
  #changed(): void {
    const hasWorkers = this.#all.size > 0
    this.#own?.keepAlive(this.#serving().length === 0)
    this.#limits.share = hasWorkers ? (admitted) => this.relay(admitted) : undefined
    if ((hasWorkers || !this.hasNodes) && this.#phase !== 'stopping')
      this.#pulses ??= setInterval(() => this.#pulse(), pulseMs)
    else {
      clearInterval(this.#pulses)
      this.#pulses = undefined
    }
    this.#shared.dispatch()
  }

  /** Without workers, the requests set the pulse. Only a new request could go to a worker. */
  #sample(): void {
    if (this.#pulses === undefined && performance.now() - this.#pulsedMs >= pulseMs) this.#pulse()
  }

  #pulse(): void {
    this.#pulsedMs = performance.now()
    const pulsesMax = silentPulsesMax + allowanceMs(this.#clock) / pulseMs
    for (const worker of this.#all) {
      if (!worker.pulse(this.#wasChecked, pulsesMax))
        this.#log.warn('a worker of the s3 gateway hangs and is killed', { worker: worker.number })
      if (worker.phase === 'draining' && worker.load?.connections === 0) this.#dismiss(worker).catch(() => undefined)
    }
    this.#wasChecked = false
    this.#shared.dispatch()
    const ownLoad = this.#own?.load()
    if (this.#phase !== 'running' || this.#in('starting').length > 0) return this.#replace()
    const serving = this.#serving()
    const loads = serving.length === 0 ? [ownLoad] : serving.map(({ load }) => load)
    const pulse = { workers: serving.length, loads, ownUtilization: ownLoad?.utilization, room: () => this.#room() }
    const { wanted, history } = decideCount(this.#history, pulse, this.#counts)
    this.#history = history
    if (serving.length < this.#counts.min) this.#replace()
    else if (wanted > serving.length) this.#grow(wanted, serving).catch(() => undefined)
    else if (wanted < serving.length) this.#shrink(wanted, serving)
    else if (this.#pulsedMs - this.#rebalancedMs >= settleMs)
      this.#rebalance(serving.filter(({ load }) => hasTooMany(load, loads)))
  }

  #pauseLeftMs(isRequired: boolean): number {
    const { sinceMs, forMs } = this.#pause
    return sinceMs + (isRequired ? Math.min(forMs, restartMaxMs) : forMs) - performance.now()
  }

  #room(): number {
    const draining = this.#in('draining').length
    if (this.#pauseLeftMs(false) > 0) return draining
    const free = freeResources()
    const room = workersWithin(free)
    if (room === 0 && !this.#lacksRoom) this.#log.warn('the s3 gateway has no room for another worker', { ...free })
    this.#lacksRoom = room === 0
    return draining + Math.min(room, this.#counts.max - this.#all.size)
  }

  #add(): WorkerProcess {
    const numbers = new Set([...this.#all].map(({ number }) => number))
    let number = 1
    while (numbers.has(number)) number++
    const worker = new WorkerProcess(number, this)
    this.#all.add(worker)
    worker.exited.then((how) => this.#ended(worker, how)).catch(() => undefined)
    this.#changed()
    return worker
  }

  /** A required worker serves before it has reached the cluster, so that clients get an answer. */
  async #listen(worker: WorkerProcess, isRequired: boolean): Promise<void> {
    // The gRPC port cannot be shared with a process that serves it itself.
    const settings = { ...this.#settings, port: this.port, ...(this.hasNodes && { grpcListen: undefined }) }
    const ticketKeys = this.#ticketKeys.toString('hex')
    await worker.ask({ kind: 'listen', settings, worker: worker.number, ticketKeys, isBesideNodes: this.hasNodes })
    if (isRequired) this.#use(worker)
  }

  #use(worker: WorkerProcess): void {
    if (worker.phase === 'starting') worker.tell({ kind: 'admitted', admitted: this.#limits.owed() })
    else worker.ask({ kind: 'keepAlive', isOn: true }).catch(() => undefined) // it has died
    worker.phase = 'serving'
    this.#changed()
  }

  async #start(isRequired: boolean): Promise<void> {
    const worker = this.#add()
    try {
      await this.#listen(worker, isRequired)
      await worker.ask({ kind: 'ready', waitMs: undefined }, isRequired ? undefined : readyMs)
      if (!isRequired) this.#use(worker)
    } catch (error) {
      if (worker.isGone) return
      worker.failure = asStoreError(error, 'start a worker').message
      await worker.stop(pulseMs)
    }
  }

  /** Restores the least number of workers. */
  #replace(): void {
    if (this.#phase !== 'running') return
    const missing = (): number => this.#counts.min - this.#serving().length - this.#in('starting').length
    for (const worker of this.#in('draining')) if (missing() > 0) this.#use(worker)
    if (this.#pauseLeftMs(true) > 0) return
    for (let left = missing(); left > 0; left--) this.#start(true).catch(() => undefined)
  }

  async #grow(wanted: number, earlier: readonly WorkerProcess[]): Promise<void> {
    this.#log.info('the s3 gateway starts more workers', { workers: wanted })
    const reused = this.#in('draining').slice(0, wanted - earlier.length)
    for (const worker of reused) this.#use(worker)
    await Promise.all(Array.from({ length: wanted - earlier.length - reused.length }, () => this.#start(false)))
    // Clients keep their connections, so the new workers would get few.
    const serving = this.#serving()
    if (serving.length > earlier.length) this.#rebalance(serving)
  }

  #rebalance(workers: readonly WorkerProcess[]): void {
    for (const worker of workers) worker.tell({ kind: 'rebalance' })
    if (workers.length > 0) this.#rebalancedMs = performance.now()
  }

  /** Keeps the workers with the most connections. Those that never end, such as event listeners, then hold fewer. */
  #shrink(wanted: number, serving: readonly WorkerProcess[]): void {
    this.#log.info('the s3 gateway ends idle workers', { workers: wanted })
    const connections = ({ load }: WorkerProcess): number => load?.connections ?? 0
    for (const worker of serving.toSorted((a, b) => connections(b) - connections(a)).slice(wanted)) {
      worker.phase = 'draining'
      worker.ask({ kind: 'keepAlive', isOn: false }).catch(() => undefined) // it has died
    }
    this.#changed()
  }

  async #dismiss(worker: WorkerProcess): Promise<void> {
    worker.phase = 'leaving'
    await worker.metrics()
    await worker.ask({ kind: 'leave' })
  }

  #ended(worker: WorkerProcess, how: string): void {
    this.#all.delete(worker)
    if (this.hasNodes) this.#endedMetrics = sumMetrics(this.#endedMetrics, [worker.lastMetrics], [])
    const nowMs = performance.now()
    const isSteady = worker.phase !== 'starting' && nowMs - worker.startMs >= steadyMs
    if (isSteady) {
      this.#backoff.reset()
      this.#pause = { ...this.#pause, forMs: 0 }
    }
    if (this.#phase === 'running' && worker.phase !== 'leaving') {
      const fields = { worker: worker.number, how: worker.failure ?? how }
      if (worker.phase === 'starting') this.#log.warn('a worker of the s3 gateway did not start', fields)
      else this.#log.warn('a worker of the s3 gateway died and is replaced', fields)
      // Workers that fail together count once.
      if (!isSteady && worker.startMs > this.#pause.sinceMs)
        this.#pause = { sinceMs: nowMs, forMs: this.#backoff.next(1) }
    }
    this.#replace()
    this.#changed()
  }

  /** The signal reaches only this process, because it leads no process group. */
  readonly #shed = (): void => {
    for (const worker of this.#all) worker.tell({ kind: 'shed' })
  }

  relay(admitted: Admitted, from?: WorkerProcess): void {
    if (from !== undefined) this.#limits.charge(admitted)
    for (const worker of this.#all)
      if (worker !== from && worker.phase !== 'starting') worker.tell({ kind: 'admitted', admitted })
  }

  async shareChange(bucket: string, from?: WorkerProcess): Promise<void> {
    this.#own?.forgetBucket(bucket)
    const others = [...this.#all].filter((worker) => worker !== from && worker.phase !== 'starting')
    // The settings of a worker that does not answer have expired after this time.
    await Promise.allSettled(others.map((worker) => worker.ask({ kind: 'forget', bucket }, freshMs)))
  }

  async metrics(): Promise<string> {
    const texts = Array.from({ length: this.#counts.max }, () => '')
    await Promise.all([...this.#all].map(async (worker) => (texts[worker.number - 1] = await worker.metrics())))
    if (this.#own === undefined) return mergeMetrics(texts, 'worker')
    // The page looks like that of one process, and no counter falls when a worker ends.
    const others = [this.#endedMetrics, ...[...this.#all].map(({ lastMetrics }) => lastMetrics)]
    return sumMetrics(this.#own.metrics(), others, addedGauges)
  }

  async ready(waitMs: number | undefined): Promise<void> {
    await Promise.all([this.#own?.ready(waitMs), ...[...this.#all].map((one) => one.ask({ kind: 'ready', waitMs }))])
    if (this.#phase === 'starting') this.#phase = 'running'
  }

  notReady(): string | undefined {
    if (this.#phase === 'stopping') return 'the gateway is stopping'
    if (this.#own !== undefined) return this.#own.notReady()
    const reasons = this.#serving().map(({ notReady }) => notReady)
    return reasons.includes(undefined) ? undefined : (reasons[0] ?? 'a worker has died')
  }

  check(): string | undefined {
    this.#wasChecked = true
    this.#own?.check()
    return this.notReady()
  }

  retire(): void {
    this.#phase = 'stopping'
    this.#own?.retire()
    for (const worker of this.#all) {
      if (worker.phase === 'starting') worker.kill()
      else worker.ask({ kind: 'retire' }).catch(() => undefined) // it has died
    }
  }

  async stop(): Promise<void> {
    this.#phase = 'stopping'
    this.#shared.close()
    this.#changed()
    process.off(shedSignal, this.#shed)
    for (const worker of this.#in('starting')) worker.kill()
    // The nodes of this process stop next, and Docker kills it after ten seconds.
    const timeoutMs = this.#settings.drainMs + (this.hasNodes ? 2000 : 5000)
    await Promise.all([this.#own?.stop(), ...[...this.#all].map((worker) => worker.stop(timeoutMs))])
  }
}

/** `fields` go into the log lines of this process. Throws as `startServing` does. */
export async function startWorkers(settings: GatewaySettings, fields: LogFields, log: Log): Promise<Serving> {
  const workers = new Workers(settings, log)
  await workers.listen(fields).catch(async (error: unknown) => {
    await workers.stop()
    throw error
  })
  return workers
}

/** The program of a worker of `holdfast s3 --workers N`. It obeys its parent (workers.ts). */

import { closeSync, readdirSync, readlinkSync, writeFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { withTimeout } from '../../base/async/timeout.ts'
import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { logInBackground } from '../../drivers/telemetry/log-json.ts'
import { freshMs } from '../../gateway/access/recent-values.ts'
import { RequestLimits } from '../../gateway/access/request-limits.ts'
import { asStoreError } from '../../model/errors.ts'
import { type OwnServing, startServing } from './serving.ts'
import type { ListenRequest, WorkerMessage, WorkerRequest } from './worker-process.ts'

const stateMs = 500
/** A parent without a request for this long hangs. */
const parentSilenceMs = 2500
const levelFile = /\/(LOCK|LOG|LOG\.old|CURRENT|MANIFEST-\d+|\d{6,}\.(log|ldb|sst|dbtmp))( \(deleted\))?$/
const clock = createNodeClock()
const limits = new RequestLimits(clock, (admitted) => send({ kind: 'admitted', admitted }))
let serving: OwnServing | undefined
let scrape: Promise<string> | undefined
let endScrape: ((text: string) => void) | undefined
let sentState: { readonly notReady: string | undefined } | undefined
let parentHeardMs = performance.now()
/** The changes of buckets that the other processes have not confirmed yet. */
const changes = new Map<number, () => void>()
let lastChange = 0
let drainMs = 0
let endBackgroundLog: (() => Promise<void>) | undefined
let leaving: Promise<void> | undefined

function isSupervised(): boolean {
  return performance.now() - parentHeardMs < parentSilenceMs + allowanceMs(clock)
}

function send(message: WorkerMessage): void {
  // node:cluster ends this process when the channel closes.
  process.send?.(message, undefined, undefined, () => undefined)
}

function sendState(): void {
  const notReady = serving?.notReady()
  if (serving === undefined || (sentState !== undefined && sentState.notReady === notReady)) return
  sentState = { notReady }
  send({ kind: 'state', notReady })
}

/** Concurrent scrapes share one request to the parent. */
function allMetrics(): Promise<string> {
  scrape ??= new Promise((resolve) => {
    endScrape = resolve
    send({ kind: 'scrape' })
  })
  return scrape
}

async function shareChange(bucket: string): Promise<void> {
  const change = ++lastChange
  const confirmed = new Promise<void>((resolve) => changes.set(change, resolve))
  send({ kind: 'changed', bucket, change })
  await withTimeout(clock, freshMs, confirmed, () => undefined)
  changes.delete(change)
}

function attempt(step: () => void): void {
  try {
    step()
  } catch {
    // The descriptor is gone, or the system has no /proc.
  }
}

function protectNodes(): void {
  // When memory runs out, the kernel would kill the largest process, which has the nodes. A rehearsal has 1000.
  attempt(() => writeFileSync('/proc/self/oom_score_adj', '800'))
  // A child inherits LevelDB's files. They would keep their space when deleted, and keep their disk from being unmounted.
  attempt(() => {
    for (const fd of readdirSync('/proc/self/fd').map(Number))
      attempt(() => fd > 2 && levelFile.test(readlinkSync(`/proc/self/fd/${fd}`)) && closeSync(fd))
  })
}

async function listen({ settings, worker, ticketKeys, isBesideNodes }: ListenRequest): Promise<void> {
  if (isBesideNodes) {
    protectNodes()
    // The log is on the drive of the nodes, whose stall would otherwise block all workers at once.
    endBackgroundLog = logInBackground()
  }
  drainMs = settings.drainMs
  const handed = { ticketKeys: Buffer.from(ticketKeys, 'hex') }
  const overrides = { isSupervised, onReadiness: sendState, limits, allMetrics, shareChange, handed }
  serving = await startServing(settings, { by: 'gateway', worker }, overrides)
}

function exit(): void {
  // The callback comes when the earlier log lines have been written.
  const end = (): void => void process.stderr.write('', () => process.exit(0))
  Promise.resolve(endBackgroundLog?.()).then(end, end)
}

async function obey(request: WorkerRequest, socket: Socket | undefined): Promise<unknown> {
  switch (request.kind) {
    case 'listen':
      return listen(request)
    case 'connection':
      return socket !== undefined && serving?.accept(socket)
    case 'ready':
      await serving?.ready(request.waitMs)
      return sendState()
    case 'metrics':
      return serving?.metrics()
    case 'scraped':
      scrape = undefined
      return endScrape?.(request.text)
    case 'admitted':
      return limits.charge(request.admitted)
    case 'pulse':
      if (request.wasChecked) serving?.check()
      return serving?.load() ?? { utilization: 0, connections: 0 }
    case 'forget':
      return serving?.forgetBucket(request.bucket)
    case 'forgotten':
      return changes.get(request.change)?.()
    case 'keepAlive':
      return serving?.keepAlive(request.isOn)
    case 'shed':
      return serving?.shed()
    case 'rebalance':
      return serving?.rebalance()
    case 'retire':
      return serving?.retire()
    case 'leave':
      leaving = serving?.leave()
      return Promise.resolve(leaving).finally(exit)
    case 'stop':
      return Promise.resolve(leaving ? Promise.race([leaving, delay(drainMs)]) : serving?.stop()).finally(exit)
  }
}

// Ctrl-C and systemd signal every process of the group. The parent then tells its workers to drain.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => undefined)
process.on('message', (request: WorkerRequest & { readonly id: number }, socket) => {
  const { id } = request
  parentHeardMs = performance.now()
  obey(request, socket as Socket | undefined).then(
    (value) => send({ kind: 'reply', id, value }),
    (error: unknown) => {
      const { code, message } = asStoreError(error, 'run a worker')
      send({ kind: 'reply', id, error: { code, message } })
    },
  )
})
setInterval(sendState, stateMs)
send({ kind: 'loaded' })

/** The program of a worker of `holdfast s3 --workers N`. It obeys its parent (workers.ts). */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { RequestLimits } from '../../gateway/access/request-limits.ts'
import { asStoreError } from '../../model/errors.ts'
import { type OwnServing, startServing } from './serving.ts'
import type { WorkerLoad } from './worker-count.ts'
import type { WorkerMessage, WorkerRequest } from './workers.ts'

const stateMs = 500
/** A parent without a request for this long hangs. */
const parentSilenceMs = 2500
const clock = createNodeClock()
const limits = new RequestLimits(clock, (admitted) => send({ kind: 'admitted', admitted }))
let serving: OwnServing | undefined
let scrape: Promise<string> | undefined
let endScrape: ((text: string) => void) | undefined
let sentState: { readonly notReady: string | undefined } | undefined
let parentHeardMs = performance.now()
let lastUse = performance.eventLoopUtilization()

/** Since the last call. */
function measureLoad(): WorkerLoad {
  const before = lastUse
  lastUse = performance.eventLoopUtilization()
  const { utilization } = performance.eventLoopUtilization(lastUse, before)
  return { utilization, connections: serving?.connections() ?? 0 }
}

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

async function obey(request: WorkerRequest): Promise<unknown> {
  switch (request.kind) {
    case 'listen':
      serving = await startServing(
        request.settings,
        { by: 'gateway', worker: request.worker },
        { isSupervised, onReadiness: sendState, limits, allMetrics },
      )
      return serving.port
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
      return measureLoad()
    case 'rebalance':
      return serving?.rebalance()
    case 'retire':
      return serving?.retire()
    case 'stop':
      await serving?.stop()
      // The callback comes when the earlier log lines have been written.
      process.stderr.write('', () => process.exit(0))
      return undefined
  }
}

// Ctrl-C and systemd signal every process of the group. The parent then tells its workers to drain.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => undefined)
process.on('message', (request: WorkerRequest & { readonly id: number }) => {
  const { id } = request
  parentHeardMs = performance.now()
  obey(request).then(
    (value) => send({ kind: 'reply', id, value }),
    (error: unknown) => {
      const { code, message } = asStoreError(error, 'run a worker')
      send({ kind: 'reply', id, error: { code, message } })
    },
  )
})
setInterval(sendState, stateMs)
send({ kind: 'loaded' })

/**
 * Runs simulator tasks in worker threads. A task that times out, even in a busy loop, fails and its thread is
 * terminated.
 */

import { fileURLToPath } from 'node:url'
import { isMainThread, parentPort, Worker } from 'node:worker_threads'
import type { Ended, Report, Task } from './sim-tasks.ts'

/**
 * A thread's memory grows with each whole-cluster run, so it is replaced after this many of their events. A limit in time
 * would make a thread of low priority spend much of its life warming up.
 */
const threadEventsMax = 600_000

/** A worker thread that is reused after a passing seed and replaced after a failing one. */
export class Runner {
  #worker: Worker | undefined
  #events = 0

  /** Runs the task; never rejects. */
  async run(task: Task, limitMs: number, onTrace: (line: string) => void): Promise<Ended> {
    const worker = this.#worker ?? new Worker(fileURLToPath(import.meta.url))
    this.#worker = worker
    const done = new AbortController()
    const ended = await new Promise<Ended>((resolve) => {
      const limit = setTimeout(() => {
        const seconds = limitMs / 1000
        resolve({ kind: 'failed', reason: `not done within ${seconds} s of real time: it hangs or spins` })
      }, limitMs)
      const onMessage = (report: Report): void => {
        if (report.kind === 'trace') onTrace(report.line)
        else resolve(report)
      }
      const onError = (error: unknown): void => {
        const text = error instanceof Error ? (error.stack ?? error.message) : String(error)
        resolve({ kind: 'failed', reason: `its thread ended (an unhandled rejection or exception): ${text}` })
      }
      worker.on('message', onMessage)
      worker.on('error', onError)
      done.signal.addEventListener('abort', () => {
        clearTimeout(limit)
        worker.off('message', onMessage)
        worker.off('error', onError)
      })
      worker.postMessage(task)
    })
    done.abort()
    if (ended.kind === 'passed' && ended.level === 'cluster') this.#events += ended.events
    if (ended.kind === 'failed' || this.#events > threadEventsMax) await this.close()
    return ended
  }

  async close(): Promise<void> {
    const worker = this.#worker
    this.#worker = undefined
    this.#events = 0
    await worker?.terminate()
  }
}

/** The worker's side. An unhandled rejection or exception ends the thread and so fails the seed. */
async function serveTasks(port: NonNullable<typeof parentPort>): Promise<void> {
  // Loaded here, because the main thread does not need the simulators.
  const { runTask } = await import('./sim-tasks.ts')
  const send = (report: Report): void => port.postMessage(report)
  port.on('message', (task: Task) => {
    runTask(task, (line) => send({ kind: 'trace', line }))
      .then(send)
      .catch((error: unknown) => {
        // If the report cannot be sent, throwing outside the promise ends the thread.
        process.nextTick(() => {
          throw error
        })
      })
  })
}

if (!isMainThread && parentPort !== null) await serveTasks(parentPort)

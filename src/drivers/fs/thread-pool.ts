/** The size of libuv's thread pool, which runs all file I/O of a process. It is fixed when the first job is submitted. */

import { access, readdirSync } from 'node:fs'

const variable = 'UV_THREADPOOL_SIZE'
const threadsDefault = 4
const threadsMax = 1024

let started: number | undefined

export function ioThreads(): number {
  const set = Number(process.env[variable])
  return started ?? (Number.isSafeInteger(set) && set > 0 ? Math.min(set, threadsMax) : threadsDefault)
}

function threadsOfProcess(): number {
  try {
    return readdirSync('/proc/self/task').length
  } catch {
    return 0
  }
}

/** Does nothing if the operator has set the size, or if the pool already runs. Children do not inherit the size. */
export function startThreadPool(threads: number): void {
  if (process.env[variable] !== undefined) return
  const wanted = Math.min(threads, threadsMax)
  const before = threadsOfProcess()
  process.env[variable] = String(wanted)
  access('/', () => undefined)
  delete process.env[variable]
  if (threadsOfProcess() - before >= wanted) started = wanted
}

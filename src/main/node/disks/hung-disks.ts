/**
 * Limits what a hung disk costs outside its engine. A call to one blocks an I/O thread permanently, so each disk gets only a
 * few threads. Such a call also keeps the process from exiting, so another process reads first.
 */

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { Semaphore } from '../../../base/async/semaphore.ts'
import { withRunningTimeout } from '../../../base/async/timeout.ts'
import { processClock } from '../../../drivers/system/clock.ts'
import { diskIdentityName } from '../../../model/identity-names.ts'
import { diskAnswerMs, noAnswer } from '../../../server/start/inspect-disks.ts'
import { pendingDiskIo } from '../../process/exit.ts'

/** The exit code of timeout(1) when the time is over. BusyBox's ends with the signal instead. */
const timedOut = 124

/** Enough for a backup beside the journal's write and its sync. */
const callsMax = 3
const waitingMax = 64

const threads = new Map<string, Semaphore>()
const firstReads = new Map<string, Promise<void>>()
const lateReads = new Set<{ readonly path: string }>()

export function isHung(path: string): boolean {
  return [...lateReads].some((read) => read.path === path)
}

/** Runs `call`, which does one I/O at a time, on one of the disk's threads. Rejects with DISK_FAILED if many others wait. */
export async function onDisk<T>(path: string, call: () => Promise<T>): Promise<T> {
  const own = threads.get(path) ?? new Semaphore(callsMax)
  threads.set(path, own)
  if (own.waiting >= waitingMax) throw noAnswer(path)
  const release = own.tryAcquire() ?? (await own.acquire())
  pendingDiskIo.add(release)
  try {
    return await call()
  } finally {
    pendingDiskIo.delete(release)
    release()
  }
}

/** Sends every method of a port through `onDisk`. All of them must be asynchronous. */
export function portOnDisk<T extends object>(path: string, port: T): T {
  const methods = Object.entries(port) as [string, (...args: unknown[]) => Promise<unknown>][]
  const limited = methods.map(([name, call]) => [name, (...args: unknown[]) => onDisk(path, () => call(...args))])
  return Object.fromEntries(limited) as T
}

/** Like `onDisk`, but rejects with DISK_FAILED at once if the disk is known to hang. */
export function unlessHung<T>(path: string, call: () => Promise<T>): Promise<T> {
  return isHung(path) ? Promise.reject(noAnswer(path)) : onDisk(path, call)
}

/** Rejects if `work` is late. The disk then counts as hung until `work` ends. */
function watch<T>(path: string, work: Promise<T>): Promise<T> {
  const read = { path }
  return withRunningTimeout(
    processClock,
    diskAnswerMs,
    work.finally(() => lateReads.delete(read)),
    () => {
      lateReads.add(read)
      throw noAnswer(path)
    },
  )
}

/** Calls `done` after any answer, also an error, and at once on a system without these programs. */
function readElsewhere(path: string, done: () => void): void {
  spawn('timeout', ['2', 'head', '-c', '1', join(path, diskIdentityName)], { stdio: 'ignore' })
    .once('error', done)
    .once('exit', (code, signal) => (code === timedOut || signal === 'SIGTERM' ? readElsewhere(path, done) : done()))
    .unref()
}

/** Runs a short read of the disk. Rejects with DISK_FAILED if the disk hangs. */
export async function readGuarded<T>(path: string, read: () => Promise<T>): Promise<T> {
  if (!firstReads.has(path)) {
    const first = watch(path, new Promise<void>((resolve) => readElsewhere(path, resolve)))
    firstReads.set(
      path,
      first.catch(() => undefined),
    )
  }
  await firstReads.get(path)
  return watch(path, unlessHung(path, read))
}

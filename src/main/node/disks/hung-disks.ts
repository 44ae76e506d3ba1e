/**
 * Keeps this process away from hung disks. A call to one blocks an I/O thread permanently, and keeps Node.js from exiting.
 * With `--single`, a few such calls would stop the meta node and the other disks too. So another process reads first.
 */

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { diskIdentityName } from '../../../model/identity-names.ts'
import { diskAnswerMs, noAnswer } from '../../../server/start/inspect-disks.ts'

/** The exit code of timeout(1) when the time is over. BusyBox's ends with the signal instead. */
const timedOut = 124

const firstReads = new Map<string, Promise<void>>()
const lateReads = new Set<{ readonly path: string }>()

export function isHung(path: string): boolean {
  return [...lateReads].some((read) => read.path === path)
}

/** Rejects with DISK_FAILED at once if the disk is known to hang. */
export function unlessHung<T>(path: string, call: () => Promise<T>): Promise<T> {
  return isHung(path) ? Promise.reject(noAnswer(path)) : call()
}

/** Rejects if `work` is late. The disk then counts as hung until `work` ends. */
function watch<T>(path: string, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const read = { path }
    const timer = setTimeout(() => {
      lateReads.add(read)
      reject(noAnswer(path))
    }, diskAnswerMs)
    const end = (): void => {
      clearTimeout(timer)
      lateReads.delete(read)
    }
    work.finally(end).then(resolve, reject)
  })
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
  return unlessHung(path, () => watch(path, read()))
}

/**
 * Ends a process that may have a thread stuck on a hung disk. Node.js would wait for that thread. Even after SIGKILL, the
 * kernel keeps the process's descriptors until the disk answers, so its ports would stop the next start.
 */

import { closeSync, readdirSync, readlinkSync } from 'node:fs'
import { ChurnSet } from '../../base/churn-map.ts'

const waitMs = 5000
const pollMs = 20

/** One entry for each I/O of this process on a data disk that has not returned. */
export const pendingDiskIo: ChurnSet<object> = new ChurnSet<object>()

function attempt(step: () => void): void {
  try {
    step()
  } catch {
    // The descriptor is gone, or the system has no /proc.
  }
}

/** Files stay open, so a hung disk stays locked while a write may still reach it. */
export function killSelf(): void {
  attempt(() => {
    for (const fd of readdirSync('/proc/self/fd'))
      attempt(() => readlinkSync(`/proc/self/fd/${fd}`).startsWith('socket:') && closeSync(Number(fd)))
  })
  process.kill(process.pid, 'SIGKILL')
  // The first process of a container cannot kill itself.
  process.exit(137)
}

/** Exits with `code`, or by SIGKILL if a disk does not answer. */
export function exitProcess(code: number): void {
  const begun = [...pendingDiskIo]
  const check = (leftMs: number): void => {
    if (!begun.some((io) => pendingDiskIo.has(io))) process.exit(code)
    if (leftMs > 0) return void setTimeout(check, pollMs, leftMs - pollMs)
    process.stderr.write('holdfast: a disk does not answer, so this process kills itself\n')
    killSelf()
  }
  check(waitMs)
}

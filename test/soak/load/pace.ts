/**
 * Fits the soak's load to the host. Five machines share its cores, so a fixed rate starves them all on a slow host.
 * Leaders and the floating address then move without a fault. test/long/slow-hosts tests starved servers.
 */

import { cpus } from 'node:os'

/** The rest is for the next step, the recovery from a fault, and the compaction that begins when the disks are full. */
const busyMax = 1 / 3
const slowdownStep = 1.5
/** A slower load would not fill the disks in the warm-up. */
export const slowdownMax = 3

/** The share of the host's CPU time that is used until `wait` ends. */
export async function busyShare(wait: () => Promise<void>): Promise<number> {
  const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0) / cpus().length
  const [startMs, startIdleMs] = [performance.now(), idleMs()]
  await wait()
  return 1 - (idleMs() - startIdleMs) / (performance.now() - startMs)
}

export class Pace {
  /** The factor for the periods of the busiest clients. The load starts slowly, while the servers' code is cold. */
  slowdown: number = slowdownMax

  /** Call it once, before the first fault. A later change would hide a leak, or look like one. */
  async fit(measureBusyShare: () => Promise<number>): Promise<void> {
    while (this.slowdown > 1 && (await measureBusyShare()) < busyMax)
      this.slowdown = Math.max(1, this.slowdown / slowdownStep)
  }
}

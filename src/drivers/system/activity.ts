/** One timer for everything that samples this process. It slows down while the process is idle. */

const busySampleMs = 100
/** The time over which CPU use is measured, and the first interval of an idle process's samples. */
const windowMs = 1000
/** The interval grows to this while the process stays idle. New load is noticed that much later. */
const idleSampleMaxMs = 3000
/** A process is idle below this share of one core. */
const idleShare = 0.05

export interface ActivitySample {
  /** How late the timer fired. */
  readonly delayMs: number
  /** The share of one core that the process used in the last complete window. */
  readonly cpuShare: number
  /** For how long the process has been idle; 0 if it is busy. */
  readonly idleMs: number
}

const listeners: ((sample: ActivitySample) => void)[] = []

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Calls `onSample` ten times a second, or every 1 to 3 s in an idle process. Does not keep the process alive. */
export function watchActivity(onSample: (sample: ActivitySample) => void): void {
  if (listeners.push(onSample) > 1) return
  let window = { startMs: performance.now(), cpuMs: cpuMs() }
  let cpuShare = 1
  let idleMs = 0
  const wait = (): void => {
    const waitMs = idleMs > 0 ? Math.min(idleSampleMaxMs, Math.max(windowMs, idleMs / 2)) : busySampleMs
    setTimeout(sample, waitMs, performance.now() + waitMs).unref()
  }
  const sample = (dueMs: number): void => {
    const nowMs = performance.now()
    const spanMs = nowMs - window.startMs
    if (idleMs > 0 || spanMs >= windowMs) {
      const before = window
      window = { startMs: nowMs, cpuMs: cpuMs() }
      cpuShare = (window.cpuMs - before.cpuMs) / spanMs
      idleMs = cpuShare < idleShare ? idleMs + spanMs : 0
    }
    for (const listener of listeners) listener({ delayMs: Math.max(0, nowMs - dueMs), cpuShare, idleMs })
    wait()
  }
  wait()
}

/** One timer for everything that samples this process. Its pace follows the process's CPU use. */

const busySampleMs = 100
/** The time over which CPU use is measured, and the first interval of an idle process's samples. */
const windowMs = 1000
/** The interval grows to this while the process stays idle. New load is noticed that much later. */
const idleSampleMaxMs = 3000
/** A process is idle below this share of one core. */
const idleShare = 0.05
/**
 * After more work than a start takes, a pause counts as idle only from this length on. An idle process gives up its
 * heap and much of its optimized code, so a client that sends bursts would otherwise always meet a cold process.
 */
const pauseMsMax = 60_000
/** CPU time, because a start on a busy host lasts long. */
const startWorkMs = 6000

export interface ActivitySample {
  /** How late the timer fired. */
  readonly delayMs: number
  /** For how long the process has been idle; 0 if it is busy. */
  readonly idleMs: number
}

const listeners: ((sample: ActivitySample) => void)[] = []

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Returns a function that takes each window's length and CPU share, and gives the time that the process has been idle. */
export function followIdleness(): (spanMs: number, cpuShare: number) => number {
  let workMs = 0
  let pauseMs = 0
  return (spanMs, cpuShare) => {
    if (cpuShare < idleShare) pauseMs += spanMs
    else {
      workMs = (pauseMs > pauseMsMax ? 0 : workMs) + spanMs * cpuShare
      pauseMs = 0
    }
    return workMs > startWorkMs ? Math.max(0, pauseMs - pauseMsMax) : pauseMs
  }
}

/** A busy process takes a sample for each 50 ms of CPU time. */
export function sampleIntervalMs(cpuShare: number, idleMs: number): number {
  if (cpuShare < idleShare) return Math.min(idleSampleMaxMs, Math.max(windowMs, idleMs / 2))
  return Math.max(busySampleMs, (windowMs * idleShare) / cpuShare)
}

/** Calls `onSample` up to ten times a second, and at least every 3 s. Does not keep the process alive. */
export function watchActivity(onSample: (sample: ActivitySample) => void): void {
  if (listeners.push(onSample) > 1) return
  let window = { startMs: performance.now(), cpuMs: cpuMs() }
  let cpuShare = 1
  let idleMs = 0
  const idleAfter = followIdleness()
  const wait = (): void => {
    const waitMs = sampleIntervalMs(cpuShare, idleMs)
    setTimeout(sample, waitMs, performance.now() + waitMs).unref()
  }
  const sample = (dueMs: number): void => {
    const nowMs = performance.now()
    const spanMs = nowMs - window.startMs
    if (cpuShare < idleShare || spanMs >= windowMs) {
      const before = window
      window = { startMs: nowMs, cpuMs: cpuMs() }
      cpuShare = (window.cpuMs - before.cpuMs) / spanMs
      idleMs = idleAfter(spanMs, cpuShare)
    }
    for (const listener of listeners) listener({ delayMs: Math.max(0, nowMs - dueMs), idleMs })
    wait()
  }
  wait()
}

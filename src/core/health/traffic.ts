/**
 * Client throughput and latency over all storage nodes. Heartbeats are summed per second, which smooths out their
 * different timing. Ten minutes are kept for the comparison around a failure (service.ts).
 */

/** Calls of one kind since a node's last heartbeat. */
export interface CallSums {
  readonly calls: number
  readonly bytes: number
  /** Sum over the calls. */
  readonly waitMs: number
}

export interface TrafficSample {
  readonly puts: CallSums
  readonly gets: CallSums
  readonly failures: number
  /** CPU time of the node's process during `elapsedMs`. */
  readonly cpuMs: number
  readonly elapsedMs: number
}

export interface CallRates {
  readonly perSecond: number
  readonly bytesPerSecond: number
  /** 0 when there was no call. */
  readonly meanWaitMs: number
}

export interface Traffic {
  readonly windowMs: number
  readonly puts: CallRates
  readonly gets: CallRates
  /** The fraction of calls that failed through a node's fault. */
  readonly errorRate: number
  /** Share of a core that a node's process uses, mean over the nodes. */
  readonly cpu: number
}

/** The sums of one second, which ended at `endMs`. */
export interface TrafficSecond extends TrafficSample {
  readonly endMs: number
}

/** Rates are steady for heartbeat intervals up to this. */
const windowSeconds = 5
/** Covers the minute before a failure and the longest wait for recovery after it. */
const secondsKept = 600
const secondMs = 1000

interface Sums {
  second: number
  puts: CallSums
  gets: CallSums
  failures: number
  cpuMs: number
  elapsedMs: number
}

const none: CallSums = { calls: 0, bytes: 0, waitMs: 0 }

function plus(a: CallSums, b: CallSums): CallSums {
  return { calls: a.calls + b.calls, bytes: a.bytes + b.bytes, waitMs: a.waitMs + b.waitMs }
}

function ratesOf({ calls, bytes, waitMs }: CallSums, seconds: number): CallRates {
  return {
    perSecond: calls / seconds,
    bytesPerSecond: Math.round(bytes / seconds),
    meanWaitMs: calls === 0 ? 0 : waitMs / calls,
  }
}

export class TrafficMeter {
  readonly #seconds: (Sums | undefined)[] = []

  add(sample: TrafficSample, nowMs: number): void {
    const second = Math.floor(nowMs / secondMs)
    const slot = second % secondsKept
    const known = this.#seconds[slot]
    const sums = known?.second === second ? known : emptyAt(second)
    gather(sums, sample)
    this.#seconds[slot] = sums
  }

  /** The retained whole seconds of [fromMs, toMs) that have samples. */
  *between(fromMs: number, toMs: number): Iterable<TrafficSecond> {
    const end = Math.floor(toMs / secondMs)
    for (let second = Math.max(Math.floor(fromMs / secondMs), end - secondsKept + 1, 0); second < end; second++) {
      const sums = this.#seconds[second % secondsKept]
      if (sums?.second === second) yield { ...sums, endMs: (second + 1) * secondMs }
    }
  }

  /** Over the last whole seconds. */
  rates(nowMs: number, seconds: number = windowSeconds): Traffic {
    const sum = sumOf(this.between(nowMs - seconds * secondMs, nowMs))
    const asked = sum.puts.calls + sum.gets.calls + sum.failures
    return {
      windowMs: seconds * secondMs,
      puts: ratesOf(sum.puts, seconds),
      gets: ratesOf(sum.gets, seconds),
      errorRate: asked === 0 ? 0 : sum.failures / asked,
      cpu: sum.elapsedMs === 0 ? 0 : sum.cpuMs / sum.elapsedMs,
    }
  }
}

function gather(sums: Sums, { puts, gets, failures, cpuMs, elapsedMs }: TrafficSample): void {
  sums.puts = plus(sums.puts, puts)
  sums.gets = plus(sums.gets, gets)
  sums.failures += failures
  sums.cpuMs += cpuMs
  sums.elapsedMs += elapsedMs
}

export function sumOf(samples: Iterable<TrafficSample>): TrafficSample {
  const sum = emptyAt(0)
  for (const sample of samples) gather(sum, sample)
  return sum
}

function emptyAt(second: number): Sums {
  return { second, puts: none, gets: none, failures: 0, cpuMs: 0, elapsedMs: 0 }
}

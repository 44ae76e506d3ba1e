/**
 * Decides how many workers a gateway runs. Each takes about 50 MiB at rest, and most gateways never need a second.
 *
 * Invariants: the number stays within its limits and the room. It rises only after busy pulses in a row. It falls only
 * after a whole quiet time, to a number that would have had time throughout, so the same load does not raise it again.
 */

export interface WorkerLoad {
  /** The share of the last pulse's interval in which its event loop was busy. */
  readonly utilization: number
  readonly connections: number
}

export interface CountLimits {
  /** With 0, the gateway's own process serves while it has no worker. */
  readonly min: number
  readonly max: number
  /** For how many pulses fewer workers must have been enough. */
  readonly quietPulses: number
}

export interface Pulse {
  /** The workers that take connections. */
  readonly workers: number
  /** One for each of them, or that of the gateway's own process. Undefined for a worker that has not answered. */
  readonly loads: readonly (WorkerLoad | undefined)[]
  /** Of the gateway's own process, if that can serve. */
  readonly ownUtilization?: number | undefined
  /** How many more workers could start. It is called only when some are wanted. */
  readonly room: () => number
}

/** What the earlier pulses have shown. */
export interface LoadHistory {
  readonly busyPulses: number
  readonly quietPulses: number
  /** The workers that the last pulse needed. */
  readonly lastNeed: number
  /** The most that the quiet pulses needed. */
  readonly peakNeed: number
}

export const noHistory: LoadHistory = { busyPulses: 0, quietPulses: 0, lastNeed: 0, peakNeed: 0 }

/** Above this, requests begin to wait for each other. */
const busyUtilization = 0.7
/** A collection or the first requests after a start keep a process busy for one pulse. */
const busyPulsesMin = 2
/** Half of what a worker accepts. */
const busyConnections = 2048
/** After a fall, the workers have at most this share of the load that would make them busy. */
const quietShare = 0.5
/** The gateway's own process also runs the nodes, so it takes over only this share of a quiet worker's load. */
const ownShare = 0.5
/** Below this, uneven connections cost less than new ones. */
const unevenUtilization = 0.1

/** A busy worker's threads and memory, with a margin. */
const workerSize = { pids: 32, memoryBytes: 384 * 2 ** 20 }

/** How many more workers fit. The size of one stays free for the other processes. */
export function workersWithin(free: typeof workerSize): number {
  return Math.max(0, Math.floor(Math.min(free.pids / workerSize.pids, free.memoryBytes / workerSize.memoryBytes)) - 1)
}

/** One connection cannot use a second worker. A silent worker may hang, and others must take the new connections. */
function isBusy(load: WorkerLoad | undefined): boolean {
  return load === undefined || load.connections > (load.utilization > busyUtilization ? 1 : busyConnections)
}

function needOf({ loads, ownUtilization = 0 }: Pulse): number {
  let [sum, allConnections] = [0, 0]
  for (const { utilization, connections } of loads.map((load) => load ?? { utilization: 1, connections: 2 })) {
    const need = Math.max(utilization / busyUtilization, connections / busyConnections) / quietShare
    sum += connections > 1 ? need : Math.min(need, 1)
    allConnections += connections
  }
  // Listings, for example, keep the nodes busy and leave the workers nearly idle.
  const ownHasTime = ownUtilization <= quietShare * busyUtilization || allConnections <= 1
  return sum <= ownShare && ownHasTime ? 0 : Math.ceil(sum)
}

/** Returns the number of workers that should take connections, and the history for the next pulse. */
export function decideCount(
  before: LoadHistory,
  pulse: Pulse,
  { min, max, quietPulses: quietPulsesMin }: CountLimits,
): { readonly wanted: number; readonly history: LoadHistory } {
  const { workers, loads, room } = pulse
  if (workers < min) return { wanted: min, history: noHistory }
  const busyPulses = 2 * loads.filter(isBusy).length >= loads.length ? before.busyPulses + 1 : 0
  const lastNeed = needOf(pulse)
  if (busyPulses >= busyPulsesMin) {
    // A single worker would be as busy as the gateway's own process was.
    const missing = Math.min(max, Math.max(2, 2 * workers)) - workers
    const added = missing > 0 ? Math.max(0, Math.min(missing, room())) : 0
    return { wanted: workers + added, history: { ...noHistory, lastNeed } }
  }
  // A need counts if it lasts for two pulses.
  const peakNeed = Math.max(min, before.peakNeed, Math.min(lastNeed, before.lastNeed))
  if (peakNeed >= workers) return { wanted: workers, history: { ...noHistory, busyPulses, lastNeed } }
  const quietPulses = before.quietPulses + 1
  if (quietPulses >= quietPulsesMin && lastNeed <= peakNeed) return { wanted: peakNeed, history: noHistory }
  return { wanted: workers, history: { busyPulses, quietPulses, lastNeed, peakNeed } }
}

/**
 * True if a worker should make its clients reconnect, because another one has less than half of its connections and
 * less work. A worker that is slow for a moment gets none of the connections that arrive then, and clients keep them.
 */
export function hasTooMany(load: WorkerLoad | undefined, all: Pulse['loads']): boolean {
  if (load === undefined || load.connections < 2 || load.utilization < unevenUtilization) return false
  return all.some((one) => one && 2 * one.connections < load.connections && one.utilization < load.utilization)
}

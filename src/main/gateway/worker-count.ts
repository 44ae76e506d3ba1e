/** Decides when a gateway starts further workers. Each takes about 50 MiB, and most gateways never need a second. */

export interface WorkerLoad {
  /** The share of the last pulse's interval in which its event loop was busy. */
  readonly utilization: number
  readonly connections: number
}

/** Above this, requests begin to wait for each other. */
const busyUtilization = 0.7
/** A collection or the first requests after a start keep a worker busy for one pulse. */
const busyPulsesMin = 2

/** Half of what a worker accepts. */
const busyConnections = 2048

/** One connection cannot use a second worker. */
function isBusy({ utilization, connections }: WorkerLoad): boolean {
  return connections > (utilization > busyUtilization ? 1 : busyConnections)
}

export class WorkerCount {
  readonly #max: number
  #busyPulses = 0

  constructor(max: number) {
    this.#max = max
  }

  /** Takes one load for each worker, undefined for one that has not answered. Returns how many workers to add. */
  missing(loads: readonly (WorkerLoad | undefined)[]): number {
    // A silent worker may hang, and others must take the new connections.
    const busy = loads.filter((load) => load === undefined || isBusy(load))
    this.#busyPulses = 2 * busy.length >= loads.length ? this.#busyPulses + 1 : 0
    if (this.#busyPulses < busyPulsesMin) return 0
    this.#busyPulses = 0
    return Math.min(loads.length, this.#max - loads.length)
  }
}

/** The terms and limits of live drills, which the client, the leader and the machines share. */

/** SIGKILL, SIGTERM and SIGSTOP. */
export const liveFaults = ['kill', 'stop', 'pause'] as const
export type LiveFault = (typeof liveFaults)[number]

export const drillResults = ['passed', 'failed', 'aborted'] as const
export type DrillResult = (typeof drillResults)[number]

/** The ids of the nodes that a failure targets. On `holdfast server`, nodes of different roles share an id. */
export interface Targets {
  readonly storage: readonly string[]
  readonly meta: readonly string[]
  readonly gateways?: readonly string[]
  /** True if only one target is down at a time. */
  readonly oneByOne?: boolean
}

export const liveDrillVersion = 5
/** From this cluster version, the last drill of each scenario is recorded. */
export const latestDrillsVersion = 6

export const drillLimits = {
  /** A drill and its fault end after this long without a renewal. It outlasts an election and a machine's search for the leader. */
  leaseMs: 30_000,
  renewMs: 5000,
  /** No renewal extends a fault beyond this. It is below the default repair delay. */
  faultMsMax: 240_000,
  overdueDays: 90,
} as const

/** A request of a drill. A machine ignores one whose step it has passed. */
export interface DrillStep {
  readonly id: string
  readonly step: number
}

export interface MachineDrillState {
  /** The last request that the machine has carried out, with the time on its clock. */
  readonly last: (DrillStep & { readonly atMs: number }) | null
  /** Why no machine may get a fault now. Empty if there is no reason. */
  readonly problem: string
  /** All its nodes share the supervisor's process. */
  readonly isSingle: boolean
}

export function showTargets({ storage, meta, gateways = [] }: Targets): string {
  const kinds = Object.entries({ 'storage node': storage, 'meta node': meta, gateway: gateways })
  return kinds.flatMap(([kind, ids]) => ids.map((id) => `${kind} ${id}`)).join(', ')
}

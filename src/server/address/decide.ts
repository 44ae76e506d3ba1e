/** Decides whether a machine takes part in the election of the holder. The election itself is keepalived's. */

/** A machine in maintenance is a last resort. */
export const fitness = { unfit: 0, lastResort: 1, fit: 2 } as const

export interface Situation {
  readonly holds: boolean
  readonly isGatewayReady: boolean
  readonly own: number
  /** The fitness of each other candidate whose heartbeats arrive. */
  readonly others: readonly number[]
  readonly candidates: number
}

export function isMajority(others: number, candidates: number): boolean {
  return 2 * (others + 1) > candidates
}

export function decide({
  holds,
  isGatewayReady,
  own,
  others,
  candidates,
}: Situation): 'stand' | 'hand-over' | 'release' {
  const hasBetter = others.some((other) => other > own)
  if (!holds) return own > fitness.unfit && !hasBetter ? 'stand' : 'release'
  if (isGatewayReady) return hasBetter ? 'hand-over' : 'stand'
  // A move gains nothing if all gateways are unready. In a minority, a better machine may be beyond the partition.
  return !hasBetter && isMajority(others.length, candidates) ? 'stand' : 'release'
}

/**
 * A priority never takes the address from a single holder. Of two holders after a partition, the one that was cut off
 * yields. Wide gaps keep two standbys from taking over at the same moment.
 */
export function priorityOf(position: number, candidates: number, wasCutOff: boolean): number {
  return (wasCutOff ? 125 : 250) - position * Math.floor(120 / candidates)
}

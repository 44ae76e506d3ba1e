/** The failures that a cluster survives, and their description. */

/** How many arbitrary failure domains of one kind can fail now. The numbers are alternatives, and do not add up. */
export interface DomainCounts {
  readonly disks: number
  readonly machines: number
  readonly zones: number
}

/** Its own numbers hold for data and metadata together. */
export interface FailureTolerance extends DomainCounts {
  /** Every chunk and stripe stays readable. In an empty cluster: a chunk with the default replicas would. */
  readonly data: DomainCounts
  /** The meta nodes keep a quorum. */
  readonly metadata: DomainCounts
}

export function combineTolerance(data: DomainCounts, metadata: DomainCounts): FailureTolerance {
  const machines = Math.min(data.machines, metadata.machines)
  // Zones that were declared on one machine fail together.
  const zones = Math.min(data.zones, metadata.zones, machines)
  return { disks: Math.min(data.disks, metadata.disks), machines, zones, data, metadata }
}

/** For example "2 disks, 1 machine, no zone". */
export function showDomainCounts({ disks, machines, zones }: DomainCounts): string {
  const show = (count: number, noun: string): string => `${count || 'no'} ${noun}${count > 1 ? 's' : ''}`
  return `${show(disks, 'disk')}, ${show(machines, 'machine')}, ${show(zones, 'zone')}`
}

/** What a health code says about the meta nodes that may still fail. */
export function showMetaMargin(spare: number): string {
  return spare > 0 ? `${spare} more meta node${spare > 1 ? 's' : ''} may fail` : 'no further meta node may fail'
}

/** The failures that an erasure coding scheme survives on one cluster. */

/** Simultaneous failures that lose no data. */
export interface SurvivedFailures {
  /** Any nodes, up to this number. */
  readonly nodes: number
  /** Any one zone. False in a cluster of one zone. */
  readonly zone: boolean
  /** Any one zone and any one other node. */
  readonly zoneAndNode: boolean
}

export interface ErasureTolerance {
  /** The storage nodes in service, including those that are down or in maintenance. */
  readonly nodes: number
  /** The zones of those nodes. */
  readonly zones: number
  /** The machines of those nodes. 0 from meta nodes that do not know machines. */
  readonly machines: number
  /** Every stripe survives the loss of any machines, up to this number. */
  readonly survivesMachines: number
  /** What every stripe survives. */
  readonly survives: SurvivedFailures
  /** What three replicas survive on the same cluster. */
  readonly replicasSurvive: SurvivedFailures
  /** The nodes beyond the k + m that a stripe takes. */
  readonly spareNodes: number
  /** True if repair can restore all of `survives` after the loss of any one node, without a replacement for it. */
  readonly canRebuild: boolean
  /** Bytes on disk for each byte in a full stripe. Three replicas take 3. */
  readonly spacePerByte: number
  /** Set if the cluster has too few nodes or servers for one member on each, so that a stripe may use several disks of a node. */
  readonly acrossDisks?: {
    /** The disks in service. */
    readonly disks: number
    /** Every stripe survives the loss of any disks, up to this number. */
    readonly survives: number
    /** True if repair can restore that after the loss of any one disk, without a replacement for it. */
    readonly canRebuild: boolean
  }
}

/** The actions of `holdfast disk`, and what the leader asks of a machine for them. */

export const diskActions = ['add', 'replace', 'remove', 'activate'] as const
export type DiskAction = (typeof diskActions)[number]

export interface PathToOpen {
  readonly path: string
  /** An empty directory becomes a new disk. */
  readonly mayBeEmpty: boolean
  /** A new disk may be on the filesystem of the system, of the data directory or of another disk. */
  readonly mayShare: boolean
  /** The id of the disk that is being replaced. */
  readonly oldId?: string | undefined
  /** The ids of the node's disks that need no opening. */
  readonly openIds: readonly string[]
}

/** Repeating a change has no further effect. */
export interface DiskChange {
  readonly node: string
  readonly open?: PathToOpen | undefined
  /** A path that the machine stops using. Its files stay. */
  readonly drop?: string | undefined
  /** With `checkOnly`: the path of a disk whose drive the operator may take out. */
  readonly leaving?: string
  /** With `checkOnly`: only asks which of the machine's nodes has the disk at this path. */
  readonly ownerOf?: string
  readonly checkOnly?: boolean
}

export interface DiskChanged {
  /** The disk at the path to open. Absent for an empty directory that was only checked. */
  readonly diskId?: string | undefined
  readonly restartsNode: boolean
  /** The answer to `ownerOf`. */
  readonly owner?: string | undefined
  /** The data directory, if it is on the filesystem of `leaving`. */
  readonly dataDirectory?: string | undefined
}

/** The `--disk` with which `holdfast server` starts a storage node whose last disk was removed. Its real paths are absolute. */
export const noDisks = 'none'

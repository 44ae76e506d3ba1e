/**
 * What `store.admin.nodes`, `.balance` and `.fsck` take and give: the modes of storage nodes, what a change does to redundancy,
 * how full disks are beside each other, and what a check of everything found.
 */

import type { CallLimits } from './call-limits.ts'

/** What is left of chunks without one node or disk. Only copies that count now are counted. */
export interface NodeImpact {
  /** Chunks with a copy on it; none of a disk that failed or is no longer there, whose chunks count below all the same. */
  readonly chunks: number
  /** Chunks that would have no copy left. */
  readonly lost: number
  /** Chunks that would have one copy left and want more. */
  readonly lastCopy: number
  /** Chunks that would have fewer copies than their floor (a majority, or what `--min-copies` asks for), the two above included. */
  readonly belowFloor: number
  /** Further chunks that would stand in fewer zones than `--min-zones` asks for; of a drain, once it has ended. */
  readonly fewerZones: number
  /** Chunks that want more copies than there are other nodes to hold them, or 8, the most there may be: draining would not end. */
  readonly stuck: number
  /** Why ordinary puts would be refused that are not now; empty when they would not be. */
  readonly putsRefused: string
  /** Of a drain: bytes that are to go to other nodes, and how many of them find room there. */
  readonly moveBytes: number
  readonly roomBytes: number
  /** Some of the chunks with the fewest copies left. */
  readonly examples: readonly string[]
}

export interface NodeDirected {
  /** False when nothing was changed, because of what `impact` says: `force` does it all the same. */
  readonly done: boolean
  readonly impact: NodeImpact
}

export interface ForceOptions extends CallLimits {
  /** Do it even if chunks fall below their floor, puts are refused, or a drain cannot end. */
  readonly force?: boolean | undefined
}

/** Each rejects with NOT_FOUND for a node that is not registered. */
export interface NodesAdmin {
  /** What would be left without the node. */
  impact(node: string, options?: CallLimits): Promise<NodeImpact>
  /**
   * The node will be away: it gets nothing new, and its absence is not repaired while a majority of the copies is up. Ends by
   * itself after `forMs`, 30 minutes unless told, 7 days at most.
   */
  maintenance(node: string, options?: ForceOptions & { readonly forMs?: number | undefined }): Promise<NodeDirected>
  /** Ends maintenance or draining, or takes a removed node back. */
  activate(node: string, options?: CallLimits): Promise<NodeDirected>
  /** Moves every copy off the node, which serves on meanwhile. */
  drain(node: string, options?: ForceOptions): Promise<NodeDirected>
  /** The node, or one disk of it that is not in use, is gone for good: it is forgotten once nothing lies on it alone. */
  remove(node: string, options?: ForceOptions & { readonly disk?: number | undefined }): Promise<NodeDirected>
}

export interface BalanceStatus {
  /** Percent that a disk may be fuller than all together before chunks are moved off it; null while nothing is moved. */
  readonly tolerance: number | null
  /** Part in use of all disks together, 0 to 1. */
  readonly share: number
  /** Chunks on the move. */
  readonly moving: number
  readonly movedBytes: number
  readonly leftBytes: number
  readonly disks: readonly {
    readonly disk: number
    readonly node: string
    readonly capacityBytes: number
    readonly usedBytes: number
    /** What would be moved off it under the tolerance, or under 5 percent while it is off. */
    readonly toMoveBytes: number
  }[]
}

export interface BalanceAdmin {
  /** `tolerance`: what would move by this one, in percent (1 to 50), and not by the one that is set. */
  status(options?: CallLimits & { readonly tolerance?: number | undefined }): Promise<BalanceStatus>
  /** Moves chunks from disks that are fuller by more than `tolerance` percent (1 to 50); null: no more. */
  set(tolerance: number | null, options?: CallLimits): Promise<BalanceStatus>
}

export interface FsckOptions extends CallLimits {
  /** The nodes read every copy of every chunk and compare it with its checksums. */
  readonly deep?: boolean | undefined
  /** Called as it goes on: so many bytes more are checked, one copy counted. When it throws or rejects the check is given up. */
  readonly onProgress?: ((bytes: number) => unknown) | undefined
}

/** A range of an object that no node can give now. */
export interface LostRange {
  readonly bucket: string
  readonly key: string
  readonly version: number
  /** First and last byte. */
  readonly range: readonly [number, number]
  /** When the last disk that had it went away, as far as is known; null when it is not. */
  readonly sinceMs: number | null
  /** How many chunks it has. */
  readonly chunkCount: number
  /** The first of them, and as many others as there is room for: 10,000 over all ranges. */
  readonly chunks: readonly string[]
}

/** A copy that was read and found bad, now or before; it is quarantined or noted as missing, and replaced. */
export interface BadCopy {
  readonly chunk: string
  /** Empty when the leader is of an older version. */
  readonly node: string
  readonly disk: number
  readonly kind: 'corrupt' | 'missing'
  /** What has the chunk; empty when nothing does any more or as yet. Known for the first 1,024 chunks: `more` says if others were left out. */
  readonly objects: readonly ChunkObject[]
}

export interface ChunkObject {
  readonly bucket: string
  readonly key: string
  readonly version: number
}

export interface Fsck {
  /** `lost`: bytes without a copy now. `corrupt`: bad copies, and nothing lost. `degraded`: chunks short of copies. */
  readonly verdict: 'whole' | 'degraded' | 'corrupt' | 'lost'
  readonly objects: number
  readonly chunks: number
  readonly bytes: number
  /** With a copy, and fewer than wanted. */
  readonly short: number
  /** Without a copy now; what was lost while the check ran, too. */
  readonly lost: number
  /** Of the lost ones, those that no disk has a good copy of any more: they do not come back. */
  readonly ruined: number
  /** Zero without `deep`. */
  readonly copiesRead: number
  /** Copies whose node did not answer, or could not read them now: they were not checked. */
  readonly copiesUnread: number
  /** At most 10,000, as of ranges; `more` says that some, chunks of a range or objects of a copy were left out. */
  readonly badCopies: readonly BadCopy[]
  readonly lostRanges: readonly LostRange[]
  readonly more: boolean
}

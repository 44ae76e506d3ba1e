/** The fixed limits of the system, with their reasons. Tunable values are in src/config/options.ts. */

const KiB = 1024
const MiB = 1024 * KiB

export const limits = {
  /** Requests in one check of the caller's own rights, and folders in its answer. */
  ownRightsMax: 1_000,
  /** Largest chunk. One chunk fits twice in a default stream window and is one disk write. */
  chunkBytesMax: 8 * MiB,
  /** Chunk size of an object put by the SDK. */
  chunkBytesDefault: 4 * MiB,
  /** Unit of checksum and of ranged reads. */
  blockBytes: 64 * KiB,
  /** Chunks up to this size are packed in a group record and kept in LevelDB too. */
  inlineBytesMax: 16 * KiB,
  /** Payload of one data frame. Measured throughput is flat from 256 KiB to 1 MiB; smaller frames cancel sooner. */
  frameBytes: 512 * KiB,
  /** Concurrent puts and gets that a storage node accepts from one client. */
  streamOperationsMax: 512,
  /** Unacknowledged puts on one stream. Further puts queue in the client. */
  streamPutsMax: 192,
  /** Storage nodes whose addresses one heartbeat asks for. */
  peerLookupsMax: 64,
  /** Unary PutChunk and GetChunk, for clients without streams. */
  unaryChunkBytesMax: 1 * MiB,
  /** gRPC message limit on every server. A frame and its header fit; a whole chunk does not. */
  messageBytesMax: 4 * MiB,
  /**
   * Values in one request: twice as many as in the largest commit with little user metadata. A message can hold
   * millions of empty values, and decoding them blocked a node for more than a second.
   */
  requestValuesMax: 65_536,
  /** Chunks in one manifest page: one Raft entry of at most about 4,096 touched records. */
  pageChunksMax: 512,
  /** Disks per cluster, including unavailable ones. The leader keeps all in memory and lists them in one message. */
  disksMax: 8192,
  /** Replicas listed for one chunk, dead ones included. */
  replicasMax: 8,
  /** User metadata of one object, keys and values. */
  userMetadataBytesMax: 8 * KiB,
  /** Entries in one page of a list. */
  listPageMax: 1000,
  /** Chunks that fsck maps to object names. Their ids are sent with every request of the object scan. */
  namedChunksMax: 1024,
  /** Objects in one atomic commit. */
  commitObjectsMax: 128,
  /** Chunk ids in one report page of a storage node. */
  reportPageMax: 4096,
  /** Memory that the SDK keeps for the stragglers of quorum writes (docs/RULES.md, rule 10). */
  stragglerBytesMax: 32 * MiB,
  /** Sum of advertised receive windows of one process (docs/RULES.md, rule 16). */
  windowBytesMax: 192 * MiB,
  /** Lowest repair rate limit, in bytes per second. Below it, repair would take years. */
  repairRateMin: 1 * MiB,
} as const

/** Blocks of a chunk of `length` bytes; a zero-byte chunk has none. */
export function blockCount(length: number): number {
  return Math.ceil(length / limits.blockBytes)
}

/** Default replication factor. */
export const copiesDefault = 3

/** Majority of `wanted` copies, the write concern `quorum`. */
export function majority(wanted: number): number {
  return Math.floor(wanted / 2) + 1
}

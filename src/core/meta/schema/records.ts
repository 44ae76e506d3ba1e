/**
 * The values of the metadata state (keys.ts has the keys). Every member encodes the same bytes.
 *
 * Whether a replica is currently valid is deliberately not stored. It follows from the replica's state and its disk's
 * `live`, `reconciled` and `generation`. So a node's failure or return is one small entry, not a write per chunk.
 */

import {
  bool,
  decode,
  encode,
  extended,
  fixed,
  hex,
  list,
  oneOf,
  type Schema,
  struct,
  text,
  trailing,
  type TypeOf,
  uint,
  sparse,
} from '../../../base/schema.ts'
import { processRoles } from '../../../model/disks/machine.ts'
import { diskStates, healthStates, incidentKinds, modeStates, repairPresets } from '../../../model/states.ts'
import { fieldStamps, removal, retention, storedAttributes, versionFacts } from './attributes.ts'

/** 16 bytes on disk, 32 hex digits in code. */
export const hexId: Schema<string> = hex(16)

/** 8-byte root of a chunk. Decoded as a view: copy to keep. */
export const root: Schema<Uint8Array> = fixed(8)

/** Written once per apply group, in the same batch as the group's effects. */
const firstApplied = struct({
  index: uint,
  term: uint,
  /** Leader-stamped time, clamped to never go back. Milliseconds since 1970 UTC. */
  timeMs: uint,
  /** CRC-32C chain over every key and value written since the first entry: equal on replicas at equal index. */
  digest: uint,
  objects: uint,
  bytes: uint,
  chunks: uint,
  /** Corruption findings so far; the next one goes to slot `findings % findingSlots`. */
  findings: uint,
  /** Sequences of the first and the next kept commit outcome: `q` holds [outcomesFrom, outcomesTo). */
  outcomesFrom: uint,
  outcomesTo: uint,
})
/** Since cluster version 2: open client sessions. */
const laterApplied = struct({ sessions: uint })
export const appliedRecord = extended(firstApplied, laterApplied, { sessions: 0 })
export type AppliedRecord = TypeOf<typeof appliedRecord>

const firstCluster = struct({
  clusterId: hexId,
  /** Rises with `meta recover` and `restore`. */
  incarnation: uint,
  /** Active version of commands and formats. */
  version: uint,
  /** Next chunk id to lease; starts at 1 << 16, so that small numbers are never ids. */
  nextChunk: uint,
  nextDisk: uint,
  nextBucket: uint,
  /** Number of buckets. Limited, so that their list fits in one message. */
  buckets: uint,
})
/** Since cluster version 2. A quota of 0 is none. */
const laterCluster = struct({
  bytesMax: uint,
  objectsMax: uint,
  /** No replica is deleted physically: the metadata may be older than the disks (docs/RULES.md, rule 2). */
  deletesHeld: bool,
})
export const clusterRecord = extended(firstCluster, laterCluster, { bytesMax: 0, objectsMax: 0, deletesHeld: false })
export type ClusterRecord = TypeOf<typeof clusterRecord>
/**
 * Since cluster version 2: the number of disk losses (../objects/losses.ts). Kept out of the cluster record, which an
 * older binary must be able to decode to report that it is too old.
 */
export const lossesRecord = struct({ count: uint })

const firstBucket = struct({
  number: uint,
  createdMs: uint,
  commitId: hexId,
  objects: uint,
  bytes: uint,
})
/** Since cluster version 2. A quota of 0 is none. */
const laterBucket = struct({ bytesMax: uint, objectsMax: uint })
export const bucketRecord = extended(firstBucket, laterBucket, { bytesMax: 0, objectsMax: 0 })
export type BucketRecord = TypeOf<typeof bucketRecord>

const pairs = list(struct({ name: text, value: text }))

/**
 * User metadata, kept encoded and decoded only for readers. Otherwise every member would decode and re-encode up to a
 * kilobyte of text for every put.
 */
export class UserMetadata {
  readonly encoded: Uint8Array
  /** UTF-8 bytes of its names and values together. */
  readonly textBytes: number

  constructor(encoded: Uint8Array, textBytes: number) {
    this.encoded = encoded
    this.textBytes = textBytes
  }

  pairs(): readonly { readonly name: string; readonly value: string }[] {
    return decode(pairs, this.encoded)
  }
}

export function userMetadataOf(named: readonly { readonly name: string; readonly value: string }[]): UserMetadata {
  return decode(userMetadata, encode(pairs, named))
}

/** An encoded list of pairs. Reading returns a view and checks only the lengths; `pairs()` checks the text. */
export const userMetadata: Schema<UserMetadata> = {
  write: (writer, { encoded }) => writer.raw(encoded),
  read: (reader) => {
    const from = reader.position
    let textBytes = 0
    for (let texts = 2 * reader.varint(); texts > 0; texts--) {
      const length = reader.varint()
      reader.skip(length)
      textBytes += length
    }
    return new UserMetadata(reader.since(from), textBytes)
  },
}

const firstObject = struct({
  /** Manifest id. An object without chunks has a manifest with no page, or (since cluster version 2) none: all zero. */
  manifest: hexId,
  size: uint,
  etag: fixed(8),
  /** Raft index of the change. */
  version: uint,
  modifiedMs: uint,
  contentType: text,
  metadata: userMetadata,
  chunks: uint,
  /** The commit that made this version, for idempotence. */
  commitId: hexId,
})
/** The optional fields exist since cluster version 3. `size` is that of the chunks, also if they are encrypted. */
export const objectRecord = trailing(firstObject, {
  attributes: storedAttributes,
  /** It was written while versioning was enabled, and its sequence is its version id. Otherwise it is the null version. */
  hasId: bool,
  /** Its place among the key's versions, unless that is `version` (model/replication/sequence.ts). */
  sequence: uint,
  /** The sequence of the latest change of its tags or lock, in a bucket that was ever paired. */
  updated: uint,
  /** This and the rest exist since cluster version 4. The first three are as in `ReplicaVersion`. */
  stamps: fieldStamps,
  expired: uint,
  isLocal: bool,
  /** When it was imported. Unlike `modifiedMs`, this does not depend on the peer's clock. */
  importedMs: uint,
  /** Applies in addition to the retention in its attributes. It is not replicated, and no import lifts it. */
  localRetention: retention,
  /** The id that another store gave it. It takes the place of the id that follows from the sequence. */
  foreignId: text,
  /** Its lifecycle age counts from the times of the store that it came from. */
  keepsAge: bool,
})
export type ObjectRecord = TypeOf<typeof objectRecord>

/** An older version or a delete marker, since cluster version 3 (../objects/versions.ts). */
export const historyRecord = struct({
  /** The sequences of its neighbours in the key's history; 0: none. */
  newer: uint,
  older: uint,
  /** When it stopped being the latest version. 0 for a delete marker that is the latest. */
  replacedMs: uint,
  isMarker: bool,
  object: objectRecord,
})
export type HistoryRecord = TypeOf<typeof historyRecord>

/** Exists while a key has a history. `nullSequence` is 0 unless the null version is in it. */
export const historyHead = struct({ newest: uint, nullSequence: uint })
export type HistoryHead = TypeOf<typeof historyHead>

/** Exists while the version with a foreign id is in its key's history. */
export const foreignIdRecord = struct({ sequence: uint })

const manifestStates = ['staging', 'committed', 'dropping', 'kept'] as const

const firstManifest = struct({
  state: oneOf(manifestStates),
  /** Number of objects that reference it. */
  references: uint,
  pages: uint,
  chunks: uint,
  size: uint,
  /** Lease of the upload, while staging. */
  lease: uint,
  /** When it lost its last object; 0 before. Part of its trash key. */
  trashedMs: uint,
  /** Lowest number of valid replicas among its chunks, at commit. */
  durable: uint,
})
/** Since cluster version 2, if staged: length of every chunk but the last. 0 if they differ or were not staged. */
const laterManifest = struct({ chunkBytes: uint })
/** While staging: the loss counter at which `durable` holds, and the recounts begun (../objects/losses.ts). */
const countedManifest = extended(laterManifest, struct({ losses: uint, counts: uint }), { losses: 0, counts: 0 })
const plainManifest = extended(firstManifest, countedManifest, { chunkBytes: 0, losses: 0, counts: 0 })
/** Since cluster version 6: the references of the versions that undo keeps. */
const keptField = { kept: uint }
const keptManifest = trailing(plainManifest, keptField)
const keptTail = trailing(struct({ chunkBytes: uint, losses: uint, counts: uint }), keptField)
export const manifestRecord: typeof keptManifest = {
  read: keptManifest.read,
  write: (writer, value) => {
    if (value.kept === undefined) return plainManifest.write(writer, value)
    firstManifest.write(writer, value)
    keptTail.write(writer, value)
  },
}
export type ManifestRecord = TypeOf<typeof manifestRecord>

const pageChunk = struct({ id: uint, length: uint, root })
export const pageRecord: Schema<readonly TypeOf<typeof pageChunk>[]> = list(pageChunk)
export type PageChunk = TypeOf<typeof pageChunk>

/** Stored states of a replica: what does not follow from its disk. */
const storedReplicaStates = ['current', 'copying', 'corrupt', 'missing', 'deleting'] as const
export type StoredReplicaState = (typeof storedReplicaStates)[number]

const replicaRecord = struct({ disk: uint, generation: uint, state: oneOf(storedReplicaStates) })
export type ReplicaRecord = TypeOf<typeof replicaRecord>

const chunkFields = {
  length: uint,
  root,
  /** Replication factor. */
  copies: uint,
  /** References from manifests, including staging ones. */
  references: uint,
  pinned: bool,
  /** The commit that brought it. */
  commitId: hexId,
  /** When it was committed; `copying` replicas are given 10 s from here. */
  committedMs: uint,
  /** When the last reference went; 0 while referenced. Key of its garbage entry. */
  garbageMs: uint,
  replicas: list(replicaRecord),
}
/** Since cluster version 3: the stripe that the chunk is a member of (../stripes/schema.ts). */
const stripeField = { stripe: uint }
/** Since cluster version 4: the replicas that the writer requested, while the replica limit keeps `copies` below them. */
const requestedField = { requested: uint }
/** Since cluster version 5: the record is restored from an archive, and the bytes have not followed yet. */
const refillField = { awaitsRefill: bool }
/** Since cluster version 7: only undo keeps the chunk, and its object was removed at this time (../kept/marks.ts). */
const keptMsField = { keptMs: uint }
/** The manifest of a kept chunk, and the replication factor that the chunk had before it gave up spare replicas. */
const keptFields = { ...keptMsField, keptBy: hexId, liveCopies: uint }
const laterChunkFields = { ...stripeField, ...requestedField, ...refillField, ...keptFields }
export const chunkRecord = trailing(struct(chunkFields), laterChunkFields)
export type ChunkRecord = TypeOf<typeof chunkRecord>
/** The same record with `commitId` left as bytes, for scans over millions of chunks. */
export const rawChunkRecord = trailing(struct({ ...chunkFields, commitId: fixed(16) }), laterChunkFields)

/** Value of a disk -> chunk entry: enough to know the copies left without reading the chunk. */
export const diskChunkRecord = trailing(struct({ copies: uint, replicas: list(replicaRecord) }), {
  ...stripeField,
  ...keptMsField,
})
export type DiskChunkRecord = TypeOf<typeof diskChunkRecord>

export const shortRecord = struct({ sinceMs: uint })
export const trashRecord = struct({ nextPage: uint })

const firstNode = struct({
  addresses: list(text),
  zone: text,
  /** `suspected` is the leader's own view and never stored. */
  health: oneOf(healthStates),
  mode: oneOf(modeStates),
  /** Random number of the process start that registered last. */
  incarnation: hexId,
  /** When health last changed. */
  sinceMs: uint,
  disks: list(uint),
})
/** Since cluster version 2: when maintenance ends, and whether the node's clean shutdown began it. */
const laterNode = struct({ maintenanceUntilMs: uint, stopped: bool })
/** The node was draining before the maintenance, and resumes afterwards. Omitted when false. */
const drainedNode = extended(laterNode, struct({ resumesDrain: bool }), { resumesDrain: false })
export const machineReport = struct({ name: text, declared: bool, boot: text })
const nodeWithoutMachine = extended(firstNode, drainedNode, {
  maintenanceUntilMs: 0,
  stopped: false,
  resumesDrain: false,
})
/** Since cluster version 4: the node's machine, and the report that it was derived from. */
const machineFields = { machine: text, machineReport }
const nodeWithMachine = trailing(nodeWithoutMachine, machineFields)
export const nodeRecord: typeof nodeWithMachine = {
  read: nodeWithMachine.read,
  write: (writer, value) => {
    if (value.machine === undefined) return nodeWithoutMachine.write(writer, value)
    // The earlier extensions cannot be omitted when fields follow them.
    firstNode.write(writer, value)
    laterNode.write(writer, value)
    bool.write(writer, value.resumesDrain)
    sparse(machineFields).write(writer, value)
  },
}
export type NodeRecord = TypeOf<typeof nodeRecord>

const firstDisk = struct({
  id: hexId,
  node: text,
  generation: uint,
  /** Registered, and neither down nor failed. Acknowledgements of this generation are valid. */
  live: bool,
  /** This generation's report is reconciled. The disk's replicas are valid and offered to readers. */
  reconciled: bool,
  state: oneOf(diskStates),
  capacityBytes: uint,
  usedBytes: uint,
})
/** Since cluster version 2: permanently removed. The record is deleted once no chunk depends on the disk. */
const laterDisk = struct({ removed: bool })
const plainDisk = extended(firstDisk, laterDisk, { removed: false })
/** `partial`: the disk is removed even if some replicas fit nowhere else, unless one of them is a chunk's last. */
export const diskDrain = oneOf(['full', 'partial'] as const)
/** Since cluster version 5. */
const diskFields = { path: text, serial: text, drain: diskDrain }
const labelledDisk = trailing(plainDisk, diskFields)
export const diskRecord: typeof labelledDisk = {
  read: labelledDisk.read,
  write: (writer, value) => {
    if ((value.path ?? value.serial ?? value.drain) === undefined) return plainDisk.write(writer, value)
    firstDisk.write(writer, value)
    laterDisk.write(writer, value)
    sparse(diskFields).write(writer, value)
  },
}
export type DiskRecord = TypeOf<typeof diskRecord>

const firstLease = struct({
  /** Chunk ids from the lease's id to `end`, exclusive. */
  end: uint,
  /** The leader proposes the expiry after this time; `apply` looks only at `open`. */
  expiresMs: uint,
  open: bool,
  /** Uploads staged under it and not yet committed or aborted; an expired lease is forgotten only at 0. */
  uploads: uint,
})
/** Since cluster version 4: the lease's spent ids are below `spentEnd` (../replicas/spent-ids.ts). */
export const leaseRecord = trailing(firstLease, { spentEnd: uint })
export type LeaseRecord = TypeOf<typeof leaseRecord>

/** The result of one operation. A repeated commit supplies the bucket and key to rebuild the reply. */
export const outcomeObject = struct({
  size: uint,
  etag: fixed(8),
  version: uint,
  modifiedMs: uint,
  contentType: text,
  chunks: uint,
  removed: bool,
})

const firstOutcome = struct({
  durable: uint,
  /** CRC-32C of the operations' kinds, names, sizes and etags. */
  fingerprint: uint,
  objects: list(outcomeObject),
})
/** Since cluster version 3: `facts` has one entry for each object, and `removals` one for each target. */
export const outcomeRecord = trailing(firstOutcome, { facts: list(versionFacts), removals: list(removal) })
export type OutcomeRecord = TypeOf<typeof outcomeRecord>

export const outcomeOrderRecord = struct({ commitId: hexId, timeMs: uint })

export const findingSlots = 256

export const findingRecord = struct({
  chunk: uint,
  disk: uint,
  foundMs: uint,
  finding: text,
  repaired: bool,
})
export type FindingRecord = TypeOf<typeof findingRecord>

export const sessionRecord = struct({
  ttlMs: uint,
  /**
   * Extended by each call. After this time the leader proposes the expiry; until that applies, the session is valid.
   */
  expiresMs: uint,
  /** Calls below this were answered and their replies dropped. MAX_SAFE_INTEGER marks a closed session. */
  lowest: uint,
  /** Calls whose replies are kept, rising; at most `sessionCallsMax`. */
  kept: list(uint),
})
export type SessionRecord = TypeOf<typeof sessionRecord>

/** Operator settings for repair, since cluster version 2. If absent, `repairDefault` applies. */
export const repairRecord = struct({
  preset: oneOf(repairPresets),
  /** Bytes per second in the whole cluster; 0: no cap. */
  rateMax: uint,
  /** Repair is paused until then. */
  pausedUntilMs: uint,
  /** The pause also applies to chunks with only one replica left. */
  pausedAll: bool,
  /** When repair was last resumed. Earlier failures no longer count towards a storm. */
  resumedMs: uint,
  /** Percent by which a disk may exceed the cluster's average usage before rebalancing. 0 disables rebalancing. */
  balanceTolerance: uint,
})
export type RepairRecord = TypeOf<typeof repairRecord>
export const repairDefault: RepairRecord = {
  preset: 'balanced',
  rateMax: 0,
  pausedUntilMs: 0,
  pausedAll: false,
  resumedMs: 0,
  balanceTolerance: 0,
}

/** The index of incidents. Like all records below, written since cluster version 2. */
export const incidentsRecord = struct({
  /** Failures are recorded since then. */
  sinceMs: uint,
  /** Below `from`, only open incidents are kept. `next` is the next id. */
  from: uint,
  next: uint,
  open: list(uint),
})
export type IncidentsRecord = TypeOf<typeof incidentsRecord>

/** The service that clients received over a period, across all nodes. */
export const serviceLevel = struct({
  /** Calls in 1,000 seconds. */
  rate: uint,
  /** Mean wait of a call, in microseconds. */
  waitUs: uint,
  /** Failed calls in a million. */
  failures: uint,
  /** Mean processor time of a storage node, in millionths of a core. */
  cpu: uint,
})
export type ServiceLevel = TypeOf<typeof serviceLevel>

/** The service level in the minute before `atMs`. A new leader uses it as the baseline after a leader failure. */
export const serviceRecord = struct({ atMs: uint, level: serviceLevel })
export type ServiceRecord = TypeOf<typeof serviceRecord>

/** The logical bytes of all objects over time, oldest first. */
export const growthRecord = struct({ samples: list(struct({ atMs: uint, bytes: uint })) })
export type GrowthRecord = TypeOf<typeof growthRecord>

export const decision = struct({ atMs: uint, text })

/** One failure. Times are 0 until they are reached. */
const firstIncident = struct({
  kind: oneOf(incidentKinds),
  subject: text,
  cause: text,
  /** Chunks with a replica on these lost a copy; for `corruption` only those whose replica there is corrupt. */
  disks: list(uint),
  lastGoodMs: uint,
  detectedMs: uint,
  decidedMs: uint,
  wholeMs: uint,
  verifiedMs: uint,
  steadyMs: uint,
  closedMs: uint,
  chunksAtRisk: uint,
  bytesAtRisk: uint,
  chunksRepaired: uint,
  bytesRepaired: uint,
  chunksVerified: uint,
  /** Repaired replicas that await verification. */
  unverified: uint,
  chunksLost: uint,
  outageMs: uint,
  decisions: list(decision),
  /** One or none. */
  before: list(serviceLevel),
  after: list(serviceLevel),
})
/** Since cluster version 4, a machine's incident lists those of its processes, and each of them names it. */
export const incidentRecord = trailing(firstIncident, { parts: list(uint), partOf: uint })
export type IncidentRecord = TypeOf<typeof incidentRecord>

export const processMachine = struct({ role: oneOf(processRoles), id: text, machine: text })
export type ProcessMachine = TypeOf<typeof processMachine>
/** Since cluster version 4: the machines of the meta nodes and gateways. */
export const processMachinesRecord = struct({ processes: list(processMachine) })

/** A repaired replica that must be verified before its incidents can close. */
export const unverifiedRecord = struct({ incidents: list(uint) })

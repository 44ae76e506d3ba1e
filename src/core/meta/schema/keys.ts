/**
 * The key space of the metadata state (docs/formats/meta-state.md). One prefix byte, then big-endian parts, so that
 * byte order is the order scans want.
 *
 * | prefix | key | value |
 * | --- | --- | --- |
 * | `A` | - | applied record: index, term, clock, digest, counters |
 * | `C` | - | cluster record |
 * | `C` | see history/schema.ts | leaderships, and the evidence of other histories |
 * | `a` | - | the hold on expiry while cluster time is unconfirmed |
 * | `L` | - | number of disk losses |
 * | `b` | bucket name | bucket |
 * | `o` | bucket number u32, object key | object |
 * | `W` | bucket number u32, object key, NUL, inverted sequence u64 | older version or delete marker, newest first |
 * | `h` | bucket number u32, object key | the newest of those, and the null version among them |
 * | `h` | bucket number u32, object key, NUL, foreign version id | the sequence of that version, if it is among them |
 * | `m` | manifest id (16) | manifest |
 * | `p` | manifest id (16), page u32 | chunks of the page |
 * | `c` | chunk u64 | chunk |
 * | `d` | disk u32, chunk u64 | the chunk's replicas: a disk's death is one range scan that yields copies left |
 * | `s` | class u8, chunk u64 | since when the chunk is under- or over-replicated, ignoring disk health |
 * | `g` | time ms u64, chunk u64 | - : unreferenced since |
 * | `t` | time ms u64, manifest id (16) | next page to drop: deleted or aborted manifests, since when |
 * | `n` | node id | node |
 * | `k` | disk u32 | disk |
 * | `i` | disk id (16) | disk number |
 * | `l` | lease u64 | writer lease |
 * | `y` | first chunk u64 | bitmap of 1,024 ids of a lease that no commit may name |
 * | `u` | lease u64, manifest id (16) | - : uploads staged under the lease and not yet committed |
 * | `w` | commit id (16) | commit reply, kept for a while to answer retries |
 * | `q` | sequence u64 | commit id: the order in which `w` entries are forgotten |
 * | `x` | slot u32 | corruption finding, a ring |
 * | `e` | session id (16) | client session |
 * | `r` | session id (16), sequence u64 | reply to a session call |
 * | `R` | - | operator settings for repair: rate, pause |
 * | `H` | - | which incidents are kept and open |
 * | `I` | incident u64 | incident |
 * | `v` | chunk u64, disk u32 | a repaired replica that awaits verification, and its incidents |
 * | `G` | - | the S3 gateways |
 * | `G` | `m` | the machines of the meta nodes and gateways |
 * | `j` | - | the claims of backups |
 * | `0` | - | the last verified backups |
 * | `S` | - | latest service level |
 * | `S` | `f` | the changes of free space |
 * | `S` | `g` | the stored bytes over time |
 * | `X` | - | access epoch, recorded security mode, master key check value |
 * | `U` | user name | user |
 * | `K` | access key id | access key |
 * | `P` | policy name | policy |
 * | `4` | see identity/schema.ts | groups |
 * | `V` | - | revoked certificates |
 * | `O` | lease u64 | owner of a writer lease |
 * | `f` | see feed/schema.ts | change feeds |
 * | `Y` | see pairing-records.ts | a bucket's pairing and clock |
 * | `2`, `3` | see defaults/schema.ts | the cluster's defaults, and chunks that wait for a higher replica limit |
 * | `6` | see keys/schema.ts | the progress of a rotation of the master key |
 * | `&` | see work/schema.ts | the progress of lifecycle rules, key rotation, drains and first copies |
 * | `7`, `9` | see usage/schema.ts | usage by bucket and by user, and request limits |
 * | `8` | see batch/schema.ts | the batches and files that were applied |
 * | `J`, `z` | see jobs/schema.ts | replication rules and webhooks, and their notes |
 * | `E`, `Z`, `Q` | see stripes/schema.ts | erasure coding policies and stripes |
 * | `%` | see conversion/schema.ts | versions that wait for erasure coding |
 * | `1` | see machines/schema.ts | machines, join tokens and the CA |
 * | `1` | `D`, see drills/schema.ts | live drills |
 * | `1F` | - | the totals of the chunks that await refill |
 * | `1#`, `#` | see summaries/schema.ts | summaries of the chunk records, and their build |
 * | `5` | see roles/schema.ts | roles, and the users that logins created |
 * | `1e` | see endpoint/schema.ts | the floating address and the public URLs |
 * | `1l`, `1s` | see alerts/schema.ts | alert targets and mutes |
 * | `2u`, `~` | see undo/schema.ts | the periods of undo, and the versions that it keeps |
 * | `M`, `T`, `N`, `D` | see upload-records.ts | multipart uploads and their parts |
 */

import { allocateBytes, getU32, getU64, putHex, putU32, putU64, toHex, utf8 } from '../../../base/bytes.ts'
import { assert } from '../../../base/assert.ts'
import type { ChunkId, DiskNumber, LeaseId, NodeId } from '../../../model/ids.ts'

const idLength = 16

/** Allocates a key with the prefix and `length` more bytes. */
function start(prefix: string, length: number): Uint8Array {
  const key = allocateBytes(1 + length)
  key[0] = prefix.charCodeAt(0)
  return key
}

function putId(key: Uint8Array, at: number, hex: string): void {
  assert(hex.length === 2 * idLength && putHex(key, at, hex), 'id has 32 hex digits')
}

function ofU32(prefix: string, value: number): Uint8Array {
  const key = start(prefix, 4)
  putU32(key, 1, value)
  return key
}

function ofU64(prefix: string, value: number): Uint8Array {
  const key = start(prefix, 8)
  putU64(key, 1, value)
  return key
}

function ofId(prefix: string, id: string): Uint8Array {
  const key = start(prefix, idLength)
  putId(key, 1, id)
  return key
}

function ofU64AndId(prefix: string, value: number, id: string): Uint8Array {
  const key = start(prefix, 8 + idLength)
  putU64(key, 1, value)
  putId(key, 9, id)
  return key
}

function ofText(prefix: string, text: string): Uint8Array {
  const bytes = utf8(text)
  const key = start(prefix, bytes.length)
  key.set(bytes, 1)
  return key
}

/** `more` bytes are left free after the name. */
function objectKey(prefix: string, bucket: number, name: string, more = 0): Uint8Array {
  const bytes = utf8(name)
  const key = start(prefix, 4 + bytes.length + more)
  putU32(key, 1, bucket)
  key.set(bytes, 5)
  return key
}

/** The NUL and the sequence that end a key of the history. No object key has a NUL, so keys sort as their names do. */
const historyTail = 9

function historyKey(bucket: number, name: string, sequence: number): Uint8Array {
  const key = objectKey('W', bucket, name, historyTail)
  key[key.length - historyTail] = 0
  putU64(key, key.length - 8, Number.MAX_SAFE_INTEGER - sequence)
  return key
}

function pageKey(id: string, page: number): Uint8Array {
  const key = start('p', idLength + 4)
  putId(key, 1, id)
  putU32(key, 1 + idLength, page)
  return key
}

function keptReplyKey(session: string, sequence: number): Uint8Array {
  const key = start('r', idLength + 8)
  putId(key, 1, session)
  putU64(key, 1 + idLength, sequence)
  return key
}

function diskChunkKey(disk: DiskNumber, id: ChunkId): Uint8Array {
  const key = start('d', 12)
  putU32(key, 1, disk)
  putU64(key, 5, id)
  return key
}

function shortKey(classIndex: number, id: ChunkId): Uint8Array {
  const key = start('s', 9)
  key[1] = classIndex
  putU64(key, 2, id)
  return key
}

function garbageKey(sinceMs: number, id: ChunkId): Uint8Array {
  const key = start('g', 16)
  putU64(key, 1, sinceMs)
  putU64(key, 9, id)
  return key
}

export const keys = {
  applied: (): Uint8Array => start('A', 0),
  cluster: (): Uint8Array => start('C', 0),
  losses: (): Uint8Array => start('L', 0),
  bucket: (name: string): Uint8Array => ofText('b', name),
  object: (bucket: number, name: string): Uint8Array => objectKey('o', bucket, name),
  history: historyKey,
  /** The part that all keys of a bucket's history begin with. */
  historyStart: (bucket: number): Uint8Array => objectKey('W', bucket, ''),
  historyHead: (bucket: number, name: string): Uint8Array => objectKey('h', bucket, name),
  foreignId: (bucket: number, name: string, id: string): Uint8Array => objectKey('h', bucket, `${name}\0${id}`),
  manifest: (id: string): Uint8Array => ofId('m', id),
  page: pageKey,
  chunk: (id: ChunkId): Uint8Array => ofU64('c', id),
  diskChunk: diskChunkKey,
  short: shortKey,
  garbage: garbageKey,
  trash: (sinceMs: number, manifest: string): Uint8Array => ofU64AndId('t', sinceMs, manifest),
  node: (id: NodeId): Uint8Array => ofText('n', id),
  disk: (number: DiskNumber): Uint8Array => ofU32('k', number),
  diskById: (id: string): Uint8Array => ofId('i', id),
  lease: (id: LeaseId): Uint8Array => ofU64('l', id),
  spentIds: (first: ChunkId): Uint8Array => ofU64('y', first),
  upload: (lease: LeaseId, manifest: string): Uint8Array => ofU64AndId('u', lease, manifest),
  outcome: (commitId: string): Uint8Array => ofId('w', commitId),
  outcomeOrder: (sequence: number): Uint8Array => ofU64('q', sequence),
  finding: (slot: number): Uint8Array => ofU32('x', slot),
  session: (id: string): Uint8Array => ofId('e', id),
  keptReply: keptReplyKey,
  repair: (): Uint8Array => start('R', 0),
  incidents: (): Uint8Array => start('H', 0),
  incident: (id: number): Uint8Array => ofU64('I', id),
  gateways: (): Uint8Array => start('G', 0),
  lastBackups: (): Uint8Array => start('0', 0),
  processMachines: (): Uint8Array => ofText('G', 'm'),
  backupClaims: (): Uint8Array => start('j', 0),
  service: (): Uint8Array => start('S', 0),
  spaceHistory: (): Uint8Array => ofText('S', 'f'),
  growth: (): Uint8Array => ofText('S', 'g'),
  access: (): Uint8Array => start('X', 0),
  user: (name: string): Uint8Array => ofText('U', name),
  accessKey: (id: string): Uint8Array => ofText('K', id),
  policy: (name: string): Uint8Array => ofText('P', name),
  revocations: (): Uint8Array => start('V', 0),
  leaseOwner: (id: LeaseId): Uint8Array => ofU64('O', id),
  unverified: (chunk: ChunkId, disk: DiskNumber): Uint8Array => {
    const key = start('v', 12)
    putU64(key, 1, chunk)
    putU32(key, 9, disk)
    return key
  },
} as const

/** First key after every key with the prefix `letter`. */
export function prefixEnd(letter: string): Uint8Array {
  return new Uint8Array([letter.charCodeAt(0) + 1])
}

/** First key after every key that starts with `start`; undefined when there is none. */
export function keyAfterPrefix(start: Uint8Array): Uint8Array | undefined {
  let last = start.length - 1
  while (last >= 0 && start[last] === 0xff) last--
  if (last < 0) return undefined
  const out = start.slice(0, last + 1)
  out[last] = (out[last] as number) + 1
  return out
}

/** A key may start with U+FEFF; the default decoder would swallow it. */
const keyDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Reads back the parts of scanned keys. */
export const keyParts = {
  bucketName: (key: Uint8Array): string => new TextDecoder().decode(key.subarray(1)),
  accessName: (key: Uint8Array): string => keyDecoder.decode(key.subarray(1)),
  objectKey: (key: Uint8Array): string => keyDecoder.decode(key.subarray(5)),
  historyKey: (key: Uint8Array): string => keyDecoder.decode(key.subarray(5, -historyTail)),
  diskChunk: (key: Uint8Array): { disk: DiskNumber; chunk: ChunkId } => ({
    disk: getU32(key, 1),
    chunk: getU64(key, 5),
  }),
  chunk: (key: Uint8Array): ChunkId => getU64(key, 1),
  short: (key: Uint8Array): { classIndex: number; chunk: ChunkId } => ({
    classIndex: key[1] as number,
    chunk: getU64(key, 2),
  }),
  garbage: (key: Uint8Array): { sinceMs: number; chunk: ChunkId } => ({
    sinceMs: getU64(key, 1),
    chunk: getU64(key, 9),
  }),
  trash: (key: Uint8Array): { sinceMs: number; manifest: string } => ({
    sinceMs: getU64(key, 1),
    manifest: toHex(key.subarray(9, 25)),
  }),
  incident: (key: Uint8Array): number => getU64(key, 1),
  unverified: (key: Uint8Array): { chunk: ChunkId; disk: DiskNumber } => ({
    chunk: getU64(key, 1),
    disk: getU32(key, 9),
  }),
  nodeId: (key: Uint8Array): NodeId => new TextDecoder().decode(key.subarray(1)),
  disk: (key: Uint8Array): DiskNumber => getU32(key, 1),
  lease: (key: Uint8Array): LeaseId => getU64(key, 1),
  session: (key: Uint8Array): string => toHex(key.subarray(1)),
  upload: (key: Uint8Array): { lease: LeaseId; manifest: string } => ({
    lease: getU64(key, 1),
    manifest: toHex(key.subarray(9, 25)),
  }),
} as const

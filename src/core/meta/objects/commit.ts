/**
 * Atomically commits puts, deletes and copies of objects.
 *
 * Invariants: all operations are checked against the state before the commit, and nothing is written unless all pass. A
 * key's version is the Raft index of its last change. Usage totals reflect every change. New references are taken
 * before old ones are dropped, so one commit can copy an object and delete the source.
 */

import { assert } from '../../../base/assert.ts'
import { fromHex, toHex } from '../../../base/bytes.ts'
import { checkBucketName, checkKey, quote } from '../../../model/names.ts'
import { limits } from '../../../model/limits.ts'
import type { CommitId, LeaseId } from '../../../model/ids.ts'
import type { CommittedChunk, CommittedObject, Operation, Reply } from '../schema/commands.ts'
import { takeChunk } from './acks.ts'
import { type Changed, count, mustBucket, Totals } from './buckets.ts'
import { keys } from '../schema/keys.ts'
import { openLease } from './leases.ts'
import { checkCopies } from './losses.ts'
import {
  bareManifest,
  closeUpload,
  getManifest,
  hasManifest,
  putManifest,
  releaseManifest,
  takePage,
} from './manifests.ts'
import { fingerprintOf, fingerprintOfChunks, keepOutcome, knownOutcome, otherCommit } from './outcomes.ts'
import { bytesLeft, checkQuotas } from './quotas.ts'
import { type ObjectRecord, objectRecord } from '../schema/records.ts'
import { demand, expectLost, refuse } from '../refuse.ts'
import type { Transaction } from '../view.ts'

type Put = Extract<Operation, { kind: 'put' }>
type Copy = Extract<Operation, { kind: 'copy' }>

/** The body of a `commit` command. */
interface CommitBody {
  readonly commitId: CommitId
  readonly lease: LeaseId
  readonly operations: readonly Operation[]
}

/** What an operation does to its key, whether its bytes are stored yet or not. */
export type Change =
  | Pick<Put, 'kind' | 'bucket' | 'key' | 'condition' | 'size'>
  | Exclude<Operation, { readonly kind: 'put' }>

/** One operation with what the state before the commit says of its key. */
interface Planned<T extends Change = Operation> {
  readonly operation: T
  readonly bucket: Changed
  /** Key of the object's record. */
  readonly at: Uint8Array
  readonly before: ObjectRecord | undefined
  /** The object a copy copies. */
  readonly source: ObjectRecord | undefined
}

/** Makes all operations visible, or none. A repeated commit id gets the original reply. */
export function commit(tx: Transaction, body: CommitBody): Reply {
  const { commitId, operations } = body
  const fingerprint = fingerprintOf(operations)
  const known = knownOutcome(tx, commitId, fingerprint)
  if (known !== undefined) {
    // The fingerprint is a short checksum and can collide.
    if (known.objects.length !== operations.length) otherCommit(commitId)
    const objects = known.objects.map((object, i) => {
      const operation = operations[i]
      assert(operation !== undefined, 'each object has its operation')
      return named(operation, object, object.removed)
    })
    return { ok: true, kind: 'committed', objects, durable: known.durable }
  }
  checkShape(body)
  const totals = new Totals(tx)
  const planned = operations.map((operation) => plan(tx, totals, operation))
  let durable = Number.MAX_SAFE_INTEGER
  const results = planned.map((one, i) => {
    const taken = store(tx, body, one, i)
    durable = Math.min(durable, taken.durable)
    return taken.object
  })
  checkQuotas(tx, totals.write(tx))
  for (const { before: old } of planned) if (old !== undefined && hasManifest(old)) releaseManifest(tx, old.manifest)
  if (durable === Number.MAX_SAFE_INTEGER) durable = 0
  keepOutcome(tx, commitId, fingerprint, durable, results)
  return { ok: true, kind: 'committed', objects: results, durable }
}

/**
 * Dry run before any data is uploaded: refuses the changes if a commit would be refused now. Returns the bytes left
 * under the quotas. The caller must discard `tx`.
 */
export function dryRunCommit(tx: Transaction, changes: readonly Change[]): number {
  const totals = new Totals(tx)
  for (const { operation, bucket, before, source } of changes.map((change) => plan(tx, totals, change))) {
    count(bucket, before, operation.kind === 'put' ? operation : source)
  }
  const before = totals.write(tx)
  checkQuotas(tx, before)
  return bytesLeft(tx, before)
}

function checkShape(body: CommitBody): void {
  const { operations } = body
  demand(operations.length >= 1, 'the commit has no operation: send at least one')
  demand(
    operations.length <= limits.commitObjectsMax,
    `the commit has ${operations.length} operations: send at most ${limits.commitObjectsMax}`,
  )
  const seen = operations.length === 1 ? undefined : new Set<string>()
  let chunks = 0
  for (const operation of operations) {
    checkBucketName(operation.bucket)
    checkKey(operation.key)
    const name = `${operation.bucket}/${operation.key}`
    if (seen?.has(name) === true) {
      refuse('INVALID_ARGUMENT', `the commit names ${quote(name)} twice: send one operation for each key`)
    }
    seen?.add(name)
    if (operation.kind !== 'put') continue
    checkPut(operation, operations.length)
    chunks += operation.chunks.length
  }
  demand(
    chunks <= limits.pageChunksMax,
    `the commit brings ${chunks} chunks: bring at most ${limits.pageChunksMax}, or stage pages`,
  )
}

function checkPut(put: Put, operations: number): void {
  const { stagedPages, chunks, metadata } = put
  // Error messages are built lazily, because this runs on every member for every put.
  const wrong = (rule: (name: string) => string): never =>
    refuse('INVALID_ARGUMENT', rule(quote(`${put.bucket}/${put.key}`)))
  if (stagedPages > 0) {
    if (chunks.length > 0 || operations > 1) wrong((name) => `the commit of staged ${name} must hold nothing else`)
  } else {
    const size = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
    if (size !== put.size) {
      wrong((name) => `the chunks of ${name} hold ${size} bytes, its size says ${put.size}: send what was written`)
    }
  }
  const { textBytes } = metadata
  if (textBytes > limits.userMetadataBytesMax) {
    wrong((name) => `the metadata of ${name} has ${textBytes} bytes: use at most ${limits.userMetadataBytesMax}`)
  }
}

function plan<T extends Change>(tx: Transaction, totals: Totals, operation: T): Planned<T> {
  const bucket = totals.bucket(tx, operation.bucket)
  const at = keys.object(bucket.before.number, operation.key)
  const before = tx.get(at, objectRecord)
  checkCondition(operation, before)
  if (operation.kind === 'delete' && before === undefined) refuseMissing(operation.bucket, operation.key)
  return { operation, bucket, at, before, source: operation.kind === 'copy' ? sourceOf(tx, operation) : undefined }
}

function sourceOf(tx: Transaction, copy: Copy): ObjectRecord {
  checkKey(copy.fromKey)
  const bucket = mustBucket(tx, copy.fromBucket)
  return tx.get(keys.object(bucket.number, copy.fromKey), objectRecord) ?? refuseMissing(copy.fromBucket, copy.fromKey)
}

function refuseMissing(bucket: string, key: string): never {
  refuse('NOT_FOUND', `object ${quote(`${bucket}/${key}`)} does not exist: check the name`)
}

function checkCondition(operation: Change, before: ObjectRecord | undefined): void {
  const { ifAbsent, ifMatch } = operation.condition
  if (!ifAbsent && ifMatch === '') return
  const name = quote(`${operation.bucket}/${operation.key}`)
  if (ifAbsent && before !== undefined) {
    refuse('CONDITION_FAILED', `object ${name} exists at version ${before.version}: the if-absent condition failed`)
  }
  if (ifMatch === '') return
  const version = /^v([0-9]{1,16})$/.exec(ifMatch)?.[1]
  const etag = version === undefined ? fromHex(ifMatch) : undefined
  demand(
    version !== undefined || etag?.length === 8,
    `condition if-match ${quote(ifMatch)} is not an etag: use 16 hex digits, or "v" and a version`,
  )
  if (before === undefined) refuse('CONDITION_FAILED', `object ${name} does not exist: the if-match condition failed`)
  const holds =
    version === undefined ? toHex(before.etag) === ifMatch.toLowerCase() : before.version === Number(version)
  if (!holds) {
    const now = `version ${before.version} with etag ${toHex(before.etag)}`
    refuse('CONDITION_FAILED', `object ${name} is ${now}: the if-match condition failed`)
  }
}

interface Stored {
  readonly object: CommittedObject
  /** Fewest valid replicas among its chunks; MAX_SAFE_INTEGER if it has none. */
  readonly durable: number
}

function store(tx: Transaction, body: CommitBody, planned: Planned, position: number): Stored {
  const { operation, bucket, at, before, source } = planned
  if (operation.kind === 'delete') {
    assert(before !== undefined, 'a delete was planned on an object')
    tx.del(at)
    count(bucket, before, undefined)
    return { object: named(operation, before, true), durable: Number.MAX_SAFE_INTEGER }
  }
  const made =
    operation.kind === 'put'
      ? storePut(tx, body, operation, position)
      : { record: copyOf(tx, source, body.commitId), durable: Number.MAX_SAFE_INTEGER }
  tx.put(at, objectRecord, made.record)
  count(bucket, before, made.record)
  return { object: named(operation, made.record, false), durable: made.durable }
}

function named(
  operation: Operation,
  facts: Omit<CommittedObject, 'bucket' | 'key' | 'removed'>,
  removed: boolean,
): CommittedObject {
  return {
    bucket: operation.bucket,
    key: operation.key,
    size: facts.size,
    etag: facts.etag,
    version: facts.version,
    modifiedMs: facts.modifiedMs,
    contentType: facts.contentType,
    chunks: facts.chunks,
    removed,
  }
}

function copyOf(tx: Transaction, source: ObjectRecord | undefined, commitId: CommitId): ObjectRecord {
  assert(source !== undefined, 'a copy was planned with its source')
  const copy = { ...source, version: tx.index, modifiedMs: tx.nowMs, commitId }
  if (!hasManifest(source)) return copy
  const manifest = getManifest(tx, source.manifest)
  if (manifest?.state !== 'committed') {
    expectLost(tx, `manifest ${source.manifest} of an object is committed`)
    return refuse('DATA_LOST', 'copy an object: the record of its chunks is lost: restore it from elsewhere')
  }
  putManifest(tx, source.manifest, { ...manifest, references: manifest.references + 1 })
  return copy
}

function storePut(
  tx: Transaction,
  body: CommitBody,
  put: Put,
  position: number,
): { readonly record: ObjectRecord; readonly durable: number } {
  const own = manifestIdOf(body.commitId, position)
  const id = put.stagedPages + put.chunks.length > 0 ? own : bareManifest(tx, own)
  const manifest =
    id !== own
      ? { chunks: 0, durable: 0 }
      : put.stagedPages > 0
        ? takeStaged(tx, body, put, id)
        : takeInline(tx, body, put, id)
  return {
    record: {
      manifest: id,
      size: put.size,
      etag: put.etag,
      version: tx.index,
      modifiedMs: tx.nowMs,
      contentType: put.contentType,
      metadata: put.metadata,
      chunks: manifest.chunks,
      commitId: body.commitId,
    },
    durable: manifest.chunks === 0 ? Number.MAX_SAFE_INTEGER : manifest.durable,
  }
}

/** A put's manifest id is the commit id with the operation's position mixed in. */
function manifestIdOf(commitId: CommitId, position: number): string {
  if (position === 0) return commitId
  const head = (Number.parseInt(commitId.slice(0, 8), 16) ^ position) >>> 0
  return head.toString(16).padStart(8, '0') + commitId.slice(8)
}

/** Manifests that a commit may have made, sorted; their ids lie close together. */
export function manifestIdsOf(commitId: CommitId): string[] {
  return Array.from({ length: limits.commitObjectsMax }, (_, position) => manifestIdOf(commitId, position)).sort()
}

function takeStaged(
  tx: Transaction,
  body: CommitBody,
  put: Put,
  id: string,
): { readonly chunks: number; readonly durable: number } {
  const manifest = getManifest(tx, id)
  if (manifest === undefined || manifest.state !== 'staging') {
    refuse('FENCED', `upload ${id} is not staged any more: write the object again`)
  }
  openLease(tx, manifest.lease)
  demand(manifest.lease === body.lease, `upload ${id} was staged under another lease: commit it under its own`)
  demand(
    manifest.pages === put.stagedPages && manifest.size === put.size,
    `upload ${id} has ${manifest.pages} pages and ${manifest.size} bytes, not ${put.stagedPages} and ${put.size}`,
  )
  checkCopies(tx, id, manifest, put)
  closeUpload(tx, id, manifest)
  putManifest(tx, id, { ...manifest, state: 'committed', references: 1, lease: 0, losses: 0, counts: 0 })
  return manifest
}

function takeInline(
  tx: Transaction,
  body: CommitBody,
  put: Put,
  id: string,
): { readonly chunks: number; readonly durable: number } {
  if (getManifest(tx, id) !== undefined) refuse('CONFLICT', `commit id ${id} was used before: generate a new one`)
  const chunks = put.chunks.length
  let durable = 0
  if (chunks > 0) {
    const lease = openLease(tx, body.lease)
    const intake = {
      commitId: body.commitId,
      leaseId: body.lease,
      lease,
      copies: put.copies,
      concern: put.concern,
      pin: false,
      own: false,
      disks: new Map(),
    }
    durable = takePage(tx, id, 0, put.chunks, intake).durable
  }
  const pages = chunks > 0 ? 1 : 0
  putManifest(tx, id, {
    state: 'committed',
    references: 1,
    pages,
    chunks,
    size: put.size,
    lease: 0,
    trashedMs: 0,
    durable,
    chunkBytes: 0,
    losses: 0,
    counts: 0,
  })
  return { chunks, durable }
}

/** The body of a `commitChunks` command. */
interface ChunksBody {
  readonly commitId: CommitId
  readonly lease: LeaseId
  readonly chunks: readonly CommittedChunk[]
  readonly copies: number
  readonly concern: Put['concern']
}

/** Pins chunks that belong to no object. Idempotent by commit id. */
export function commitChunks(tx: Transaction, body: ChunksBody): Reply {
  const fingerprint = fingerprintOfChunks(body.chunks)
  const known = knownOutcome(tx, body.commitId, fingerprint)
  if (known !== undefined) return { ok: true, kind: 'committed', objects: [], durable: known.durable }
  demand(
    body.chunks.length >= 1 && body.chunks.length <= limits.pageChunksMax,
    `the commit has ${body.chunks.length} chunks: send 1 to ${limits.pageChunksMax}`,
  )
  const lease = openLease(tx, body.lease)
  const intake = { ...body, leaseId: body.lease, lease, pin: true, own: false, disks: new Map() }
  let durable = Number.MAX_SAFE_INTEGER
  for (const chunk of body.chunks) {
    durable = Math.min(durable, takeChunk(tx, chunk, intake))
  }
  keepOutcome(tx, body.commitId, fingerprint, durable, [])
  return { ok: true, kind: 'committed', objects: [], durable }
}

/**
 * Atomically commits puts, deletes and copies of objects.
 *
 * Invariants: all operations are checked against the state before the commit, and nothing is written unless all pass. A
 * key's version is the Raft index of its last change. Usage totals reflect every change. New references are taken
 * before old ones are dropped, so one commit can copy an object and delete the source.
 */

import { assert } from '../../../base/assert.ts'
import { toHex } from '../../../base/bytes.ts'
import { merged } from '../../../base/merged.ts'
import { quote } from '../../../model/names.ts'
import { s3Version } from '../../../model/objects/attributes.ts'
import { limits } from '../../../model/limits.ts'
import type { CommitId, LeaseId } from '../../../model/ids.ts'
import type { CommittedChunk, Operation, Reply } from '../schema/commands.ts'
import type { StoredAttributes } from '../schema/attributes.ts'
import type { OperationOptions } from '../schema/object-commands.ts'
import { type Intake, takeChunk } from './acks.ts'
import { checkBucketAt, count, isCounted, mustBucketOrVolumes, Totals } from './buckets.ts'
import {
  checkCondition,
  checkKeyAt,
  checkLatest,
  checkNewAttributes,
  committedObject,
  deleteCurrent,
  openAnySlot,
  openSlot,
  putCurrent,
  release,
  retain,
  settingsOf,
  type Written,
} from './current.ts'
import { openLease } from './leases.ts'
import { checkCopies } from './losses.ts'
import { bareManifest, closeUpload, getManifest, putManifest, takePage } from './manifests.ts'
import {
  committedReply,
  fingerprintOf,
  fingerprintOfChunks,
  keepOutcome,
  knownOutcome,
  repeatedReply,
} from './outcomes.ts'
import { bytesLeft, checkQuotas } from './quotas.ts'
import {
  checkVersionId,
  findVersion,
  hasS3Etag,
  type KeySlot,
  mustHaveContent,
  refuseMissing,
  replacedBy,
  shownVersionId,
  versionIdOf,
} from './versions.ts'
import type { ObjectRecord } from '../schema/records.ts'
import { demand, refuse } from '../refuse.ts'
import { admitVersion, checkSharedImport } from '../replica/admission.ts'
import { countImport, importVersion } from '../replica/import-version.ts'
import type { CodedPage } from '../stripes/written.ts'
import { addPart, countPart } from '../uploads/parts.ts'
import type { Transaction } from '../view.ts'
import { checkInheritedDataKey, checkNewDataKey } from '../keys/uses.ts'
import { isKeptId, undoVersion } from '../../../model/objects/undo.ts'
import { mustKept } from '../undo/read.ts'

type Put = Extract<Operation, { kind: 'put' }>
type Copy = Extract<Operation, { kind: 'copy' }>

/** The body of a `commit` or `commitObjects` command. */
interface CommitBody {
  readonly commitId: CommitId
  readonly lease: LeaseId
  readonly operations: readonly Operation[]
  readonly options?: readonly OperationOptions[]
  readonly sourceIps?: readonly string[] | undefined
}

/** What an operation does to its key, whether its bytes are stored yet or not. */
export type Change = (
  | Pick<Put, 'kind' | 'bucket' | 'key' | 'condition' | 'size'>
  | Exclude<Operation, { readonly kind: 'put' }>
) & { readonly options?: OperationOptions | undefined }

/** One operation with what the state before the commit says of its key. */
interface Planned<T extends Change = Operation> {
  readonly operation: T
  readonly options: OperationOptions
  readonly slot: KeySlot
  /** The version that a copy copies. */
  readonly source: ObjectRecord | undefined
}

/** A commit in progress, with the records that all its puts need. */
interface Storing {
  readonly commitId: CommitId
  readonly lease: LeaseId
  /** Read for the first put that has chunks. */
  open: Intake['lease'] | undefined
  readonly disks: Intake['disks']
}

const noOptions: OperationOptions = {}

/** Makes all operations visible, or none. A repeated commit id gets the original reply. */
export function commit(tx: Transaction, body: CommitBody): Reply {
  const { commitId, operations } = body
  const fingerprint = fingerprintOf(operations)
  const known = knownOutcome(tx, commitId, fingerprint)
  if (known !== undefined) return repeatedReply(commitId, known, operations)
  checkShape(tx, body)
  const totals = new Totals(tx)
  const planned = operations.map((operation, i) => plan(tx, totals, operation, body.options?.[i], body.sourceIps?.[i]))
  if (planned.length > 1) for (const { slot, options } of planned) checkSharedImport(tx, slot, options.imported)
  let durable = Number.MAX_SAFE_INTEGER
  const storing: Storing = { commitId, lease: body.lease, open: undefined, disks: new Map() }
  const results = planned.map((one, i) => {
    const taken = store(tx, storing, one, i)
    durable = Math.min(durable, taken.durable)
    return taken.written
  })
  const usage = totals.write(tx)
  if (grows(operations)) checkQuotas(tx, usage)
  for (const { destroyed } of results) release(tx, destroyed)
  if (durable === Number.MAX_SAFE_INTEGER) durable = 0
  const reply = committedReply(
    results.map(({ object }) => object),
    durable,
    results.map(({ facts }) => facts),
  )
  keepOutcome(tx, commitId, fingerprint, durable, reply.objects, reply)
  return reply
}

/** A delete marker counts as an object, but no quota refuses a commit that only deletes. */
function grows(changes: readonly Change[]): boolean {
  return changes.some(({ kind }) => kind !== 'delete')
}

/**
 * Dry run before any data is uploaded: refuses the changes if a commit would be refused now. Returns the bytes left
 * under the quotas. The caller must discard `tx`.
 */
export function dryRunCommit(tx: Transaction, changes: readonly Change[]): number {
  const totals = new Totals(tx)
  const { version } = tx.cluster()
  if (version < s3Version && changes.some(({ options }) => options !== undefined)) {
    refuse(
      'INCOMPATIBLE_VERSION',
      `the cluster runs version ${version}, object attributes need ${s3Version}: run "holdfast upgrade"`,
    )
  }
  for (const { key } of changes) checkKeyAt(tx, key)
  for (const { operation, options, slot, source } of changes.map((change) =>
    plan(tx, totals, change, change.options),
  )) {
    if (operation.kind === 'put' && options.part !== undefined) {
      countPart(tx, slot, options.part, operation.size)
      continue
    }
    if (operation.kind === 'put' && options.imported !== undefined) {
      countImport(tx, slot, admitVersion(tx, slot, options.imported, options.attributes), operation.size)
      continue
    }
    if (!isCounted(tx, slot)) continue
    const marker = slot.settings.versioning === undefined ? undefined : { size: 0 }
    count(slot.bucket, replacedBy(tx, slot), operation.kind === 'put' ? operation : (source ?? marker))
  }
  const before = totals.write(tx)
  if (grows(changes)) checkQuotas(tx, before)
  return bytesLeft(tx, before)
}

function checkShape(tx: Transaction, body: CommitBody): void {
  const { operations } = body
  demand(operations.length >= 1, 'the commit has no operation: send at least one')
  demand(
    operations.length <= limits.commitObjectsMax,
    `the commit has ${operations.length} operations: send at most ${limits.commitObjectsMax}`,
  )
  const imports = body.options?.filter(({ imported }) => imported !== undefined).length ?? 0
  demand(
    imports === 0 || imports === operations.length,
    'the commit mixes imports and other operations: send them apart',
  )
  const seen = operations.length === 1 ? undefined : new Set<string>()
  let chunks = 0
  for (const operation of operations) {
    checkBucketAt(tx, operation.bucket)
    checkKeyAt(tx, operation.key)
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

function plan<T extends Change>(
  tx: Transaction,
  totals: Totals,
  operation: T,
  options = noOptions,
  sourceIp?: string,
): Planned<T> {
  // A part changes no object, and the bucket's settings were checked when its upload was created. `store` checks an import.
  if (operation.kind === 'put' && (options.part ?? options.imported) !== undefined) {
    const slot = openAnySlot(tx, totals, operation, 'replication')
    checkCondition(slot, operation.condition, options.ifS3Match)
    return { operation, options, slot, source: undefined }
  }
  const slot = openSlot(tx, totals, operation, operation.kind === 'copy' ? 'copy' : 'client', sourceIp)
  if (operation.kind === 'put' && operation.size > 0)
    demand(isCounted(tx, slot), 'an expiring snapshot takes no new data: write to its volume')
  checkLatest(tx, slot, options.ifLatest)
  checkCondition(slot, operation.condition, options.ifS3Match)
  const source = operation.kind === 'copy' ? sourceOf(tx, operation, options) : undefined
  if (operation.kind !== 'delete') {
    const attributes = source === undefined ? options.attributes : copiedAttributes(source, options)
    // To encrypt a kept version would need space, and undo would give up the others for it.
    const isKept = source !== undefined && isKeptId(options.fromVersionId ?? '')
    checkNewAttributes(
      tx,
      operation.bucket,
      attributes,
      isKept ? { ...slot.settings, encryption: undefined } : slot.settings,
    )
  } else if (slot.current === undefined) refuseMissing(operation.bucket, operation.key)
  return { operation, options, slot, source }
}

function sourceOf(tx: Transaction, { fromBucket, fromKey }: Copy, options: OperationOptions): ObjectRecord {
  const { fromVersionId = '', fromIfMatch = '*' } = options
  checkKeyAt(tx, fromKey)
  const isKept = tx.cluster().version >= undoVersion && isKeptId(fromVersionId)
  if (!isKept) checkVersionId(fromVersionId, tx.cluster().version)
  const found = isKept
    ? mustKept(tx, fromBucket, fromKey, fromVersionId)
    : findVersion(tx, mustBucketOrVolumes(tx, fromBucket).number, fromKey, fromVersionId)
  const { object } = mustHaveContent(found, fromBucket, fromKey, fromVersionId)
  const name = quote(`${fromBucket}/${fromKey}`)
  if ((options.fromVersion ?? object.version) !== object.version) {
    refuse('CHANGED', `the source ${name} changed after the copy was authorized: copy it again`)
  }
  if (options.attributes?.encryption !== undefined) {
    demand(object.attributes?.encryption !== undefined, `the source ${name} is not encrypted: read and put it instead`)
    // A data key fits only the stored bytes that it came with. Another put of the same text has the same S3 ETag.
    if (toHex(object.etag) !== fromIfMatch) refuse('CHANGED', `the source ${name} was replaced: copy it again`)
  } else if (!hasS3Etag(object, fromIfMatch)) {
    refuse('CONDITION_FAILED', `the source ${name} has another S3 ETag: the if-match condition failed`)
  }
  return object
}

/** A copy inherits what describes the content. It never inherits rights or locks. */
function copiedAttributes(source: ObjectRecord, { attributes: given }: OperationOptions): StoredAttributes | undefined {
  const old = source.attributes
  if (old === undefined && given === undefined) return undefined
  return {
    ...given,
    s3Etag: given?.s3Etag ?? old?.s3Etag,
    checksum: given?.checksum ?? old?.checksum,
    headers: given?.headers ?? old?.headers,
    tags: given?.tags ?? old?.tags,
    encryption: old?.encryption && { ...(given?.encryption ?? old.encryption), plainSize: old.encryption.plainSize },
    parts: old?.parts,
  }
}

interface Stored {
  readonly written: Written
  /** Fewest valid replicas among its chunks; MAX_SAFE_INTEGER if it has none. */
  readonly durable: number
}

function store(tx: Transaction, body: Storing, planned: Planned, position: number): Stored {
  const { operation, options, slot, source } = planned
  checkNewDataKey(tx, options.attributes)
  if (operation.kind === 'put') {
    const { record, durable } = storePut(tx, body, operation, position, planned)
    const { attributes, part, imported } = options
    if (part !== undefined) return { written: addPart(tx, slot, part, { ...record, attributes }), durable }
    demand(
      (attributes?.encryption?.plainSize ?? 0) <= record.size,
      'the plain text is longer than its chunks: send its size',
    )
    if (imported !== undefined)
      return { written: importVersion(tx, slot, imported, { ...record, attributes }), durable }
    const coded = options.coded?.stripes.reduce((sum, { count }) => sum + count, 0)
    const isCoded = operation.stagedPages === 0 && coded === record.chunks
    return {
      written: putCurrent(tx, slot, attributes === undefined ? record : merged(record, { attributes }), isCoded),
      durable,
    }
  }
  const durable = Number.MAX_SAFE_INTEGER
  if (operation.kind === 'delete') {
    assert(slot.current !== undefined, 'a delete was planned on an object')
    const { marker, destroyed } = deleteCurrent(tx, slot, body.commitId, options.attributes?.owner)
    const facts = marker && { versionId: versionIdOf(marker) }
    return { written: { object: committedObject(slot, slot.current, true), facts, destroyed }, durable }
  }
  assert(source !== undefined, 'a copy was planned with its source')
  const written = putCurrent(tx, slot, copyOf(tx, source, options, body.commitId))
  const sourceVersionId = shownVersionId(settingsOf(tx, operation.fromBucket), source)
  if (sourceVersionId === undefined) return { written, durable }
  return { written: { ...written, facts: { ...written.facts, sourceVersionId } }, durable }
}

function copyOf(tx: Transaction, source: ObjectRecord, options: OperationOptions, commitId: CommitId): ObjectRecord {
  if (options.attributes?.encryption === undefined) checkInheritedDataKey(tx, source.attributes)
  retain(tx, source)
  return {
    manifest: source.manifest,
    size: source.size,
    etag: source.etag,
    version: tx.index,
    modifiedMs: tx.nowMs,
    contentType: options.contentType ?? source.contentType,
    metadata: options.metadata ?? source.metadata,
    chunks: source.chunks,
    commitId,
    attributes: copiedAttributes(source, options),
  }
}

function storePut(
  tx: Transaction,
  body: Storing,
  put: Put,
  position: number,
  { options: { coded, part }, slot }: Planned,
): { readonly record: ObjectRecord; readonly durable: number } {
  const own = manifestIdOf(body.commitId, position)
  const id = put.stagedPages + put.chunks.length > 0 ? own : bareManifest(tx, own)
  const manifest =
    id !== own
      ? { chunks: 0, durable: 0 }
      : put.stagedPages > 0
        ? takeStaged(tx, body, put, id)
        : takeInline(
            tx,
            body,
            put,
            id,
            coded && { ...coded, bucket: slot.bucket.before.number, manifest: part?.id ?? id },
          )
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
  body: Storing,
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
  body: Storing,
  put: Put,
  id: string,
  coded: CodedPage | undefined,
): { readonly chunks: number; readonly durable: number } {
  if (getManifest(tx, id) !== undefined) refuse('CONFLICT', `commit id ${id} was used before: generate a new one`)
  const chunks = put.chunks.length
  let durable = 0
  if (chunks > 0) {
    const lease = (body.open ??= openLease(tx, body.lease))
    const intake = {
      commitId: body.commitId,
      leaseId: body.lease,
      lease,
      copies: put.copies,
      concern: put.concern,
      pin: false,
      own: false,
      disks: body.disks,
    }
    durable = takePage(tx, id, 0, put.chunks, intake, coded).durable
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

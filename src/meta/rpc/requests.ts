/**
 * Validates Meta requests and converts them to commands, so that invalid input never reaches the log. `apply` rechecks
 * whatever depends on the state. Byte fields are views on the request's frame until the command is encoded.
 */

import { fromHex } from '../../base/bytes.ts'
import type { Command, CommittedChunk, Operation } from '../../core/meta/schema/commands.ts'
import { manifestPagesMax } from '../../core/meta/objects/manifests.ts'
import type { Change } from '../../core/meta/objects/commit.ts'
import { pauseMaxMs } from '../../core/meta/replicas/repair.ts'
import { userMetadataOf } from '../../core/meta/schema/records.ts'
import { sessionTtlMs } from '../../core/meta/sessions.ts'
import { uncutEtag } from '../../core/object/stripe-cuts.ts'
import { etagOfChunks, type SumInto } from '../../core/object/sums.ts'
import { StoreError } from '../../model/errors.ts'
import { isNodeId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import { checkBucketName, checkBucketOrVolumes, checkKey, quote } from '../../model/names.ts'
import { repairPresets, writeConcerns } from '../../model/states.ts'
import { boundedCount, exactBytes, hexId, nameOf, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { anonymous } from '../access/principal.ts'
import { toContentType, toMetadata, toOptions } from './data/object-requests.ts'

export { boundedCount }

type Of<Kind extends Command['kind']> = Extract<Command, { kind: Kind }>

/** Disk numbers are parts of keys, and must fit 32 bits. */
const diskNumberMax = 0xffff_fffe

/** A chunk or lease id. */
export function chunkId(value: number, field: string): number {
  const id = safeCounter(value, field)
  if (id === 0) throw new StoreError('INVALID_ARGUMENT', `field ${field} is 0: give an id`)
  return id
}

function bounded(value: number, field: string, min: number, max: number): number {
  if (safeCounter(value, field, max) < min) {
    throw new StoreError('INVALID_ARGUMENT', `field ${field} is ${value}: expected ${min} to ${max}`)
  }
  return value
}

/** Validates a duration that an operator chose, with an error meant for people. */
export function chosenTime(forMs: number, what: string, maxMs: number): number {
  if (safeCounter(forMs, 'for_ms') >= 1000 && forMs <= maxMs) return forMs
  const hours = maxMs / 3_600_000
  throw new StoreError(
    'INVALID_ARGUMENT',
    `${what} must last from 1s to ${hours}h, not ${forMs / 1000}s; it can be repeated`,
  )
}

export function diskNumber(value: number, field: string): number {
  return bounded(value, field, 1, diskNumberMax)
}

/** Throws INVALID_ARGUMENT. */
export function checkNode(id: string, field: string): void {
  if (isNodeId(id)) return
  throw new StoreError(
    'INVALID_ARGUMENT',
    `field ${field} ${quote(id)} is not a node id: use a-z, 0-9, ".", "_" and "-"`,
  )
}

export function toCreateBucket(request: holdfast.v1.CreateBucketRequest, nowMs: number): Of<'createBucket'> {
  checkBucketName(request.name)
  return { kind: 'createBucket', nowMs, name: request.name, commitId: hexId(request.commitId, 'commit_id') }
}

export function toDeleteBucket(request: holdfast.v1.DeleteBucketRequest, nowMs: number): Of<'deleteBucket'> {
  checkBucketName(request.name)
  return { kind: 'deleteBucket', nowMs, name: request.name }
}

export function toGrantLease(request: holdfast.v1.GrantLeaseRequest, nowMs: number): Of<'grantLease'> {
  return { kind: 'grantLease', nowMs, ttlMs: safeCounter(request.ttlMs, 'ttl_ms') }
}

export function toRenewLease(request: holdfast.v1.RenewLeaseRequest, nowMs: number): Of<'renewLease'> {
  return { kind: 'renewLease', nowMs, id: chunkId(request.id, 'id'), ttlMs: safeCounter(request.ttlMs, 'ttl_ms') }
}

/** Undefined if the renewal abandons nothing. */
export function toAbandon(request: holdfast.v1.RenewLeaseRequest, nowMs: number): Of<'abandon'> | undefined {
  const { abandonedChunks, abandonedUpload } = request
  safeCounter(abandonedChunks.length, 'the number of abandoned_chunks', 2 * limits.pageChunksMax)
  const chunks = abandonedChunks.map((id) => chunkId(id, 'abandoned_chunks'))
  const uploads = abandonedUpload === '' ? [] : [hexId(abandonedUpload, 'abandoned_upload')]
  if (chunks.length + uploads.length === 0) return undefined
  return { kind: 'abandon', nowMs, lease: chunkId(request.id, 'id'), chunks, uploads }
}

export function toExpireLease(request: holdfast.v1.ReleaseLeaseRequest, nowMs: number): Of<'expireLease'> {
  return { kind: 'expireLease', nowMs, id: chunkId(request.id, 'id') }
}

export function toOpenSession(request: holdfast.v1.OpenSessionRequest, nowMs: number): Of<'openSession'> {
  return { kind: 'openSession', nowMs, session: hexId(request.session, 'session'), ttlMs: sessionTtlMs }
}

export function toKeepSession(request: holdfast.v1.SessionIdRequest, nowMs: number): Of<'keepSession'> {
  return { kind: 'keepSession', nowMs, session: hexId(request.session, 'session') }
}

export function toCloseSession(request: holdfast.v1.SessionIdRequest, nowMs: number): Of<'closeSession'> {
  return { kind: 'closeSession', nowMs, session: hexId(request.session, 'session') }
}

/** `bucket` empty: the cluster. */
export function toSetQuota(request: holdfast.v1.SetQuotaRequest, nowMs: number): Of<'setQuota'> {
  const { bucket } = request
  if (bucket !== '') checkBucketOrVolumes(bucket)
  const bytesMax = safeCounter(request.bytesMax, 'bytes_max')
  return { kind: 'setQuota', nowMs, bucket, bytesMax, objectsMax: safeCounter(request.objectsMax, 'objects_max') }
}

/** Accepts durations from 1 s. 0 means the maximum. */
export function toPauseRepair(request: holdfast.v1.PauseRepairRequest, nowMs: number): Of<'pauseRepair'> {
  const { forMs, all } = request
  return {
    kind: 'pauseRepair',
    nowMs,
    forMs: forMs === 0 ? pauseMaxMs : chosenTime(forMs, 'a pause of repair', pauseMaxMs),
    all,
  }
}

export function toSetRepair(request: holdfast.v1.SetRepairRequest, nowMs: number): Of<'setRepair'> {
  const { preset, bytesPerSecond, keepRate } = request
  const rate = safeCounter(bytesPerSecond, 'bytes_per_second')
  if (rate > 0 && rate < limits.repairRateMin) {
    throw new StoreError(
      'INVALID_ARGUMENT',
      `a rate of ${rate} bytes per second is too low: use 1 MiB or more, or no cap`,
    )
  }
  return {
    kind: 'setRepair',
    nowMs,
    preset: preset === '' ? [] : [nameOf(preset, repairPresets, 'preset')],
    rateMax: keepRate ? [] : [rate],
  }
}

export function toUnpinChunk(request: holdfast.v1.ChunkIdRequest, nowMs: number): Of<'unpinChunk'> {
  return { kind: 'unpinChunk', nowMs, chunk: chunkId(request.id, 'id') }
}

export function toStagePage(request: holdfast.v1.StagePageRequest, nowMs: number): Of<'stagePage'> {
  boundedCount(request.chunks, 'chunks', 1, limits.pageChunksMax)
  return {
    kind: 'stagePage',
    nowMs,
    commitId: hexId(request.commitId, 'commit_id'),
    lease: chunkId(request.lease, 'lease'),
    page: safeCounter(request.page, 'page', manifestPagesMax - 1),
    chunks: request.chunks.map(toChunk),
    copies: bounded(request.copies, 'copies', 1, limits.replicasMax),
    concern: nameOf(request.write, writeConcerns, 'write'),
  }
}

export function toCommitChunks(request: holdfast.v1.CommitChunksRequest, nowMs: number): Of<'commitChunks'> {
  boundedCount(request.chunks, 'chunks', 1, limits.pageChunksMax)
  return {
    kind: 'commitChunks',
    nowMs,
    commitId: hexId(request.commitId, 'commit_id'),
    lease: chunkId(request.lease, 'lease'),
    chunks: request.chunks.map(toChunk),
    copies: bounded(request.copies, 'copies', 1, limits.replicasMax),
    concern: nameOf(request.write, writeConcerns, 'write'),
  }
}

export function toCommit(request: holdfast.v1.CommitRequest, nowMs: number, sumInto: SumInto): Of<'commit'> {
  boundedCount(request.operations, 'operations', 1, limits.commitObjectsMax)
  return {
    kind: 'commit',
    nowMs,
    commitId: hexId(request.commitId, 'commit_id'),
    lease: safeCounter(request.lease, 'lease'),
    operations: request.operations.map((operation) =>
      operation.put ? toPut(operation.put, sumInto) : toRemovalOrCopy(operation),
    ),
  }
}

/** The operations of a commit whose bytes are not stored yet. */
export function toChanges(request: holdfast.v1.CheckCommitRequest): readonly Change[] {
  boundedCount(request.operations, 'operations', 1, limits.commitObjectsMax)
  return request.operations.map((operation) => {
    // The owner does not decide whether a commit passes.
    const options = toOptions(operation, { principal: anonymous })
    if (!operation.put) return { ...toRemovalOrCopy(operation), options }
    const { bucket, key, size, condition } = operation.put
    checkNames(bucket, key)
    return { kind: 'put', bucket, key, size: safeCounter(size, 'size'), condition: toCondition(condition), options }
  })
}

function toChunk(chunk: holdfast.v1.ChunkRef): CommittedChunk {
  boundedCount(chunk.replicas, 'replicas', 0, limits.replicasMax)
  boundedCount(chunk.copying, 'copying', 0, limits.replicasMax)
  return {
    id: chunkId(chunk.id, 'chunk.id'),
    length: bounded(chunk.length, 'chunk.length', 1, limits.chunkBytesMax),
    root: exactBytes(chunk.root, 'chunk.root', 8),
    acks: chunk.replicas.map((replica) => ({
      disk: diskNumber(replica.disk, 'replica.disk'),
      generation: safeCounter(replica.generation, 'replica.generation'),
    })),
    copying: chunk.copying.map((disk) => diskNumber(disk, 'chunk.copying')),
  }
}

function toRemovalOrCopy(operation: holdfast.v1.ObjectOperation): Exclude<Operation, { kind: 'put' }> {
  if (operation.delete) {
    const { bucket, key, condition } = operation.delete
    checkNames(bucket, key)
    return { kind: 'delete', bucket, key, condition: toCondition(condition) }
  }
  if (operation.copy) {
    const { fromBucket, fromKey, bucket, key, condition } = operation.copy
    checkNames(fromBucket, fromKey)
    checkNames(bucket, key)
    return { kind: 'copy', fromBucket, fromKey, bucket, key, condition: toCondition(condition) }
  }
  throw new StoreError('INVALID_ARGUMENT', 'an operation of the commit is empty: give a put, a delete or a copy')
}

/** The etag comes from the chunks, never from the client. The etag of a staged put is set later, from its pages. */
function toPut(put: holdfast.v1.PutObject, sumInto: SumInto): Operation {
  checkNames(put.bucket, put.key)
  boundedCount(put.chunks, 'chunks', 0, limits.pageChunksMax)
  if (put.etag !== '' && fromHex(put.etag)?.length !== 8) {
    throw new StoreError('INVALID_ARGUMENT', 'field etag is not 16 hex digits: leave it empty')
  }
  const chunks = put.chunks.map(toChunk)
  const etag = put.blockSums.length > 0 ? uncutEtag(sumInto, chunks, put.blockSums) : etagOfChunks(sumInto, chunks)
  if (etag === undefined) {
    throw new StoreError('INVALID_ARGUMENT', 'field block_sums does not match the chunks: leave it empty')
  }
  return {
    kind: 'put',
    bucket: put.bucket,
    key: put.key,
    size: safeCounter(put.size, 'size'),
    etag,
    chunks,
    stagedPages: safeCounter(put.stagedPages, 'staged_pages', manifestPagesMax),
    copies: bounded(put.copies, 'copies', 1, limits.replicasMax),
    concern: nameOf(put.write, writeConcerns, 'write'),
    contentType: toContentType(put.contentType),
    metadata: userMetadataOf(toMetadata(put.metadata)),
    condition: toCondition(put.condition),
  }
}

/** An unset message field is null, whatever its type says. */
function toCondition(condition: holdfast.v1.Condition | null): Operation['condition'] {
  return { ifAbsent: condition?.ifAbsent ?? false, ifMatch: condition?.ifMatch ?? '' }
}

function checkNames(bucket: string, key: string): void {
  checkBucketOrVolumes(bucket)
  checkKey(key)
}

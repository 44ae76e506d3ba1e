/**
 * Runs commits: stores the data of all puts as chunks, then makes all operations visible with one request. A random
 * commit id makes retries idempotent. Small concurrent puts share a commit (shared-commits.ts).
 *
 * Invariant: a commit that fails with a definite outcome left nothing visible.
 */

import { Semaphore } from '../../base/async/semaphore.ts'
import { toHex } from '../../base/bytes.ts'
import { merged } from '../../base/merged.ts'
import { asStoreError, type Outcome, type StoreError, withOutcome } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { WriteConcern } from '../../model/states.ts'
import type { holdfast } from '../../wire/messages.ts'
import { closeUnread, holdBody, isInMemory, isReplayable, sizeOfBody } from './body.ts'
import { present } from '../call/required-fields.ts'
import { objectOf } from '../entries.ts'
import type { LeaseUse } from './leases.ts'
import type { Digests } from '../api/object-types.ts'
import { factsOf, withKms } from '../attributes/from-wire.ts'
import { hasAttributes, wireAttributes, type WireEncryption } from '../attributes/to-wire.ts'
import { CommitCuts } from '../body/commit-cuts.ts'
import { PutBody } from '../body/put-body.ts'
import { cipherOf } from '../encryption/cipher-text.ts'
import {
  type ChosenEncryption,
  clusterEncryption,
  dataKeyOf,
  namesKmsKey,
  newDataKey,
  type Secret,
  wireEncryption,
} from '../encryption/keys.ts'
import {
  checkedWrite,
  checkOperations,
  conditionOf,
  copyFields,
  type CopyOperation,
  type ImportFields,
  importFields,
  partFields,
  type PutOperation,
  removalOrCopyOf,
  wirePurpose,
} from '../call/validate.ts'
import { type Planned, Preflight, requiresEncryption } from './preflight.ts'
import type { PutSlot } from './put-limiter.ts'
import { SharedCommits } from './shared-commits.ts'
import type { CommitOperation, Conditions, WriteResult } from '../api/types.ts'
import type { Call } from '../call/trace.ts'
import {
  chunksOfPut,
  endUploads,
  neverBegun,
  openLease,
  restartIfFenced,
  stagedCommitLimit,
  tooManyTogether,
  Upload,
  type UploadDeps,
  type Uploaded,
  uploadedNothing,
} from './upload.ts'

/** Commits in flight. Meta accepts 1,024 concurrent calls per client, and other calls need some of them. */
const commitsMax = 512

/** True for a put with no data. A put with a declared size takes the normal path, which checks the size. */
function isEmpty({ put: { body, size } }: PutOperation): boolean {
  return isInMemory(body) && (body as string | Uint8Array).length === 0 && size === undefined
}

/** The number of chunk ids to reserve; undefined if it is unknown. */
function chunksOf(operation: PutOperation, chunkBytes: number): number | undefined {
  const sizes = operation[importFields]?.chunkSizes
  if (sizes === undefined) return chunksOfPut(operation.put, chunkBytes)
  return Math.max(sizes.length, chunksOfPut(operation.put, sizes[0] ?? chunkBytes) ?? 0)
}

/** One attempt of a put. */
interface Attempt {
  readonly body: PutBody
  readonly secret: Secret | undefined
  upload?: Uploaded
  /** Set when the body is stored, if the put has any. */
  attributes?: holdfast.v1.ObjectAttributes.$Properties
}

type Attempts = ReadonlyMap<CommitOperation, Attempt>

interface Part {
  readonly uploadId: string
  readonly number: number
  readonly customerKey: Uint8Array | undefined
  /** Reads the encryption of the upload from meta. */
  encryption(): Promise<holdfast.v1.ObjectEncryption | null | undefined>
}

interface Storing {
  readonly commitId: string
  readonly operations: readonly CommitOperation[]
  readonly attempts: Attempts
  readonly lease: LeaseUse | undefined
  readonly slot: PutSlot
}

type Answer = Pick<holdfast.v1.CommitReply, 'objects' | 'durable' | 'zones'>

/** Sends a commit whose data is stored, with one more operation that has no data. It may do so again after a rejection. */
export type CommitGuard = (send: (last: CommitOperation) => Promise<Answer['objects']>) => Promise<void>

interface GuardedCall extends Call {
  readonly guard?: CommitGuard
}

function uploadsOf(attempts: Attempts): Uploaded[] {
  const uploads: Uploaded[] = []
  for (const { upload } of attempts.values()) if (upload !== undefined) uploads.push(upload)
  return uploads
}

/** True if the operation uses a field that needs cluster version 3. */
function needsS3(operation: CommitOperation): boolean {
  if ('delete' in operation) return (operation.delete as Conditions).ifS3Match !== undefined
  if ('copy' in operation) return (operation.copy.ifS3Match ?? (operation as CopyOperation)[copyFields]) !== undefined
  const { put } = operation
  return hasAttributes(put) || put.md5 === true || (put.digests ?? put.ifS3Match) !== undefined
}

/** An import may lose its KMS key. */
function needsKms(operation: CommitOperation): boolean {
  if ('put' in operation) return !(importFields in operation) && namesKmsKey(operation.put.encryption)
  return Boolean((operation as CopyOperation)[copyFields]?.attributes?.encryption?.kms)
}

export class Commits {
  readonly #deps: UploadDeps
  readonly #slots = new Semaphore(commitsMax)
  readonly #shared: SharedCommits
  readonly #nothing: Uploaded
  /** Commits in progress, from their first byte to their reply. */
  #running = 0
  readonly #preflight: Preflight
  readonly #cuts: CommitCuts
  /** The write concern of a put that names none. */
  readonly #write: WriteConcern | undefined

  constructor(deps: UploadDeps, write?: WriteConcern) {
    this.#deps = deps
    this.#write = write
    this.#shared = new SharedCommits(deps, this.#slots)
    this.#nothing = uploadedNothing(deps.env)
    this.#preflight = new Preflight(deps.meta, deps.chunkBytes, deps.env.clock, deps.tuning?.stripeBytesMin)
    this.#cuts = new CommitCuts(deps, (bucket) => this.#preflight.policy(bucket))
  }

  /** Returns one result per operation, in order; undefined for a delete. */
  async run(operations: readonly CommitOperation[], call: Call): Promise<(WriteResult | undefined)[]> {
    try {
      return resultsOf(operations, await this.#commitChecked(operations, call))
    } finally {
      if (Array.isArray(operations)) for (const operation of operations) closeUnread(bodyOf(operation))
    }
  }

  /** Lets the caller choose a condition at the last moment. The list may be empty, and its bodies must be replayable. */
  async runGuarded(operations: readonly CommitOperation[], call: Call, guard: CommitGuard): Promise<void> {
    if (operations.length > 0) await this.#commitChecked(operations, { ...call, guard })
    else await guard(async (last) => (await this.#commitChecked([last], call)).objects)
  }

  /** Stores a body as a part of a multipart upload, encrypted with the upload's key. Always closes the body. */
  async runPart(put: PutOperation['put'], part: Part, call: Call): Promise<holdfast.v1.ObjectEntry> {
    const { uploadId, number, customerKey } = part
    try {
      checkOperations([{ put }])
      holdBody(put.body)
      await this.#deps.version.requireS3('a multipart upload', call)
      const stored = cipherOf(put) ? undefined : await part.encryption().catch(neverBegun)
      const dataKey = dataKeyOf(this.#deps.env, stored, customerKey, 'the upload')
      // A policy that demands a KMS key judges each part too.
      const encryption = customerKey ? { customerKey } : clusterEncryption(withKms(stored)?.kms)
      const secret: Secret | undefined = dataKey && { encryption, dataKey }
      const operation: PutOperation = { put, [partFields]: { uploadId, number, secret } }
      return present((await this.#commitChecked([operation], call)).objects[0], 'objects')
    } finally {
      closeUnread(put.body)
    }
  }

  /** Stores a body as another cluster's version. The caller closes a body that was not read. */
  async runImport(put: PutOperation['put'], fields: ImportFields, call: Call): Promise<holdfast.v1.ObjectEntry> {
    const operation: PutOperation = { put, [importFields]: fields }
    return present((await this.#commitChecked([operation], call)).objects[0], 'objects')
  }

  async #commitChecked(operations: readonly CommitOperation[], call: GuardedCall): Promise<Answer> {
    checkOperations(operations)
    const puts: PutOperation[] = operations.filter((operation) => 'put' in operation)
    const given = puts.map(({ put }) => put.body)
    given.forEach(holdBody)
    if (operations.some(needsS3)) await this.#deps.version.requireS3('an option of this call', call)
    if (operations.some(needsKms)) await this.#deps.version.requireKms(call)
    const slot = await this.#deps.turns.begin(given, call.signal).catch(neverBegun)
    const bodies = new Map(
      puts.map((operation) => [operation, new PutBody(this.#deps, operation.put, operation[importFields]?.chunkSizes)]),
    )
    this.#running++
    const once = (): Promise<Answer> => this.#commitOnce(operations, bodies, call, slot)
    const commit = given.every(isReplayable) ? () => restartIfFenced(this.#deps.env, once) : once
    try {
      return await commit()
    } catch (error) {
      const canRestart = puts.length > 0 && [...bodies.values()].every((body) => body.canRestart)
      if (!requiresEncryption(error) || !canRestart || (error as StoreError).outcome !== 'definite') throw error
      return await commit()
    } finally {
      for (const body of bodies.values()) body.close()
      this.#running--
      slot.end()
    }
  }

  /** Chooses each put's encryption: its own, or else its bucket's. */
  async #attempts(bodies: ReadonlyMap<PutOperation, PutBody>, call: Call): Promise<Attempts> {
    const attempts = new Map<CommitOperation, Attempt>()
    for (const [operation, body] of bodies) {
      const part = operation[partFields]
      if (part !== undefined || body.cipher !== undefined) {
        attempts.set(operation, { body, secret: part?.secret })
        continue
      }
      let encryption: ChosenEncryption | undefined = operation.put.encryption
      if (encryption === undefined && this.#preflight.mayEncrypt(operation.put.bucket)) {
        if (await this.#preflight.encrypts(operation, call).catch(neverBegun)) encryption = 'default'
      }
      attempts.set(operation, { body, secret: encryption && { encryption, dataKey: newDataKey(this.#deps.env) } })
    }
    return attempts
  }

  #encryptionOf(attempt: Attempt | undefined, plainSize: number): WireEncryption | undefined {
    const secret = attempt?.secret
    return secret ? wireEncryption(this.#deps.env, secret.encryption, secret.dataKey, plainSize) : attempt?.body.cipher
  }

  async #commitOnce(
    operations: readonly CommitOperation[],
    bodies: ReadonlyMap<PutOperation, PutBody>,
    call: GuardedCall,
    slot: PutSlot,
  ): Promise<Answer> {
    const { env, leases, chunkBytes } = this.#deps
    const commitId = toHex(env.entropy.bytes(16))
    const puts = [...bodies.keys()]
    const sizes = puts.map((operation) => chunksOf(operation, chunkBytes))
    if (operations.length > 1 && sum(sizes, 0) > limits.pageChunksMax) throw tooManyTogether(chunkBytes)
    const attempts = await this.#attempts(bodies, call)
    const ids = Math.min(limits.pageChunksMax, sum(sizes, limits.pageChunksMax))
    const lease = puts.every(isEmpty) ? undefined : await openLease(leases, ids, call.signal)
    /** Definite before the commit is sent and after it is rejected: nothing is visible then. */
    let outcome: Outcome = 'definite'
    let failure: StoreError | undefined
    try {
      await this.#storeBodies({ commitId, operations, attempts, lease, slot }, call)
      return await this.#sendCommit(operations, attempts, commitId, call, (now) => {
        outcome = now
      })
    } catch (error) {
      this.#preflight.failed(operations, error)
      failure = asStoreError(error, 'commit')
      // The abort reason may be an unrelated failure, so its outcome does not describe this commit.
      if (outcome === 'definite' || call.signal.aborted) failure = withOutcome(failure, outcome)
      throw failure
    } finally {
      if (lease !== undefined) await endUploads(this.#deps, uploadsOf(attempts), lease, failure)
    }
  }

  async #storeBodies({ commitId, operations, attempts, lease, slot }: Storing, call: Call): Promise<void> {
    const planned: Planned = { operations, encryptionOf: (put) => this.#encryptionOf(attempts.get(put), 0) }
    let room = limits.pageChunksMax
    const extra = this.#cuts.allowance(operations)
    for (const [operation, attempt] of attempts as ReadonlyMap<PutOperation, Attempt>) {
      const { put } = operation
      const { body, secret } = attempt
      const admit = (bytes: number): number | Promise<number> => this.#preflight.admit(operation, bytes, planned, call)
      // A commit that is refused for lack of encryption cannot start over if one of its attempts got no answer.
      if (isEmpty(operation)) await admit(0)
      attempt.upload = isEmpty(operation)
        ? this.#nothing
        : await Upload.run(
            this.#deps,
            body.open(secret && { dataKey: secret.dataKey, part: operation[partFields]?.number ?? 0 }),
            {
              commitId,
              size: put.size ?? (typeof put.body === 'string' ? put.body.length : sizeOfBody(put.body)),
              chunksMax: operations.length === 1 ? undefined : room,
              admit,
              cutter: this.#cuts.cutterOf(operation, secret !== undefined, extra),
              parity: this.#cuts.parity,
              owner: { bucket: put.bucket, uploadId: operation[partFields]?.uploadId ?? '' },
              sourced: (chunk) => slot.sourced(chunk),
              onProgress: put.onProgress,
              ...checkedWrite(put, this.#write),
              ...call,
            },
            present(lease, 'lease'),
          )
      room -= attempt.upload.named.length
      const hasDigests = put.md5 === true || put.digests !== undefined
      if (!hasDigests && secret === undefined && !hasAttributes(put)) continue
      const digests: Digests = hasDigests ? await body.digests(call.signal) : {}
      attempt.attributes = wireAttributes(put, digests, this.#encryptionOf(attempt, body.size))
    }
  }

  async #sendCommit(
    operations: readonly CommitOperation[],
    attempts: Attempts,
    commitId: string,
    call: GuardedCall,
    tell: (outcome: Outcome) => void,
  ): Promise<Answer> {
    const { guard } = call
    const all = uploadsOf(attempts)
    const upload = all.find(({ lease }) => lease > 0) ?? all[0]
    const mayShare = this.#running > 1 && guard === undefined
    const put = mayShare && upload !== undefined ? this.#sharablePut(operations, upload) : undefined
    if (put !== undefined && upload !== undefined) {
      const { bucket, key } = put.put
      const operation = (): holdfast.v1.ObjectOperation.$Properties =>
        wireOperation(put, attempts.get(put), this.#write)
      const isImport = importFields in put
      const sent = (): void => tell('unknown')
      const reply = await this.#shared.commit({ bucket, key, isImport, upload, call, operation, sent })
      if (reply !== undefined) return reply
      tell('definite')
    }
    const bare = { upload: this.#nothing }
    const attemptLimit = stagedCommitLimit(upload?.stagedPages ?? 0)
    const sendAll = async (sent: readonly CommitOperation[]): Promise<Answer> => {
      const request = {
        commitId,
        lease: upload?.lease ?? 0,
        operations: sent.map((operation) => wireOperation(operation, attempts.get(operation) ?? bare, this.#write)),
      }
      const release = await this.#slots.acquire(1, call.signal)
      tell('unknown')
      try {
        return await this.#deps.meta.call('commit', request, { ...call, ...attemptLimit })
      } catch (error) {
        tell(asStoreError(error, 'commit').outcome)
        throw error
      } finally {
        release()
      }
    }
    const sendGuarded = async (): Promise<Answer> => {
      await guard?.(async (last) => (await sendAll([...operations, last])).objects)
      return { objects: [], durable: 0, zones: [] }
    }
    const send = guard === undefined ? () => sendAll(operations) : sendGuarded
    if (upload === undefined) return send()
    return await upload.retryFenced(all.length === 1 ? upload.named : all.flatMap((one) => one.named), send)
  }

  /** Returns the put if this commit can be shared: a single small, unconditional put. Tracing disables sharing. */
  #sharablePut(operations: readonly CommitOperation[], upload: Uploaded): PutOperation | undefined {
    const [operation] = operations
    if (operations.length !== 1 || operation === undefined || !('put' in operation)) return undefined
    if (upload.stagedPages > 0 || upload.named.length > 1 || this.#deps.env.tracer !== undefined) return undefined
    if (partFields in operation) return undefined
    const { ifAbsent, ifMatch, ifS3Match } = operation.put
    return ifAbsent === true || (ifMatch ?? ifS3Match) !== undefined ? undefined : operation
  }
}

/** Untyped callers may pass an operation of any shape. */
function bodyOf(operation: unknown): unknown {
  return (operation as { readonly put?: { readonly body?: unknown } | null } | null | undefined)?.put?.body
}

function sum(counts: readonly (number | undefined)[], unknown: number): number {
  return counts.reduce<number>((total, count = unknown) => total + count, 0)
}

function wireOperation(
  operation: CommitOperation,
  attempt: Pick<Attempt, 'upload' | 'attributes'> | undefined,
  write: WriteConcern | undefined,
): holdfast.v1.ObjectOperation.$Properties {
  if (!('put' in operation)) return removalOrCopyOf(operation)
  const { bucket, key, contentType, metadata } = operation.put
  const { copies, concern } = checkedWrite(operation.put, write)
  const { size, etag, chunks, stagedPages, blockSums, stripes } = present(attempt?.upload, 'upload').content()
  const put: holdfast.v1.PutObject.$Properties = {
    bucket,
    key,
    size,
    etag,
    chunks,
    stagedPages,
    copies,
    write: concern,
    contentType: contentType ?? '',
    metadata: { ...metadata },
    condition: conditionOf(operation.put),
  }
  if (blockSums !== undefined) put.blockSums = blockSums
  if (stripes !== undefined) put.stripes = stripes
  if (attempt?.attributes !== undefined) put.attributes = attempt.attributes
  return { put: Object.assign(put, wirePurpose(operation)) }
}

function resultsOf(operations: readonly CommitOperation[], reply: Answer): (WriteResult | undefined)[] {
  return operations.map((operation, at) => {
    if ('delete' in operation) return undefined
    const { bucket } = 'put' in operation ? operation.put : operation.copy
    const object = present(reply.objects[at], 'objects')
    const entry = Object.assign(objectOf(object, bucket), factsOf(object))
    if (!('put' in operation) || entry.chunks === 0) return entry
    const zones = reply.zones[at] ?? 0
    return merged(entry, zones === 0 ? { durable: reply.durable } : { durable: reply.durable, zones })
  })
}

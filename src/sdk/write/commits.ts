/**
 * Runs commits: stores the data of all puts as chunks, then makes all operations visible with one request. A random
 * commit id makes retries idempotent. Small concurrent puts share a commit (shared-commits.ts).
 *
 * Invariant: a commit that fails with a definite outcome left nothing visible.
 */

import { Semaphore } from '../../base/async/semaphore.ts'
import { toHex } from '../../base/bytes.ts'
import { asStoreError, type Outcome, type StoreError, withOutcome } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { holdfast } from '../../wire/messages.ts'
import { closeUnread, holdBody, isInMemory, isReplayable } from './body.ts'
import { present } from '../call/required-fields.ts'
import { objectOf } from '../entries.ts'
import type { Leases, LeaseUse } from './leases.ts'
import { checkedWrite, checkOperations, conditionOf, removalOrCopyOf } from '../call/validate.ts'
import { Preflight } from './preflight.ts'
import type { PutSlot } from './put-limiter.ts'
import { SharedCommits } from './shared-commits.ts'
import type { CommitOperation, PutResult } from '../api/types.ts'
import type { Call } from '../call/trace.ts'
import {
  chunksOfPut,
  restartIfFenced,
  tooManyTogether,
  Upload,
  type UploadDeps,
  type Uploaded,
  uploadedNothing,
} from './upload.ts'

/** Commits in flight. Meta accepts 1,024 concurrent calls per client, and other calls need some of them. */
const commitsMax = 512
/**
 * If replicas were lost during an upload, meta recounts its staged pages before the commit. Above `quickPages` pages
 * the default attempt timeout is too short, so the commit gets `pageMs` per page.
 */
const pageMs = 40
const quickPages = 100

type PutOperation = Extract<CommitOperation, { readonly put: unknown }>

/** True for a put with no data. A put with a declared size takes the normal path, which checks the size. */
function isEmpty({ put: { body, size } }: PutOperation): boolean {
  return isInMemory(body) && (body as string | Uint8Array).length === 0 && size === undefined
}

export class Commits {
  readonly #deps: UploadDeps
  readonly #slots = new Semaphore(commitsMax)
  readonly #shared: SharedCommits
  readonly #nothing: Uploaded
  /** Commits in progress, from their first byte to their reply. */
  #running = 0
  readonly #preflight: Preflight

  constructor(deps: UploadDeps) {
    this.#deps = deps
    this.#shared = new SharedCommits(deps, this.#slots)
    this.#nothing = uploadedNothing(deps.env)
    this.#preflight = new Preflight(deps.meta, deps.chunkBytes)
  }

  /** Returns one result per operation, in order; undefined for a delete. */
  async run(operations: readonly CommitOperation[], call: Call): Promise<(PutResult | undefined)[]> {
    try {
      return await this.#commitChecked(operations, call)
    } finally {
      if (Array.isArray(operations)) for (const operation of operations) closeUnread(bodyOf(operation))
    }
  }

  async #commitChecked(operations: readonly CommitOperation[], call: Call): Promise<(PutResult | undefined)[]> {
    checkOperations(operations)
    const bodies = operations.flatMap((operation) => ('put' in operation ? [operation.put.body] : []))
    bodies.forEach(holdBody)
    const slot = await this.#deps.turns.begin(bodies, call.signal).catch(neverBegun)
    this.#running++
    try {
      const commit = (): Promise<(PutResult | undefined)[]> => this.#commitOnce(operations, call, slot)
      return await (bodies.every(isReplayable) ? restartIfFenced(this.#deps.env, commit) : commit())
    } finally {
      this.#running--
      slot.end()
    }
  }

  async #commitOnce(
    operations: readonly CommitOperation[],
    call: Call,
    slot: PutSlot,
  ): Promise<(PutResult | undefined)[]> {
    const { env, leases, chunkBytes } = this.#deps
    const commitId = toHex(env.entropy.bytes(16))
    const puts = operations.filter((operation) => 'put' in operation)
    const isAlone = operations.length === 1
    const sizes = puts.map(({ put }) => chunksOfPut(put, chunkBytes))
    if (!isAlone && sum(sizes, 0) > limits.pageChunksMax) throw tooManyTogether(chunkBytes)
    const ids = Math.min(limits.pageChunksMax, sum(sizes, limits.pageChunksMax))
    const lease = puts.every(isEmpty) ? undefined : await openLease(leases, ids, call.signal)
    const uploads = new Map<CommitOperation, Uploaded>()
    let committed = false
    /** Definite before the commit is sent and after it is rejected: nothing is visible then. */
    let outcome: Outcome = 'definite'
    let failure: StoreError | undefined
    try {
      let room = limits.pageChunksMax
      for (const operation of puts) {
        const { put } = operation
        const chunksMax = isAlone ? undefined : room
        if (isEmpty(operation)) {
          uploads.set(operation, this.#nothing)
          continue
        }
        const upload = await Upload.run(
          this.#deps,
          put.body,
          {
            commitId,
            size: put.size,
            chunksMax,
            admit: (bytes) => this.#preflight.admit(operation, bytes, operations, call),
            sourced: (chunk) => slot.sourced(chunk),
            onProgress: put.onProgress,
            ...checkedWrite(put),
            ...call,
          },
          present(lease, 'lease'),
        )
        uploads.set(operation, upload)
        room -= upload.named.length
      }
      const reply = await this.#sendCommit(operations, uploads, commitId, call, (now) => {
        outcome = now
      })
      committed = true
      return resultsOf(operations, reply)
    } catch (error) {
      this.#preflight.failed(operations)
      failure = asStoreError(error, 'commit')
      // The abort reason may be an unrelated failure, so its outcome does not describe this commit.
      if (outcome === 'definite' || call.signal.aborted) failure = withOutcome(failure, outcome)
      throw failure
    } finally {
      if (lease !== undefined) await this.#endUploads([...uploads.values()], lease, committed, failure)
    }
  }

  /** After a commit, stragglers continue in the background for up to two seconds and keep the lease open. */
  async #endUploads(
    uploads: readonly Uploaded[],
    lease: LeaseUse,
    committed: boolean,
    failure: StoreError | undefined,
  ): Promise<void> {
    const ends = Promise.all(uploads.map((upload) => upload.close(committed ? undefined : failure)))
    const finished = ends.then(
      () => lease.close(!committed),
      () => lease.close(true),
    )
    if (!committed) await finished
    else this.#deps.background(finished)
  }

  async #sendCommit(
    operations: readonly CommitOperation[],
    uploads: ReadonlyMap<CommitOperation, Uploaded>,
    commitId: string,
    call: Call,
    tell: (outcome: Outcome) => void,
  ): Promise<Pick<holdfast.v1.CommitReply, 'objects' | 'durable' | 'zones'>> {
    const all = [...uploads.values()]
    const upload = all.find(({ lease }) => lease > 0) ?? all[0]
    const put = this.#running > 1 && upload !== undefined ? this.#sharablePut(operations, upload) : undefined
    if (put !== undefined && upload !== undefined) {
      const { bucket, key } = put.put
      const operation = (): holdfast.v1.ObjectOperation.$Properties => wireOperation(put, upload)
      const reply = await this.#shared.commit({ bucket, key, upload, call, operation, sent: () => tell('unknown') })
      if (reply !== undefined) return reply
      tell('definite')
    }
    const pages = upload?.stagedPages ?? 0
    const attemptLimit = pages > quickPages ? { attemptMs: pages * pageMs } : {}
    const send = async (): Promise<holdfast.v1.CommitReply> => {
      const request = {
        commitId,
        lease: upload?.lease ?? 0,
        operations: operations.map((operation) => wireOperation(operation, uploads.get(operation))),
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
    if (upload === undefined) return send()
    return upload.retryFenced(
      all.flatMap((one) => one.named),
      send,
    )
  }

  /** Returns the put if this commit can be shared: a single small, unconditional put. Tracing disables sharing. */
  #sharablePut(operations: readonly CommitOperation[], upload: Uploaded): PutOperation | undefined {
    const [operation] = operations
    if (operations.length !== 1 || operation === undefined || !('put' in operation)) return undefined
    if (upload.stagedPages > 0 || upload.named.length > 1 || this.#deps.env.tracer !== undefined) return undefined
    const { ifAbsent, ifMatch } = operation.put
    return ifAbsent === true || ifMatch !== undefined ? undefined : operation
  }
}

/** Untyped callers may pass an operation of any shape. */
function bodyOf(operation: unknown): unknown {
  return (operation as { readonly put?: { readonly body?: unknown } | null } | null | undefined)?.put?.body
}

/** A put that is cancelled while queued has sent nothing. */
function neverBegun(error: unknown): never {
  throw withOutcome(asStoreError(error, 'commit'), 'definite')
}

function sum(counts: readonly (number | undefined)[], unknown: number): number {
  return counts.reduce<number>((total, count = unknown) => total + count, 0)
}

/** Reserves the ids of one upload. A failure is definite, because nothing was written yet. */
async function openLease(leases: Leases, ids: number, signal: AbortSignal): Promise<LeaseUse> {
  try {
    return await leases.open(signal, ids)
  } catch (error) {
    throw withOutcome(asStoreError(error, 'open a writer lease'), 'definite')
  }
}

function wireOperation(
  operation: CommitOperation,
  upload: Uploaded | undefined,
): holdfast.v1.ObjectOperation.$Properties {
  if (!('put' in operation)) return removalOrCopyOf(operation)
  const { bucket, key, contentType, metadata } = operation.put
  const { copies, concern } = checkedWrite(operation.put)
  const { size, etag, chunks, stagedPages } = present(upload, 'upload').content()
  return {
    put: {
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
    },
  }
}

function resultsOf(operations: readonly CommitOperation[], reply: holdfast.v1.CommitReply): (PutResult | undefined)[] {
  return operations.map((operation, at) => {
    if ('delete' in operation) return undefined
    const { bucket } = 'put' in operation ? operation.put : operation.copy
    const entry = objectOf(present(reply.objects[at], 'objects'), bucket)
    if (!('put' in operation) || entry.chunks === 0) return entry
    const zones = reply.zones[at] ?? 0
    return zones === 0 ? { ...entry, durable: reply.durable } : { ...entry, durable: reply.durable, zones }
  })
}

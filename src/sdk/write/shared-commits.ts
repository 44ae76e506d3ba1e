/**
 * Group commit: puts that become ready at about the same time share one commit.
 *
 * A commit costs every meta node a log entry, a sync, a transaction and three of a small object's nine records. Ready
 * puts therefore wait briefly while a larger number of small chunks are still being written. The callers then start
 * their next puts together, so these also share the syncs of the storage nodes. A lone put does not wait for others.
 *
 * Invariants:
 * - A put gets the result that it would have got alone. A rejected shared commit changes nothing, so each of its puts
 *   is then committed separately. Conditional puts are never shared, and a key appears at most once.
 * - A cancelled put is not resent: a retry uses the same commit id without it. Meta keeps one outcome per id
 *   (core/meta/objects/outcomes.ts), so at most one variant of the request is applied.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import type { Semaphore } from '../../base/async/semaphore.ts'
import { toHex } from '../../base/bytes.ts'
import { asStoreError, withOutcome } from '../../model/errors.ts'
import type { Timer } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import { retryFenced, storedBy } from './fenced.ts'
import type { MetaCaller, MetaRequestOf } from '../meta/calls.ts'
import { isRetryable } from '../meta/session.ts'
import type { RecopyDeps } from './recopy.ts'
import { abortReason, throwIfAborted, withSignal } from '../call/scope.ts'
import type { Call } from '../call/trace.ts'
import type { Uploaded } from './upload.ts'

/** Puts per commit. The leader applies them without yielding, which delays other calls. */
const sharedMax = 64
/** A put waits for others as long as a slow write takes, but no longer than this. */
const gatherMs = 25

/** A put whose chunks are stored. */
export interface ReadyPut {
  readonly bucket: string
  readonly key: string
  /** Imports share a commit only with each other. */
  readonly isImport?: boolean
  readonly upload: Uploaded
  readonly call: Call
  /** The wire operation, with the acknowledgements received so far. */
  operation(): holdfast.v1.ObjectOperation.$Properties
  /** Called when the request is sent. From then on the outcome is unknown until a reply arrives. */
  sent(): void
}

interface SharedDeps extends RecopyDeps {
  readonly meta: MetaCaller
}

type Answer = Pick<holdfast.v1.CommitReply, 'objects' | 'durable' | 'zones'>

interface Waiting {
  readonly put: ReadyPut
  /** Acknowledged replicas. The reply reports only the minimum, so only puts with equal counts are grouped. */
  readonly copies: number
  readonly settle: (answer: Answer | undefined) => void
  readonly fail: (error: Error) => void
}

type CommitRequest = MetaRequestOf<'commit'>

interface Shared {
  readonly commitId: string
  /** Every variant sent under this id. Each omits the puts cancelled since the previous one. */
  readonly sent: (readonly Waiting[])[]
}

export class SharedCommits {
  readonly #deps: SharedDeps
  readonly #slots: Semaphore
  #waiting: Waiting[] = []
  #timer: Timer | undefined
  #isDue = false

  /** `slots` limits the commits in flight. */
  constructor(deps: SharedDeps, slots: Semaphore) {
    this.#deps = deps
    this.#slots = slots
  }

  /** Resolves to the put's part of the reply, or to undefined if nothing changed and it must be committed alone. */
  commit(put: ReadyPut): Promise<Answer | undefined> {
    const answer = new Promise<Answer | undefined>((settle, fail) => {
      const copies = put.upload.named.reduce((least, { acks }) => Math.min(least, acks.length), Number.MAX_SAFE_INTEGER)
      this.#waiting.push({ put, copies, settle, fail })
    })
    const { env, writes } = this.#deps
    if (this.#waiting.length >= Math.min(sharedMax, writes.smallWrites)) this.#sendSoon()
    else this.#timer ??= env.clock.after(Math.min(gatherMs, writes.smallWriteMs), () => this.#sendSoon())
    return withSignal(answer, put.call.signal)
  }

  #sendSoon(): void {
    if (this.#isDue) return
    this.#isDue = true
    this.#afterTurn(() => this.#send())
  }

  #afterTurn(handler: () => void): void {
    const { clock, log } = this.#deps.env
    if (clock.turn !== undefined) return clock.turn(handler)
    Promise.resolve()
      .then(handler)
      .catch((error: unknown) => log.error('puts were not sent', { reason: String(error) }))
  }

  #send(): void {
    const waiting = this.#waiting.filter(({ put }) => !put.call.signal.aborted)
    this.#waiting = []
    this.#timer?.cancel()
    this.#timer = undefined
    this.#isDue = false
    for (const group of groupsOf(waiting)) {
      if (group.length === 1) group[0]?.settle(undefined)
      else this.#share(group).catch((error: unknown) => group.forEach(({ fail }) => fail(error as Error)))
    }
  }

  async #share(group: readonly Waiting[]): Promise<void> {
    const { signal, close } = whileAnyWaits(group.map(({ put }) => put.call.signal))
    try {
      await this.#commitAll(group, signal)
    } catch (error) {
      const { outcome, code } = asStoreError(error, 'commit')
      if (outcome !== 'definite' || isRetryable(code)) throw error
      for (const { settle } of group) settle(undefined)
    } finally {
      close()
    }
  }

  async #commitAll(group: readonly Waiting[], signal: AbortSignal): Promise<void> {
    const shared: Shared = { commitId: toHex(this.#deps.env.entropy.bytes(16)), sent: [] }
    const send = async (): Promise<void> => {
      const release = await this.#slots.acquire(1, signal)
      try {
        throwIfAborted(signal)
        await this.#sendOnce(shared, group, signal)
      } finally {
        release()
      }
    }
    try {
      await send()
    } catch (error) {
      const { outcome, code } = asStoreError(error, 'commit')
      // An earlier attempt may still be applied, so only the same commit id may follow it.
      if (outcome === 'definite' || code !== 'FENCED') throw error
      const chunks = (shared.sent.at(-1) ?? []).flatMap(({ put }) => put.upload.named)
      await retryFenced(this.#deps, signal, storedBy(this.#deps, chunks), send)
    }
  }

  async #sendOnce(shared: Shared, group: readonly Waiting[], signal: AbortSignal): Promise<void> {
    const { commitId, sent } = shared
    let request: CommitRequest | undefined
    /** Called for each attempt. Rebuilds the request when more puts were cancelled. */
    const latest = (): CommitRequest => {
      const before = sent.at(-1)
      const going = (before ?? group).filter(({ put }) => !put.call.signal.aborted)
      const isSame = going.length === before?.length
      if (request !== undefined && isSame) return request
      if (!isSame) sent.push(going)
      for (const { put } of going) put.sent()
      return (request = requestOf(commitId, going))
    }
    const trace = group[0]?.put.call.trace
    try {
      const answer = await this.#deps.meta.call('commit', latest(), { signal, trace, latest })
      settleAll(sent.at(-1), answer)
    } catch (error) {
      if (sent.length === 1 || asStoreError(error, 'commit').code !== 'CONFLICT') throw error
      await this.#recall(shared, signal, error)
    }
  }

  /**
   * The commit id is taken, so an earlier variant with more puts was applied. Resending that variant returns its reply
   * and changes nothing.
   */
  async #recall({ commitId, sent }: Shared, signal: AbortSignal, refused: unknown): Promise<void> {
    let failure = refused
    for (const going of sent.slice(0, -1)) {
      try {
        return settleAll(going, await this.#deps.meta.call('commit', requestOf(commitId, going), { signal }))
      } catch (error) {
        failure = error
        if (asStoreError(error, 'commit').code !== 'CONFLICT') break
      }
    }
    throw withOutcome(asStoreError(failure, 'commit'), 'unknown')
  }
}

function requestOf(commitId: string, going: readonly Waiting[]): CommitRequest {
  return { commitId, lease: going[0]?.put.upload.lease ?? 0, operations: going.map(({ put }) => put.operation()) }
}

function settleAll(going: readonly Waiting[] = [], { objects, durable, zones }: Answer): void {
  for (const [at, { settle }] of going.entries())
    settle({ objects: objects.slice(at, at + 1), durable, zones: zones.slice(at, at + 1) })
}

/** Groups puts with the same bucket, lease and replica count, and distinct keys. */
function groupsOf(waiting: readonly Waiting[]): Waiting[][] {
  const groups: { readonly first: Waiting; readonly members: Waiting[]; readonly keys: Set<string> }[] = []
  for (const one of waiting) {
    const { bucket, key, isImport, upload } = one.put
    let group = groups.find(
      ({ first, members, keys }) =>
        first.put.bucket === bucket &&
        first.put.isImport === isImport &&
        first.put.upload.lease === upload.lease &&
        first.copies === one.copies &&
        members.length < sharedMax &&
        !keys.has(key),
    )
    if (group === undefined) groups.push((group = { first: one, members: [], keys: new Set() }))
    group.members.push(one)
    group.keys.add(key)
  }
  return groups.map(({ members }) => members)
}

/** A signal that aborts once all `signals` have, so the work continues while any caller waits. */
function whileAnyWaits(signals: readonly AbortSignal[]): { readonly signal: AbortSignal; readonly close: () => void } {
  const distinct = [...new Set(signals)]
  const [only] = distinct as [AbortSignal]
  if (distinct.length === 1) return { signal: only, close: () => undefined }
  const all = new AbortController()
  let left = distinct.length
  const stops = distinct.map((signal) =>
    onAbort(signal, () => {
      if (--left === 0) all.abort(abortReason(signal))
    }),
  )
  return { signal: all.signal, close: () => stops.forEach((stop) => stop()) }
}

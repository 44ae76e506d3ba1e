/**
 * One commit for the puts that are ready for theirs in the same moment.
 *
 * Why: a commit costs every meta node a log entry, a transaction and three of the nine records of a small object, besides its
 * request and its answer. Many puts in flight become ready in groups, because the storage nodes acknowledge in groups
 * (bench/README.md has what it saves). A put that is alone waits for nobody.
 *
 * Invariants: a put ends as it would have ended alone. A commit happens whole or not at all, so what refuses a shared one has changed
 * nothing: each of its puts then goes alone and gets an answer of its own. Puts that a key's state could refuse (conditions)
 * do not come here. A name is in a shared commit once. What was given up is not sent any more: a commit whose answer was lost is
 * repeated under its id without it. The state keeps one answer for each id (core/meta/objects/outcomes.ts), so that of all that went under it one
 * is carried out, and the others are refused or answered.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import type { Semaphore } from '../../base/async/semaphore.ts'
import { toHex } from '../../base/bytes.ts'
import { asStoreError, withOutcome } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import { retryFenced, storedBy } from './fenced.ts'
import type { MetaCaller, MetaRequestOf } from '../meta/calls.ts'
import { worthRetry } from '../meta/session.ts'
import type { RecopyDeps } from './recopy.ts'
import { abortReason, throwIfAborted, withSignal } from '../call/scope.ts'
import type { Call } from '../call/trace.ts'
import type { Uploaded } from './upload.ts'

/** Puts in one commit: the leader applies them without a pause, which others wait for. */
const sharedMax = 32

/** A put whose chunks are stored. */
export interface ReadyPut {
  readonly bucket: string
  readonly key: string
  readonly upload: Uploaded
  readonly call: Call
  /** As a commit names it, with the copies that have answered by now. */
  operation(): holdfast.v1.ObjectOperation.$Properties
  /** It is on its way: from now on only an answer tells what became of it. */
  sent(): void
}

interface SharedDeps extends RecopyDeps {
  readonly meta: MetaCaller
}

type Answer = Pick<holdfast.v1.CommitReply, 'objects' | 'durable' | 'zones'>

interface Waiting {
  readonly put: ReadyPut
  /** Copies of its chunks that have answered: the answer tells the least of all, so only like goes with like. */
  readonly copies: number
  readonly settle: (answer: Answer | undefined) => void
  readonly fail: (error: Error) => void
}

type CommitRequest = MetaRequestOf<'commit'>

interface Shared {
  readonly commitId: string
  /** What went under this id: the puts that were not given up when there was a place for it, then fewer and fewer of them. */
  readonly sent: (readonly Waiting[])[]
}

export class SharedCommits {
  readonly #deps: SharedDeps
  readonly #places: Semaphore
  #waiting: Waiting[] = []

  /** `places`: of the commits that may be on their way at once. */
  constructor(deps: SharedDeps, places: Semaphore) {
    this.#deps = deps
    this.#places = places
  }

  /** The put's own part of the answer; undefined when it has to go alone: then nothing of it was changed. */
  commit(put: ReadyPut): Promise<Answer | undefined> {
    const answer = new Promise<Answer | undefined>((settle, fail) => {
      const copies = put.upload.named.reduce((least, { acks }) => Math.min(least, acks.length), Number.MAX_SAFE_INTEGER)
      this.#waiting.push({ put, copies, settle, fail })
    })
    if (this.#waiting.length === 1) this.#afterTurn(() => this.#send())
    return withSignal(answer, put.call.signal)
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
      if (outcome !== 'definite' || worthRetry(code)) throw error
      for (const { settle } of group) settle(undefined)
    } finally {
      close()
    }
  }

  async #commitAll(group: readonly Waiting[], signal: AbortSignal): Promise<void> {
    const shared: Shared = { commitId: toHex(this.#deps.env.entropy.bytes(16)), sent: [] }
    const send = async (): Promise<void> => {
      const release = await this.#places.acquire(1, signal)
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
      // When an earlier attempt may still be carried out, only the same commit can come after it.
      if (outcome === 'definite' || code !== 'FENCED') throw error
      const chunks = (shared.sent.at(-1) ?? []).flatMap(({ put }) => put.upload.named)
      await retryFenced(this.#deps, signal, storedBy(this.#deps, chunks), send)
    }
  }

  async #sendOnce(shared: Shared, group: readonly Waiting[], signal: AbortSignal): Promise<void> {
    const { commitId, sent } = shared
    let request: CommitRequest | undefined
    /** For each attempt: made again when more were given up. */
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
   * The last one was refused because its id is taken: one that went before it, with more puts, was carried out after all. To repeat that
   * one as it was gives its answer and changes nothing.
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

/** Puts that may share a commit: of one bucket and one lease, stored as often, each name once. */
function groupsOf(waiting: readonly Waiting[]): Waiting[][] {
  const groups: { readonly first: Waiting; readonly members: Waiting[]; readonly keys: Set<string> }[] = []
  for (const one of waiting) {
    const { bucket, key, upload } = one.put
    let group = groups.find(
      ({ first, members, keys }) =>
        first.put.bucket === bucket &&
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

/** A signal that aborts when all of `signals` have: as long as one caller waits, the work goes on. */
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

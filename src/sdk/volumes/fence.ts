/**
 * Commits changes as the only writer of a volume. Each commit replaces the fence record on condition of its version, and
 * counts up in it. Uploads run concurrently, but the final requests go one at a time.
 *
 * After a rejection the records tell the cases apart. Another token means a takeover. The expected count means a resize or a
 * hold. A lower count means that the metadata was restored to an earlier state.
 *
 * Invariant: when `commit` rejects, its changes never take effect, unless the fence has failed permanently.
 */

import { Coalescer } from '../../base/async/coalescer.ts'
import { Mutex } from '../../base/async/mutex.ts'
import { volumeKeys } from '../../core/volume/keys.ts'
import { activeHolds, type FenceRecord, type Head } from '../../core/volume/records.ts'
import { asStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { abortReason, type Scope, throwIfAborted } from '../call/scope.ts'
import { findRecords, hasCode, type VolumeRecords } from './heads.ts'
import type { DataObject, Guard, ObjectChange, Pieces, RecordChange, VolumeEnv } from './object-port.ts'
import { failureLastsMs, isFull, type Retry } from './outages.ts'

/** The changes of one commit, besides the fence record. */
export const changesMax: number = limits.commitObjectsMax - 1
/** A replaced writer serves reads for at most this long. */
const readLeaseMs = 5_000

export interface NewObject extends DataObject {
  readonly body: () => Pieces
}

export interface FencedCommit {
  readonly puts?: readonly NewObject[]
  readonly copies?: readonly (DataObject & { readonly from: string })[]
  readonly deletes?: readonly DataObject[]
  /** As in `CommitOptions`. */
  readonly freesSpace?: boolean
  /** Updates the state in memory. It runs once, before any later commit or confirmation. */
  readonly applied?: () => void
}

function changesOf({ puts = [], copies = [], deletes = [] }: FencedCommit): ObjectChange[] {
  return [
    ...puts.map(({ key, size, body }) => ({ kind: 'put', key, size, body }) as const),
    ...copies.map(({ key, from }) => ({ kind: 'copy', key, from }) as const),
    ...deletes.map(({ key }) => ({ kind: 'delete', key }) as const),
  ]
}

export function totalSize(objects: readonly DataObject[]): number {
  return objects.reduce((sum, { size }) => sum + size, 0)
}

function after(record: FenceRecord, { puts = [], copies = [], deletes = [] }: FencedCommit): FenceRecord {
  const added = [...puts, ...copies]
  return {
    commits: record.commits + 1,
    // A damaged volume may have more than was counted, and its deletion must still leave a valid record.
    objects: Math.max(0, record.objects + added.length - deletes.length),
    bytes: Math.max(0, record.bytes + totalSize(added) - totalSize(deletes)),
  }
}

export class Fence {
  readonly #env: VolumeEnv
  readonly #name: string
  readonly #token: string
  readonly #scope: Scope
  readonly #retry: Retry
  readonly #mutex = new Mutex()
  readonly #confirming = new Coalescer(() => this.#mutex.run(() => this.#reload(this.#record)))
  #head: Head
  #record: FenceRecord
  #version: number
  /** When the last request began that proved this client to be the writer. */
  #confirmedMs = Number.NEGATIVE_INFINITY
  /** When the last commit began that succeeded. */
  committedMs: number
  /** Set if commits may tell the cluster why requests fail or wait. It says whether any write is unflushed. */
  isDirty: (() => boolean) | undefined
  /** The last refusal for lack of space, unless data was stored since. */
  #refusal: { readonly code: string; readonly atMs: number } | undefined

  /** A failure aborts `scope` with its reason. */
  constructor(env: VolumeEnv, records: VolumeRecords, token: string, scope: Scope, retry: Retry) {
    this.#env = env
    this.#name = records.name
    this.#token = token
    this.#scope = scope
    this.#retry = retry
    this.#head = records.head
    this.#record = records.fence
    this.#version = records.fenceVersion
    this.committedMs = env.clock.monotonicMs()
    this.#checkWriter(records)
  }

  /** The size of the volume when the head was last read. */
  get size(): number {
    return this.#head.size
  }

  /** As it was when the head was last read. */
  get attachment(): Head['attachment'] {
    return this.#head.attachment
  }

  get commits(): number {
    return this.#record.commits
  }

  get isConfirmed(): boolean {
    return this.#env.clock.monotonicMs() - this.#confirmedMs < readLeaseMs
  }

  /** Throws CHANGED while a snapshot or clone asks that nothing is deleted. */
  checkNotHeld(): void {
    if (this.#head.state !== 'ready' || activeHolds(this.#head, this.#env.clock.wallMs()).length === 0) return
    throw new StoreError('CHANGED', `volume ${this.#name} is being copied: its objects are deleted later`)
  }

  /** Resolves once earlier commits are applied in memory and this client is still the writer. */
  async confirm(): Promise<void> {
    await this.#confirming.run()
  }

  async commit(commit: FencedCommit): Promise<void> {
    const { signal } = this.#scope
    const { replicas, write } = this.#head
    const guard: Guard = (send) => this.#mutex.run(() => this.#send(commit, send))
    const options = { signal, replicas, write, guard, freesSpace: commit.freesSpace }
    try {
      await this.#retry(() => this.#env.objects.commit(changesOf(commit), options), signal)
      if (commit.puts?.length) this.#refusal = undefined
    } catch (error) {
      if (isFull(error)) this.#refusal = { code: error.code, atMs: this.#env.clock.monotonicMs() }
      // A deleted volume fails the checks that come before the guard.
      if (hasCode(error, 'NOT_FOUND')) await this.confirm()
      throw signal.aborted ? abortReason(signal) : error
    }
  }

  async #send(commit: FencedCommit, send: (record: RecordChange) => Promise<number>): Promise<void> {
    const obstacle = this.#obstacle()
    const counted = after(this.#record, commit)
    const next = { ...counted, ...(obstacle && { obstacle }) }
    for (let isDone = false; !isDone;) {
      throwIfAborted(this.#scope.signal)
      if ((commit.deletes?.length ?? 0) > 0) this.checkNotHeld()
      const startMs = this.#env.clock.monotonicMs()
      try {
        this.#version = await send(this.#change(next))
        this.#record = next
        this.#confirmedMs = startMs
        this.committedMs = startMs
        isDone = true
      } catch (error) {
        const failure = asStoreError(error, `commit to volume ${this.#name}`)
        if (failure.outcome === 'definite' && failure.code !== 'CONDITION_FAILED') throw failure
        isDone = await this.#settle(next)
        if (!isDone && failure.code !== 'CONDITION_FAILED') throw withOutcome(failure, 'definite')
      }
    }
    commit.applied?.()
  }

  /** Heartbeats need no storage node, so they go on while the volume is unusable. A refused merge holds up no user. */
  #obstacle(): string | undefined {
    if (this.isDirty === undefined) return undefined
    const refusal = this.#refusal
    const isRecent = refusal !== undefined && this.#env.clock.monotonicMs() - refusal.atMs < failureLastsMs
    return isRecent && this.isDirty() ? refusal.code : this.#retry.waitsFor?.()
  }

  #change(record: FenceRecord): RecordChange {
    return { kind: 'record', key: volumeKeys.fence(this.#name), text: JSON.stringify(record), ifVersion: this.#version }
  }

  /** Finds out whether the commit of `next` took effect. If it did not, makes sure that it never will. */
  async #settle(next: FenceRecord): Promise<boolean> {
    const { signal } = this.#scope
    const sentVersion = this.#version
    const raiseVersion = (): Promise<void> =>
      this.#env.objects.commit([this.#change(this.#record)], { signal }).catch((error: unknown) => {
        if (!hasCode(error, 'CONDITION_FAILED')) throw error
      })
    try {
      for (;;) {
        await this.#reload(next)
        // The request may still be on its way for as long as its condition holds.
        if (this.#version !== sentVersion) return this.#record.commits === next.commits
        await this.#retry(raiseVersion, signal)
      }
    } catch (error) {
      this.#fail(withOutcome(asStoreError(error, `commit to volume ${this.#name}`), 'unknown'))
    }
  }

  /** Adopts the stored records. They must count this client's commits, with or without `pending`. */
  async #reload(pending: FenceRecord): Promise<void> {
    const { signal } = this.#scope
    const startMs = this.#env.clock.monotonicMs()
    const records = await this.#retry(() => findRecords(this.#env, this.#name, signal), signal)
    if (records === undefined) this.#fail(this.#stopped('was deleted'))
    this.#checkWriter(records)
    const { commits } = records.fence
    if (commits !== this.#record.commits && commits !== pending.commits) {
      this.#fail(this.#stopped('was restored to an earlier state'))
    }
    this.#head = records.head
    this.#record = records.fence
    this.#version = records.fenceVersion
    this.#confirmedMs = startMs
  }

  #checkWriter({ head }: VolumeRecords): void {
    if (head.writer === this.#token) return
    this.#fail(this.#stopped(head.state === 'deleting' ? 'was deleted' : 'was taken over by another client'))
  }

  #stopped(why: string): StoreError {
    return new StoreError('FENCED', `volume ${this.#name} ${why}: this client can no longer use it`)
  }

  #fail(error: StoreError): never {
    this.#scope.abort(error)
    throw abortReason(this.#scope.signal)
  }
}

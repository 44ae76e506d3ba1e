/**
 * Sends a chunk's bytes to one of its targets, and has the others pull it from a node that has acknowledged it. Each
 * target still acknowledges its own replica to the client, so the write concern is counted as for any put.
 *
 * A target gets the bytes from the client only if it can pull them from no node. That covers a first node that fails,
 * nodes that cannot reach each other, and nodes of release 0.3.
 *
 * Invariant: until `release`, a chunk's bytes are on their way to at most one relayed target at a time.
 */

import { emptyBytes } from '../../base/bytes.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { ChunkStreams, PutFields, PutReceiver, RunningPut } from '../transport/chunk-streams.ts'
import type { Target } from '../transport/target.ts'

export interface RelayDeps {
  readonly clock: Clock
  readonly uploads: ChunkStreams
  /** Separate connections, so that a pull does not queue behind the bytes of other chunks. */
  readonly pulls: ChunkStreams
  /** Disks that have not acknowledged their latest put. They get the bytes last, and a pull shows their recovery. */
  readonly suspects: Set<number>
  readonly onNotPulled?: () => void
  /** A target has stored the bytes that the client began to send then. */
  readonly onUploaded?: (beganMs: number) => void
}

interface RelayReceiver extends Required<Omit<PutReceiver, 'notPulled'>> {
  /** The request is sent now. It may have waited for another target. */
  started(): void
}

interface RelayedPut {
  readonly target: Target
  readonly fields: PutFields
  readonly bytes: Uint8Array
  readonly receiver: RelayReceiver
  /** Index of the next source to try. */
  source: number
  needsBytes: boolean
  running: RunningPut | undefined
}

const stallCheckMs = 100

export class ChunkRelay {
  readonly #deps: RelayDeps
  readonly #puts = new Set<RelayedPut>()
  readonly #sources: Target[] = []
  readonly #only: ReadonlySet<number> | undefined
  #start: Timer | undefined
  #isReleased = false

  /** `only`: the disks that are relayed, if not all. The others get the bytes at once. */
  constructor(deps: RelayDeps, only?: ReadonlySet<number>) {
    this.#deps = deps
    this.#only = only
  }

  /** Sends the bytes to the targets that wait for this one, because it is slow. */
  release({ disk }: Target): void {
    if (this.#only?.has(disk) !== true) return
    this.#isReleased = true
    this.#advance()
  }

  /** True while a healthy target receives the bytes, or soon may because a pull has failed. Abandoning it as a straggler would waste them. */
  get isUploading(): boolean {
    return [...this.#puts].some((put) => put.needsBytes && !this.#isSuspect(put))
  }

  /** Like `ChunkStreams.put`. All puts must be of one chunk. */
  put(target: Target, fields: PutFields, bytes: Uint8Array, receiver: RelayReceiver): RunningPut {
    if (this.#only?.has(target.disk) === false) return this.#deps.uploads.put(target, fields, bytes, receiver)
    const put: RelayedPut = { target, fields, bytes, receiver, source: 0, needsBytes: false, running: undefined }
    this.#puts.add(put)
    this.#advanceSoon()
    return {
      get isMoving() {
        return put.running?.isMoving ?? true
      },
      get isSending() {
        return put.running?.isSending === true
      },
      cancel: () => {
        put.running?.cancel()
        this.#remove(put)
        this.#advanceSoon()
      },
    }
  }

  /** The caller adds or cancels all targets together. */
  #advanceSoon(): void {
    this.#start?.cancel()
    if (this.#puts.size > 0) this.#start = this.#deps.clock.after(0, () => this.#advance())
  }

  #isSuspect({ target }: RelayedPut): boolean {
    return this.#deps.suspects.has(target.disk)
  }

  #advance(): void {
    const waiting: RelayedPut[] = []
    for (const put of this.#puts) {
      if (put.running !== undefined) continue
      if (put.source < this.#sources.length) this.#send(put, this.#sources[put.source++])
      else if (this.#isReleased) this.#send(put, undefined)
      else waiting.push(put)
    }
    // A running put or pull may yield a source.
    if (waiting.length < this.#puts.size) return
    const queuedBytes = ({ target }: RelayedPut): number => this.#deps.uploads.queuedBytes(target)
    if (this.#only !== undefined) waiting.sort((a, b) => queuedBytes(a) - queuedBytes(b))
    const next = waiting.find((put) => !this.#isSuspect(put)) ?? waiting[0]
    if (next === undefined) return
    next.needsBytes = true
    this.#send(next, undefined)
    if (this.#only !== undefined) this.#releaseIfStalled(next)
  }

  /** The write's own check for slow replicas may be a second away. */
  #releaseIfStalled(put: RelayedPut): void {
    if (!this.#puts.has(put) || this.#isReleased) return
    if (put.running?.isStalled === true) this.release(put.target)
    else this.#deps.clock.after(stallCheckMs, () => this.#releaseIfStalled(put))
  }

  #send(put: RelayedPut, source: Target | undefined): void {
    const { uploads, pulls, suspects } = this.#deps
    const { target, fields, bytes, receiver } = put
    const beganMs = this.#deps.clock.monotonicMs()
    const notPulled = (): void => {
      this.#deps.onNotPulled?.()
      put.running = undefined
      put.needsBytes = true
      this.#advance()
    }
    const events: PutReceiver = {
      stored: (done) => {
        this.#remove(put)
        suspects.delete(target.disk)
        if (source === undefined) this.#deps.onUploaded?.(beganMs)
        if (done.pulls) this.#sources.push(target)
        this.#advance()
        receiver.stored(done)
      },
      failed: (error) => {
        // A node of release 0.3 takes a pull for the put of an empty chunk.
        if (source !== undefined && error.code === 'INVALID_ARGUMENT') return notPulled()
        this.#remove(put)
        receiver.failed(error)
        this.#advance()
      },
      notRenewed: (error) => {
        this.#remove(put)
        receiver.notRenewed(error)
      },
      notPulled,
    }
    receiver.started()
    put.running =
      source === undefined
        ? uploads.put(target, this.#only ? { ...fields, isBulk: true } : fields, bytes, events)
        : pulls.put(
            target,
            { ...fields, blockSums: emptyBytes, pull: { source, length: bytes.length } },
            emptyBytes,
            events,
          )
  }

  #remove(put: RelayedPut): void {
    if (put.running !== undefined) this.#deps.suspects.add(put.target.disk)
    this.#puts.delete(put)
  }
}

/** Reads a range of a chunk from one replica and verifies it, and probes disks that were unavailable. */

import type { Release } from '../../base/async/semaphore.ts'
import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { noTrace, type Trace } from '../call/trace.ts'
import { BlockCheck } from '../transport/block-check.ts'
import type { ChunkStreams, GetReceiver } from '../transport/chunk-streams.ts'
import { allowsExactRead, type PageCheck, pagesMatch } from '../../core/volume/page-check.ts'
import { ExactCheck } from '../transport/exact-check.ts'
import { localBytesMin, localPieces } from '../transport/local-pieces.ts'
import type { ReadPolicy } from '../transport/read-policy.ts'
import { type Candidate, weightOf } from '../transport/replica-choice.ts'
import type { Target } from '../transport/target.ts'
import { isDiskFailure, type LocatedChunk, locationsOf } from './read-failures.ts'

/**
 * The timeout while the stream delivers at least `slowLineBytesPerMs`. The link is then the bottleneck, and failing
 * over would only fill it with unwanted bytes. If the stream has delivered `othersMax` times the awaited bytes to other
 * reads, the link is fast enough and the disk is slow.
 */
const slowLineMs = 32_000
const slowLineBytesPerMs = 16
const othersMax = 16
const linkCheckMs = 1_000
/** The unit of progress. Fewer bytes do not reset the timeout, unless they end the read. */
export const unitBytes = limits.frameBytes

export interface StreamDeps {
  readonly env: Env
  readonly streams: ChunkStreams
  readonly trace?: Trace
  /** No client waits for these reads. */
  readonly isBackground?: boolean
}

interface ReplicaRange {
  readonly chunk: LocatedChunk
  readonly from: number
  readonly to: number
  readonly pageCheck?: PageCheck | undefined
  /** `damaged`: ask for the intact blocks of a replica even if its node has quarantined it. */
  readonly member?: { readonly damaged: boolean }
}

/** The read of a chunk that a read from one replica belongs to. */
export interface ReplicaOwner {
  take(replica: ReplicaRead, bytes: Uint8Array): void
  done(): void
  failed(replica: ReplicaRead, error: StoreError): void
}

/**
 * - `blocks`: the node verifies and sends whole blocks.
 * - `exact`: the node sends only the wanted bytes, for which the caller has a checksum.
 * - `local`: the node names a place in its files, and the client reads whole blocks there.
 *
 * A node may answer any request as `blocks`. The other modes continue as `blocks` after any doubt.
 */
type Mode = 'blocks' | 'exact' | 'local'
type RunningGet = ReturnType<ChunkStreams['get']>

/** A read from one replica. */
export class ReplicaRead implements GetReceiver {
  readonly #read: ReplicaOwner
  readonly #deps: StreamDeps
  readonly #policy: ReadPolicy
  readonly #wanted: ReplicaRange
  readonly #damaged: boolean
  readonly #capability: Uint8Array | undefined
  #mode: Mode
  /** Undefined until the node has begun its answer. */
  #check: BlockCheck | ExactCheck | undefined
  #get: RunningGet
  readonly #weight: number
  /** Releases its read slot at the node. */
  readonly #releaseSlot: Release
  readonly target: Target
  readonly askedMs: number
  /** Of the capabilities that it was sent with. */
  readonly serial: number
  /** Offset in the chunk of its next byte. */
  at: number
  /** When the last complete unit arrived. */
  unitMs: number
  #over = false
  /** Bytes received on the stream at the last check and at the unit's first check, and whether the link was slow. */
  #line = { unitMs: -1, unitBytes: 0, atMs: 0, bytes: 0, isSlow: false }

  constructor(
    read: ReplicaOwner,
    deps: StreamDeps,
    { target, state }: Candidate,
    wanted: ReplicaRange,
    at: number,
    releaseSlot: Release,
  ) {
    this.#read = read
    this.#deps = deps
    this.#policy = deps.streams.readPolicy
    this.#wanted = wanted
    this.target = target
    this.#weight = weightOf(wanted.to - at)
    this.#releaseSlot = releaseSlot
    this.at = at
    this.askedMs = deps.env.clock.monotonicMs()
    this.unitMs = this.askedMs
    this.#policy.choice.asked(target, this.#weight)
    this.#damaged = state === 'corrupt' || wanted.member?.damaged === true
    this.#capability = wanted.chunk.capabilities?.of(target.node)
    this.serial = wanted.chunk.capabilities?.serial ?? 0
    this.#mode = this.#firstMode()
    this.#get = this.#ask()
  }

  #firstMode(): Mode {
    const { to, pageCheck } = this.#wanted
    if (this.#damaged || this.#deps.streams.pacedReads !== undefined) return 'blocks'
    const isUnread = this.at === this.#wanted.from
    if (pageCheck !== undefined && isUnread && allowsExactRead(this.at, to - this.at, pageCheck)) return 'exact'
    return to - this.at >= localBytesMin && this.#deps.env.localDisks?.has(this.target.node) === true
      ? 'local'
      : 'blocks'
  }

  #ask(): RunningGet {
    const { chunk, to } = this.#wanted
    const fields = {
      id: chunk.id,
      offset: this.at,
      length: to - this.at,
      trace: this.#deps.trace ?? noTrace,
      damaged: this.#damaged,
      capability: this.#capability,
      pageSums: this.#mode === 'exact' ? this.#wanted.pageCheck?.sums : undefined,
      local: this.#mode === 'local',
      background: this.#deps.isBackground,
    }
    return this.#deps.streams.get(this.target, fields, this)
  }

  /** Only the node can tell a corrupt replica from a moved one, and quarantine it. */
  #fallBack(): void {
    this.#get.cancel()
    this.#mode = 'blocks'
    this.#check = undefined
    this.#get = this.#ask()
  }

  begin(begin: holdfast.v1.GetBegin): void {
    const { chunk, to, pageCheck } = this.#wanted
    const { hasher, localDisks } = this.#deps.env
    const give = (bytes: Uint8Array): void => this.#read.take(this, bytes)
    this.#policy.choice.heard(this.target, this.#policy.nowMs())
    if (this.#check !== undefined) throw this.#refuse('the node began its answer twice')
    if (begin.exact && !begin.location && this.#mode === 'exact' && pageCheck !== undefined) {
      const isIntact = (bytes: Uint8Array): boolean => pagesMatch(hasher.sumInto.bind(hasher), bytes, pageCheck)
      this.#check = new ExactCheck(to - this.at, isIntact, give, () => this.#fallBack())
      return
    }
    const check = new BlockCheck(chunk, this.at, to, hasher.sumInto.bind(hasher), give)
    check.begin(begin)
    this.#check = check
    if (!begin.location) return
    if (this.#mode !== 'local' || localDisks === undefined)
      throw this.#refuse('the node sent a location, not the bytes')
    this.#readLocally(localPieces(localDisks, begin.location, begin.bytes)).catch((error: unknown) =>
      this.#localReadFailed(error),
    )
  }

  async #readLocally(pieces: readonly Promise<Uint8Array>[]): Promise<void> {
    for (const reading of pieces) {
      const piece = await reading
      if (this.#over) return
      this.piece(piece)
      this.#deps.env.metrics.count('holdfast_local_read_bytes_total', piece.length)
    }
  }

  #localReadFailed(error: unknown): void {
    if (this.#over) return
    const { log, metrics } = this.#deps.env
    log.debug('local read failed', { node: this.target.node, reason: String(error) })
    metrics.count('holdfast_local_read_fallbacks_total')
    this.#fallBack()
  }

  #refuse(why: string): StoreError {
    return new StoreError('CORRUPT', `chunk ${this.#wanted.chunk.id}: ${why}`)
  }

  piece(bytes: Uint8Array): boolean {
    const nowMs = this.#policy.nowMs()
    this.#policy.choice.heard(this.target, nowMs)
    if (this.#check === undefined) throw this.#refuse('data arrived before the reply header')
    if (!this.#check.frame(bytes)) return false
    this.#over = true
    this.#releaseSlot()
    this.#policy.choice.over(this.target, this.#weight, nowMs - this.askedMs)
    this.#read.done()
    return true
  }

  failed(error: StoreError): void {
    if (this.#over) return
    this.#over = true
    this.#releaseSlot()
    this.#policy.choice.over(this.target, this.#weight, undefined)
    if (isDiskFailure(error)) this.#policy.choice.failed(this.target)
    this.#read.failed(this, error)
  }

  /** The current timeout for a unit. Call it repeatedly while the read is slow, because it samples the link. */
  timeoutMs(nowMs: number, silentMs: number): number {
    const before = this.#line
    const passedMs = nowMs - before.atMs
    if (before.unitMs !== this.unitMs) {
      const { streamBytes: bytes } = this.#get
      this.#line = { unitMs: this.unitMs, unitBytes: bytes, atMs: nowMs, bytes, isSlow: false }
    } else if (passedMs >= linkCheckMs) {
      const { streamBytes: bytes } = this.#get
      const waitsFor = Math.min(unitBytes, this.#wanted.to - this.at)
      const isSlow =
        bytes - before.bytes >= slowLineBytesPerMs * passedMs && bytes - before.unitBytes < othersMax * waitsFor
      this.#line = { ...before, atMs: nowMs, bytes, isSlow }
    }
    return this.#line.isSlow ? slowLineMs : silentMs
  }

  /** Cancels the read. */
  leave(): void {
    if (this.#over) return
    this.#over = true
    this.#releaseSlot()
    this.#policy.choice.over(this.target, this.#weight, this.#policy.nowMs() - this.askedMs, true)
    this.#get.cancel()
    if (this.#policy.choice.mayProbe(this.target)) probe(this.#deps, this.target, this.#wanted.chunk)
  }
}

/** Reads one byte from an unavailable disk to detect its return. Call only after `mayProbe` returned true. */
function probe(deps: StreamDeps, target: Target, { id, capabilities }: LocatedChunk): void {
  const { choice } = deps.streams.readPolicy
  const heard = (): void => {
    choice.probed(target)
    choice.heard(target, deps.env.clock.monotonicMs())
  }
  const get = deps.streams.get(
    target,
    { id, offset: 0, length: 1, trace: deps.trace ?? noTrace, capability: capabilities?.of(target.node) },
    {
      begin: () => {
        heard()
        get.cancel()
      },
      piece: () => true,
      failed: (error) => {
        if (!isDiskFailure(error)) return heard()
        choice.probed(target)
        choice.failed(target)
      },
    },
  )
}

/** Probes one of the chunk's unavailable disks, if that is due. */
export function probeAway(deps: StreamDeps, chunk: LocatedChunk): void {
  const away = deps.streams.readPolicy.choice.toProbe(locationsOf(chunk).candidates)
  if (away !== undefined) probe(deps, away, chunk)
}

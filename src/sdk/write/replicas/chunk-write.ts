/**
 * Writes one chunk to all its target disks in parallel.
 *
 * A failed or slow target is replaced by another disk, and the first replicas to finish count. Once the write concern
 * is met, the remaining writes (stragglers) get two more seconds. They are then abandoned and listed as `copying` in
 * the commit, for meta to finish (docs/RULES.md, rule 10). A replica whose bytes are still moving is neither replaced nor
 * abandoned, because that would send them again over a link that is full.
 *
 * Replicas on one machine or node count as one while another has none (core/placement/write-concern.ts).
 *
 * The fastest replicas are often in one zone, so the write also waits for `--min-zones` zones and fails without them.
 * While two zones are up it always waits for a second zone, but continues if that zone fails.
 *
 * Invariants: a disk is counted once. An acknowledgement counts only for the requested disk and root. After `settled`
 * nothing references the chunk's bytes, except a stream that may still be reading them (`tainted`).
 */

import { shortLived } from '../../../base/async/short-lived.ts'
import { onAbort } from '../../../base/async/on-abort.ts'
import { emptyBytes, equalBytes } from '../../../base/bytes.ts'
import type { CountedReplicas } from '../../../model/disks/counted-replicas.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import type { WriteConcern } from '../../../model/states.ts'
import type { Env } from '../../../ports/env.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { type Capabilities, isUntrusted } from '../../transport/capabilities.ts'
import { type BusyLink, relayOver } from './busy-link.ts'
import type { ChunkStreams, PutFields, RunningPut } from '../../transport/chunk-streams.ts'
import { fewZones, isMisaddressed, noPlacement } from './no-placement.ts'
import { countZones, type Placements, shortageWaitMs } from '../placements.ts'
import { abortReason, sleep } from '../../call/scope.ts'
import type { Target } from '../../transport/target.ts'
import type { Trace } from '../../call/trace.ts'
import { ChunkRelay, type RelayDeps } from '../../wan/relay.ts'
import type { WatchedWrite, WritePolicy } from './write-policy.ts'

/** How long a write with concern `all` searches for a replacement disk when no node is expected back. */
const writeAllTimeoutMs = 5_000
/** Attempts on an overloaded target before it is replaced. */
export const overloadTries = 6
/** On a shared link, a straggler needs about as long as the quorum did. A much slower one must not hold up all uploads. */
export const movingMinMs = 1_500
export const movingFactor = 8

export interface WriteDeps {
  readonly env: Env
  readonly streams: ChunkStreams
  readonly placements: Placements
  readonly writes: WritePolicy
  /** Set if the cluster may be at another site. One target then gets the bytes, and the others pull them. */
  readonly relay?: RelayDeps | undefined
  readonly busyLink?: BusyLink | undefined
  /** The chunks may use the headroom of full disks. */
  readonly freesSpace?: boolean
  /** How long a write looks for targets before it fails. */
  readonly retryMs: number
}

export interface ChunkToWrite {
  readonly id: number
  readonly lease: number
  readonly bytes: Uint8Array
  readonly root: Uint8Array
  readonly blockSums: Uint8Array
  readonly trace: Trace
  /** Those of the lease. */
  readonly capabilities?: Capabilities
}

export interface ChunkWriteOptions {
  readonly targets: readonly Target[]
  readonly copies: number
  readonly concern: WriteConcern
  readonly signal: AbortSignal
  /** Called when the concern is met and replicas are slow. False abandons them: the straggler budget is exhausted. */
  readonly keepStragglers?: () => boolean
}

/** A disk's acknowledgement that the chunk is durable. */
export interface Ack {
  readonly target: Target
  readonly generation: number
}

/** An unacknowledged write to one target. */
interface PendingReplica {
  readonly target: Target
  askedMs: number
  tries: number
  /** A replacement was requested. This replica still counts if it finishes first. */
  isSlow: boolean
  put?: RunningPut
  cancel: () => void
}

const isMoving = ({ put }: PendingReplica): boolean => put?.isMoving === true

/** Only then may another disk of the same machine take its place. That is no remedy for bytes that have not arrived. */
const hasSlowDisk = (copy: PendingReplica | undefined): boolean => copy?.isSlow === true && copy.put?.isSending !== true

export class ChunkWrite implements WatchedWrite {
  readonly length: number
  readonly #deps: WriteDeps
  readonly #relay: ChunkRelay | undefined
  readonly fields: PutFields
  /** Dropped once settled, because the write itself is kept for the manifest page. */
  #bytes: Uint8Array
  readonly #options: ChunkWriteOptions
  readonly #startMs: number
  readonly #firstTargets: number
  readonly #acks: Ack[] = []
  /** By disk. Abandoned stragglers remain listed. */
  readonly #open = new Map<number, PendingReplica>()
  readonly #failed = new Set<number>()
  /** Disks whose failure may be transient. A wrong address is not, so the write does not wait for it. */
  readonly #mayRecover = new Set<number>()
  readonly #misaddressed = new Set<number>()
  /** Disks whose node has a bad certificate or refuses new capabilities. The write does not wait for them either. */
  readonly #untrusted = new Set<number>()
  /** Number of nodes that did not know the writer lease. */
  #unleased = 0
  #firstFailureMs: number | undefined
  /** When a full disk first refused the chunk. A slow attempt before that must not use up the wait for room. */
  #refusedMs: number | undefined
  /** When the write last waited for space. Its timeouts run from then. */
  #waitedMs: number | undefined
  /** Searches for replacement disks in progress. */
  #searches = 0
  /** Searches that began although no target had failed. */
  #extensions = 0
  #isMet = false
  /** Until then, a straggler whose bytes move is kept. */
  #keepsUntilMs = Number.POSITIVE_INFINITY
  #isNamed = false
  #over = false
  readonly #stopListening: () => void
  #resolveMet: () => void = () => undefined
  #rejectMet: (error: StoreError) => void = () => undefined
  #resolveSettled: () => void = () => undefined
  /** The concern is met; rejects when it cannot be. */
  readonly met: Promise<void>
  /** Every target answered or was abandoned. Never rejects. */
  readonly settled: Promise<void>
  /** True when a target ended without an answer: its stream may still read the bytes. */
  tainted = false

  constructor(deps: WriteDeps, chunk: ChunkToWrite, options: ChunkWriteOptions) {
    const { targets, signal } = options
    this.#deps = deps
    // A pull cannot use the headroom of a full disk.
    const busyLink = deps.freesSpace ? undefined : deps.busyLink
    this.#relay = deps.relay ? new ChunkRelay(deps.relay) : relayOver(busyLink, targets, chunk.bytes.length)
    const { id, lease, bytes, root, blockSums, trace, capabilities } = chunk
    this.fields = { id, lease, blockSums, root, trace, capabilities, freesSpace: deps.freesSpace }
    this.#bytes = bytes
    this.length = bytes.length
    this.#options = options
    this.#firstTargets = targets.length
    this.#startMs = deps.env.clock.monotonicMs()
    this.met = new Promise((resolve, reject) => {
      this.#resolveMet = resolve
      this.#rejectMet = reject
    })
    this.met.catch(() => undefined) // may reject before anyone awaits it
    this.settled = new Promise((resolve) => {
      this.#resolveSettled = resolve
    })
    this.#stopListening = onAbort(signal, () => this.#fail(abortReason(signal)))
    deps.writes.began(this)
    if (signal.aborted) this.#fail(abortReason(signal))
    else for (const target of targets) this.#ask(target)
    this.#checkDone()
  }

  /** The replica limit may rise between the first acknowledgement and the commit. */
  get #copies(): number {
    return this.#deps.placements.domains.limited(this.#options.copies)
  }

  /** Acknowledgements that the write concern requires. */
  get needed(): number {
    return this.#deps.placements.domains.needed(this.#options.concern, this.#options.copies)
  }

  /**
   * The chunk reference for a commit, with the acknowledgements so far. After this call, meta replaces slow replicas.
   */
  ref(): holdfast.v1.ChunkRef.$Properties {
    this.#isNamed = true
    const missing = Math.max(0, this.#copies - this.#acks.length)
    // The latest targets are the replacements for earlier ones.
    const copying = missing === 0 ? [] : [...this.#open.keys()].slice(-missing)
    return {
      id: this.fields.id,
      length: this.length,
      root: this.fields.root,
      replicas: this.#acks.map(({ target, generation }) => ({ disk: target.disk, generation })),
      copying: copying.sort((a, b) => a - b),
    }
  }

  /** True when these replicas meet the write concern. */
  suffices(copies: readonly { readonly target: Target }[]): boolean {
    return (
      copies.length >= this.needed && this.#counted(copies).count >= this.needed && this.#zonesLacking(copies) === 0
    )
  }

  #counted(copies: readonly { readonly target: Target }[]): CountedReplicas {
    return this.#deps.placements.domains.counted(copies.map(({ target }) => target))
  }

  #zonesLacking(copies: readonly { readonly target: Target }[]): number {
    const least = Math.min(this.#deps.placements.minZones, this.needed)
    return least <= 1 ? 0 : Math.max(0, least - countZones(copies.map(({ target }) => target)))
  }

  /** True while all acknowledgements are from one zone, and one from a second zone can still be expected. */
  #awaitsSecondZone(): boolean {
    const { placements, writes } = this.#deps
    if (Math.min(placements.zonesWanted, this.needed) < 2) return false
    const zone = this.#acks[0]?.target.zone
    if (this.#acks.some(({ target }) => target.zone !== zone)) return false
    if (this.#searches > 0) return true
    return [...this.#open.values()].some(
      (copy) => copy.target.zone !== zone && (isMoving(copy) || !writes.isUnresponsive(copy.target.disk, copy.askedMs)),
    )
  }

  #checkMet(): void {
    if (this.#isMet || !this.suffices(this.#acks) || this.#awaitsSecondZone()) return
    if (this.#deps.relay && this.#relay?.isUploading === true) return
    const { space } = this.#deps.placements
    // Writers that outran the slowest disk's reclamation would leave ever more chunks to repair.
    const awaitsSpace = this.#waitedMs !== undefined && this.#open.size + this.#searches > 0
    if (awaitsSpace && this.#acks.length < this.#copies && space.mayWait(this.#startMs, false)) return
    space.stored()
    this.#isMet = true
    const nowMs = this.#deps.env.clock.monotonicMs()
    this.#keepsUntilMs = nowMs + movingMinMs + movingFactor * (nowMs - this.#startMs)
    this.#resolveMet()
    if (this.#open.size + this.#searches > 0) this.#deps.writes.straggles(this)
  }

  /** True if an outstanding replica is on a disk that still answers. */
  get expectsAcks(): boolean {
    return [...this.#open.values()].some(
      (copy) => isMoving(copy) || !this.#deps.writes.isSilent(copy.target.disk, copy.askedMs),
    )
  }

  get acks(): readonly Ack[] {
    return this.#acks
  }

  /**
   * Adds a replica created after the write settled. It replaces an earlier acknowledgement of the same disk, or else a
   * `lost` one, because a commit lists at most `limits.replicasMax` disks.
   */
  addCopy(target: Target, done: holdfast.v1.PutDone, lost: readonly Ack[]): void {
    const wrong = this.#mismatch(target, done)
    if (wrong !== undefined) throw wrong
    const before =
      this.#acks.find((ack) => ack.target.disk === target.disk) ?? this.#acks.find((ack) => lost.includes(ack))
    if (before !== undefined) this.#acks.splice(this.#acks.indexOf(before), 1)
    this.#acknowledge(target, done)
  }

  #acknowledge(target: Target, { generation }: holdfast.v1.PutDone): void {
    const acks = this.#acks
    this.#open.delete(target.disk)
    if (acks.push({ target, generation }) <= limits.replicasMax) return
    // A commit cannot list them all. The one that adds least becomes a stray.
    const without = acks.map((_, at) => this.#counted(acks.toSpliced(at, 1)).count)
    acks.splice(without.indexOf(Math.max(...without)), 1)
  }

  #ask(target: Target): void {
    const copy: PendingReplica = {
      target,
      askedMs: this.#deps.env.clock.monotonicMs(),
      tries: 0,
      isSlow: false,
      cancel: () => undefined,
    }
    this.#open.set(target.disk, copy)
    this.#send(copy)
  }

  #send(copy: PendingReplica): void {
    copy.tries++
    const put = (this.#relay ?? this.#deps.streams).put(copy.target, this.fields, this.#bytes, {
      started: () => {
        copy.askedMs = this.#deps.env.clock.monotonicMs()
      },
      stored: (done) => this.#onStored(copy, done),
      failed: (error) => this.#onFailed(copy, error),
      notRenewed: (error) => this.#onNotRenewed(copy, error),
    })
    // Between sites, `ChunkRelay.isUploading` decides which stragglers are kept.
    if (this.#deps.relay === undefined) copy.put = put
    copy.cancel = shortLived(() => put.cancel())
  }

  #mismatch(target: Target, done: holdfast.v1.PutDone): StoreError | undefined {
    const { id, root } = this.fields
    if (done.id === id && done.disk === target.disk && equalBytes(done.root, root)) return undefined
    return new StoreError('INTERNAL', `storage node ${target.node} acknowledged a different chunk from the one sent`)
  }

  #onStored(copy: PendingReplica, done: holdfast.v1.PutDone): void {
    const { target, askedMs } = copy
    const wrong = this.#mismatch(target, done)
    if (wrong !== undefined) {
      this.#onFailed(copy, wrong)
      return
    }
    const { env, writes } = this.#deps
    writes.stored(this, target.disk, env.clock.monotonicMs() - askedMs, isMoving(copy))
    this.#acknowledge(target, done)
    this.#checkDone()
  }

  #onFailed(copy: PendingReplica, error: StoreError): void {
    const { target, tries } = copy
    const { env, writes } = this.#deps
    this.tainted = true
    if (error.code === 'OVERLOADED' && tries < overloadTries) {
      // Retry the same node, because the others are probably just as busy.
      const delayMs = writes.againMs(tries, error.details.retryAfterMs ?? 50)
      const timer = env.clock.after(delayMs, () => this.#send(copy))
      copy.cancel = () => timer.cancel()
      return
    }
    this.#open.delete(target.disk)
    // After a metadata recovery the lease may be unknown everywhere. A new lease fixes that; another node does not.
    const isUnleased = error.code === 'FENCED' && ++this.#unleased >= this.needed
    if (error.code === 'CONFLICT' || error.code === 'INVALID_ARGUMENT' || isUnleased) {
      this.#fail(error)
      this.#checkDone()
      return
    }
    this.#failed.add(target.disk)
    if (isMisaddressed(target, error)) {
      this.#misaddressed.add(target.disk)
      this.#mayRecover.delete(target.disk)
    } else if (isUntrusted(error)) {
      this.#untrusted.add(target.disk)
      this.#mayRecover.delete(target.disk)
    } else this.#mayRecover.add(target.disk)
    const { code, message } = error
    // After the put returns, the caller may reuse its buffer. CORRUPT is then not the disk's fault.
    if (code !== 'CORRUPT' || !this.#isNamed) writes.avoid(target.disk)
    this.fields.trace.noteFailure?.(`${target.node} at ${this.#deps.streams.addressOf(target)}: ${message}`)
    env.log.debug('chunk target failed', { node: target.node, disk: target.disk, code, reason: message })
    if (!this.#isNamed) this.#replace(target, error)
    this.#checkDone()
  }

  #onNotRenewed({ target }: PendingReplica, error: StoreError): void {
    this.tainted = true
    this.#open.delete(target.disk)
    this.#fail(error)
    this.#checkDone()
  }

  /** Settles when nothing is pending. */
  #checkDone(): void {
    if (this.#over) return
    this.#checkMet()
    const counted = (): number => this.#counted(this.#acks).count
    const isPending = this.#open.size + this.#searches > 0
    if (isPending && !(this.#isMet && counted() >= this.#copies)) return
    if (!this.#isMet) {
      const isFew = counted() < this.needed
      const last = this.#acks.at(-1)
      // Enough disks answered, but a machine has joined or the replica limit has risen since they were chosen.
      const haveAnswered = this.#acks.length >= Math.min(this.needed, this.#firstTargets)
      if (isFew && last !== undefined && haveAnswered && this.#extensions++ < this.needed) {
        this.#replace(last.target, new StoreError('NO_PLACEMENT', 'it shares a machine with another replica'))
        return
      }
      const found = isFew ? `only ${counted()} of ${this.needed} needed copies could be stored` : fewZones
      this.#rejectMet(new StoreError('NO_PLACEMENT', found))
    }
    this.#settle()
  }

  #settle(): void {
    if (this.#over) return
    this.#over = true
    this.#stopListening()
    this.#deps.writes.ended(this)
    for (const copy of this.#open.values()) {
      this.tainted = true
      copy.cancel()
    }
    this.#bytes = emptyBytes
    this.#resolveSettled()
  }

  /** Fails the write. Once the concern is met, only an abort has any effect. */
  #fail(error: StoreError): void {
    if (!this.#isMet) this.#rejectMet(error)
    else if (!this.#options.signal.aborted) return
    this.#settle()
  }

  /** Called by the write policy when replicas take longer than usual. */
  late(): void {
    const { copies, keepStragglers } = this.#options
    this.#checkDone()
    if (this.#over) return
    // The write may lack only a second zone or server. The leader may know by now that it is down.
    const { placements } = this.#deps
    if (!this.#isMet && (placements.domains.hasWitness || this.suffices(this.#acks)))
      placements.refreshDomains(copies, () => this.#followDomains())
    // Without room among the stragglers, a moving one keeps its share of the budget, which slows the writer.
    const moves = this.#moves
    if (this.#isMet && keepStragglers?.() === false && !moves) return this.abandonStragglers()
    const mayReplace = this.#deps.relay === undefined && !this.#isNamed && (this.#acks.length > 0 || this.#copies === 1)
    for (const copy of this.#open.values()) {
      if (copy.isSlow || isMoving(copy)) continue
      this.#relay?.release(copy.target)
      if (!mayReplace || !this.#deps.writes.mayReplace(this, copy.target.disk, copy.askedMs)) continue
      copy.isSlow = true
      this.#replace(copy.target, undefined)
    }
    if (!this.#isMet || moves) this.#deps.writes.watchOn(this)
  }

  /** While a server writes alone, the replicas on the other one no longer count, so the write may need further disks. */
  #followDomains(): void {
    this.#checkDone()
    const [open] = this.#open.values()
    if (this.#over || this.#isMet || this.#searches > 0 || !this.#deps.placements.domains.isAlone) return
    if (open !== undefined && !this.suffices([...this.#acks, ...this.#open.values()]))
      this.#replace(open.target, undefined)
  }

  get #moves(): boolean {
    return this.#deps.env.clock.monotonicMs() < this.#keepsUntilMs && [...this.#open.values()].some(isMoving)
  }

  /** Once the concern is met, cancels the unacknowledged writes and avoids their disks for a while. */
  abandonStragglers(): void {
    if (!this.#isMet) return
    if (this.#moves) return this.#deps.writes.straggles(this)
    for (const disk of this.#open.keys()) this.#deps.writes.avoid(disk)
    this.#settle()
  }

  /** Writes to another disk instead of `target`, which failed with `reason` or is merely slow. */
  #replace(target: Target, reason: StoreError | undefined): void {
    this.#searches++
    this.#find(target, reason)
      .catch((error: unknown) => this.#fail(asStoreError(error, 'store a chunk')))
      .finally(() => {
        this.#searches--
        this.#checkDone()
      })
      .catch((error: unknown) => this.#deps.env.log.error('chunk write bookkeeping failed', { reason: String(error) }))
  }

  /** The replicas that are acknowledged or on schedule. */
  get #expected(): { readonly target: Target }[] {
    return [...this.#acks, ...[...this.#open.values()].filter(({ isSlow }) => !isSlow)]
  }

  /** Replicas still needed beyond the expected ones. */
  get #lacking(): number {
    const expected = this.#expected
    const hasRoom = this.#acks.length + this.#open.size < limits.replicasMax
    return Math.max(this.#copies - this.#counted(expected).count, hasRoom ? this.#zonesLacking(expected) : 0)
  }

  async #find(target: Target, reason: StoreError | undefined): Promise<void> {
    const { env, placements, retryMs } = this.#deps
    const { concern, signal } = this.#options
    this.#firstFailureMs ??= env.clock.monotonicMs()
    if (reason?.code === 'NO_SPACE') this.#refusedMs ??= env.clock.monotonicMs()
    // A rate-limited write may have run for minutes before its first failure.
    const sinceMs = concern === 'all' || this.#deps.relay !== undefined ? this.#firstFailureMs : this.#startMs
    for (let round = 1; !this.#over && this.#lacking > 0; round++) {
      const have = [...this.#acks.map((ack) => ack.target.disk), ...this.#open.keys()].sort((a, b) => a - b)
      // Round 2 allows disks that failed earlier. Later rounds also allow this one, whose node may have restarted.
      const exclude = round === 1 ? [...this.#failed] : round === 2 ? [target.disk] : []
      const unusable = [...exclude, ...this.#misaddressed, ...this.#untrusted]
      const slow = have.filter((disk) => hasSlowDisk(this.#open.get(disk)))
      const { target: other, away, reclaiming } = await placements.replacement(have, unusable, signal, slow)
      if (this.#over) return
      if (other !== undefined) {
        if (this.#isTaken(other, have)) continue
        this.#ask(other)
        return
      }
      if (reason !== undefined && this.#waitsForSpace(reason, reclaiming, round)) {
        await sleep(env.clock, 50 + env.entropy.unit() * 100 * Math.min(round, 4), signal)
        continue
      }
      // Keep waiting if the target is only slow, or if the remaining targets can meet the concern.
      if (reason === undefined || this.#isMet || this.suffices([...this.#acks, ...this.#open.values()])) return
      const isFull = reason.code === 'NO_SPACE' && away === 0 && this.#open.size === 0
      const searchMs = concern === 'all' && away < this.#lacking ? writeAllTimeoutMs : retryMs
      const timeoutMs = Math.min(isFull ? shortageWaitMs : searchMs, retryMs)
      const isHopeless = away === 0 && this.#mayRecover.size === 0 && this.#open.size === 0
      if (isHopeless || env.clock.monotonicMs() - (this.#waitedMs ?? this.#refusedMs ?? sinceMs) >= timeoutMs)
        throw noPlacement(this.#deps, target, reason, {
          concern,
          copies: this.#copies,
          needed: this.needed,
          counted: this.#counted(this.#acks),
        })
      await sleep(env.clock, 100 + env.entropy.unit() * 200 * (isFull ? 1 : Math.min(round, 20)), signal)
      if (round >= 2) this.#failed.clear()
    }
  }

  /** True if the leader, or the node that has just refused, is reclaiming space for a replica that is worth the wait. */
  #waitsForSpace({ code, details }: StoreError, reclaiming: number, round: number): boolean {
    const { env, placements } = this.#deps
    if (code !== 'NO_SPACE' && (round <= 2 || reclaiming === 0)) return false
    const isNeeded = !this.suffices([...this.#acks, ...this.#open.values()])
    const isComing = reclaiming > 0 || (round <= 2 && details.retryAfterMs !== undefined)
    if (isNeeded && !isComing) placements.space.blocked()
    if (this.#isNamed || !isComing || !placements.space.mayWait(this.#startMs, isNeeded)) return false
    this.#waitedMs = env.clock.monotonicMs()
    return true
  }

  /** True if a concurrent search has taken this disk, its node or its machine since the chunk had only `had`. */
  #isTaken(other: Target, had: readonly number[]): boolean {
    const added = [...this.#acks, ...this.#open.values()].filter(({ target }) => !had.includes(target.disk))
    if (added.length === 0) return false
    if (added.some(({ target }) => target.node === other.node)) return true
    const expected = this.#expected
    return this.#counted([...expected, { target: other }]).count === this.#counted(expected).count
  }
}

/**
 * One stream to a meta node: registers, sends heartbeats and receives commands until it breaks or is replaced.
 *
 * Contact with meta counts from when a heartbeat was sent, because a delayed Beat proves nothing about the present. A
 * stream without a Beat for `metaSilenceMs` is dropped, because a paused leader keeps its connections open.
 * The owner learns of a late answer much sooner, and looks for a newer leader meanwhile.
 */

import { afterAllowingDelay } from '../../base/async/peer-timeout.ts'
import { allowanceMs, observedDelayMs } from '../../base/delay/observed-delay.ts'
import { untilNextPeriod } from '../../base/delay/period.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { incarnationOf } from '../../model/fence.ts'
import { isHexId } from '../../model/ids.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import { taskOf } from '../../ports/tasks.ts'
import { safeCounter } from '../../wire/checks.ts'
import { markOf } from '../../wire/marks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { nodeMethods } from '../../wire/methods.ts'
import { TaskReportPace } from '../../wire/task-reports.ts'
import type { Disks } from '../disks.ts'
import { HeartbeatPace } from './heartbeat-pace.ts'
import { Orders } from './orders.ts'

type NodeMessageOut = holdfast.v1.NodeMessage.$Properties
type MetaOrder = holdfast.v1.MetaOrder

/** Timeout for Register, which is one Raft entry. */
const registerMs = 10_000
/** An answer is late after this time, which is below the shortest election. */
const lateMs = 200
/** Heartbeats whose sending time is kept. */
const beatsKept = 64

export interface SessionTimes {
  readonly heartbeatMs: number
  readonly metaSilenceMs: number
}

/** State that outlives a stream: the node's reports and the highest fence seen. */
export interface SessionOwner {
  registration(): holdfast.v1.Register.$Properties
  nextHeartbeat(): { sequence: number; message: holdfast.v1.Heartbeat.$Properties }
  readonly nextSequence: number
  /** True while some findings have not been sent on this stream. */
  readonly unsent: boolean
  /** A copy of the chunk was made on the disk. */
  copied(disk: string, chunk: number, isLate: boolean): void
  /** A heartbeat was answered. `meta` lists the meta nodes' addresses. */
  acknowledged(sequence: number, meta: readonly string[]): void
  /** True for a fence below the highest seen. */
  isOld(term: number): boolean
  /** The error for a stale leader. One from before a recovery or restore can never lead again. */
  refusalOf(term: number): StoreError
  /** Records a current fence of this node's cluster. */
  seen(term: number): void
  /** Writes cluster id, node id and incarnation to the disks that meta has `named`. */
  adopt(clusterId: string, incarnation: number, named: ReadonlySet<string>, version: number): Promise<void>
  /** Applies the security settings of Registered or Beat. A leader in mode `off` sends none. */
  secure(settings: holdfast.v1.StorageSecurity): void
  configureDisks(beat: holdfast.v1.Beat): void
  registeredBy(session: Session, term: number): void
  /** The answer to Register or to a heartbeat is late. */
  late(session: Session): void
  answered(session: Session): void
  /** The leader wants to know which meta nodes this node can reach. */
  surveyed(): void
  sessionEnded(session: Session, error: StoreError | undefined): void
}

function replaced(): StoreError {
  return new StoreError('FENCED', 'replaced by a newer stream from this node')
}

export class Session {
  readonly address: string
  readonly #env: Env
  readonly #disks: Disks
  readonly #options: SessionTimes
  readonly #owner: SessionOwner
  readonly #stream: Duplex<NodeMessageOut, MetaOrder>
  readonly #orders: Orders
  readonly #sent = new Map<number, number>()
  readonly #openedMs: number
  readonly #taskReports: TaskReportPace
  readonly #pace: HeartbeatPace
  #lastBeatMs: number
  #timer: Timer
  /** Set while an answer is awaited. */
  #late: Timer | undefined
  #drained: (() => void)[] = []
  #registered = false
  #over = false
  #replaced = false
  /** The disks whose marks this leader has checked. */
  #named: ReadonlySet<string> = new Set()
  /** The unanswered heartbeat that was sent to report findings. */
  #findingsSequence: number | undefined

  constructor(env: Env, disks: Disks, owner: SessionOwner, address: string, options: SessionTimes) {
    this.address = address
    this.#env = env
    this.#disks = disks
    this.#options = options
    this.#owner = owner
    this.#taskReports = new TaskReportPace(env)
    this.#pace = new HeartbeatPace(options.heartbeatMs, options.metaSilenceMs)
    this.#openedMs = env.clock.monotonicMs()
    this.#lastBeatMs = this.#openedMs
    this.#stream = env.net.open(address, nodeMethods.attach)
    this.#orders = new Orders(env, disks, {
      result: (result) => this.#send({ result }),
      report: (report) => this.#send({ report }),
      drained: () => (this.#over ? Promise.resolve() : new Promise((resolve) => this.#drained.push(resolve))),
      copied: ({ engine }, chunk, isLate) => owner.copied(engine.id, chunk, isLate),
    })
    this.#timer = afterAllowingDelay(env.clock, registerMs, () =>
      this.#drop(new StoreError('TIMEOUT', `register at ${address}: no answer within ${registerMs} ms`)),
    )
    this.#stream.onMessage((message) => this.#receive(message))
    this.#stream.onDrain(() => this.#onDrain())
    this.#stream.onClose((error) => this.#ended(error))
    this.#send({ register: owner.registration() })
    this.#awaitAnswer()
  }

  #awaitAnswer(): void {
    const { clock } = this.#env
    this.#late ??= clock.after(lateMs + 2 * observedDelayMs(clock), () => this.#owner.late(this))
  }

  get registered(): boolean {
    return this.#registered
  }

  #send(message: NodeMessageOut): boolean {
    return this.#over ? true : this.#stream.send(message)
  }

  #onDrain(): void {
    const wake = this.#drained
    this.#drained = []
    for (const resume of wake) resume()
  }

  #drop(error: StoreError): void {
    this.#stream.destroy(error)
    this.#ended(error)
  }

  #ended(error: StoreError | undefined): void {
    if (this.#over) return
    // The leader reports a node that it does not hear.
    if (error) taskOf(this.#env, 'send heartbeats').failed(new StoreError('UNAVAILABLE', error.message))
    this.#over = true
    this.#timer.cancel()
    this.#late?.cancel()
    this.#orders.stop()
    this.#onDrain()
    this.#owner.sessionEnded(this, error)
  }

  #receive(message: MetaOrder): void {
    if (this.#over) return
    const term = safeCounter(message.term, 'term')
    if (this.#owner.isOld(term)) {
      this.#drop(this.#owner.refusalOf(term))
      return
    }
    // Record fences only after registration, which proves that the leader is of this cluster.
    if (this.#registered) this.#owner.seen(term)
    if (message.registered || (message.beat?.survey === false && message.beat.sequence > 0)) {
      this.#late?.cancel()
      this.#late = undefined
      this.#owner.answered(this)
    }
    if (message.registered) this.#onRegistered(message.registered, term)
    else if (!this.#registered) this.#drop(new StoreError('INVALID_ARGUMENT', 'meta sent an order before Registered'))
    else if (message.beat?.survey) this.#owner.surveyed()
    else if (message.beat?.sequence === 0) this.#storeMark(message.beat)
    else if (message.beat) this.#onBeat(message.beat)
    else this.#orders.take(message)
  }

  #onRegistered(message: holdfast.v1.Registered, term: number): void {
    if (!isHexId(message.clusterId)) {
      this.#drop(new StoreError('INVALID_ARGUMENT', 'meta sent an invalid cluster id'))
      return
    }
    const grants = message.disks.map(({ id, number, generation }) => ({
      id,
      number: safeCounter(number, 'number'),
      generation: safeCounter(generation, 'generation'),
    }))
    const idsEnd = safeCounter(message.idsEnd, 'ids_end')
    const named = new Set(grants.map(({ id }) => id))
    this.#owner.adopt(message.clusterId, incarnationOf(term), named, message.clusterVersion).then(
      () => {
        if (this.#over) return
        if (this.#replaced) {
          // Meta ignores a stream without heartbeats and would never close it.
          this.#drop(replaced())
          return
        }
        this.#registered = true
        this.#named = named
        this.#owner.seen(term)
        if (message.security) this.#owner.secure(message.security)
        this.#disks.grant(grants)
        this.#disks.contact(this.#openedMs)
        this.#disks.ids.update(idsEnd, this.#openedMs)
        this.#lastBeatMs = this.#env.clock.monotonicMs()
        this.#owner.registeredBy(this, term)
        this.#timer.cancel()
        this.reportFindings()
      },
      (error: unknown) => this.#drop(asStoreError(error, 'record the cluster id')),
    )
  }

  #onBeat(beat: holdfast.v1.Beat): void {
    const sequence = safeCounter(beat.sequence, 'sequence')
    const sentMs = this.#sent.get(sequence)
    this.#lastBeatMs = this.#env.clock.monotonicMs()
    taskOf(this.#env, 'send heartbeats').succeeded()
    if (sentMs !== undefined) this.#env.clock.observed?.observe(this.#lastBeatMs - sentMs)
    this.#pace.answered(beat)
    if (beat.security) this.#owner.secure(beat.security)
    if (sentMs !== undefined) this.#disks.contact(sentMs)
    this.#disks.ids.update(safeCounter(beat.idsEnd, 'ids_end'), sentMs ?? Number.NEGATIVE_INFINITY)
    this.#owner.configureDisks(beat)
    this.#storeMark(beat)
    this.#disks.peers.update(beat.peers, sentMs ?? Number.NEGATIVE_INFINITY)
    for (const kept of this.#sent.keys()) {
      if (kept <= sequence) this.#sent.delete(kept)
    }
    this.#owner.acknowledged(sequence, beat.meta)
    if (this.#findingsSequence !== undefined && sequence >= this.#findingsSequence) {
      this.#findingsSequence = undefined
      if (this.#owner.unsent) this.reportFindings()
    }
  }

  #storeMark(beat: holdfast.v1.Beat): void {
    const mark = markOf(beat.mark)
    // The next leader is checking the marks that the disks had when this stream was replaced.
    if (this.#replaced || (mark === undefined && !beat.clearsMark)) return
    for (const { engine } of this.#disks.slots) if (this.#named.has(engine.id)) engine.mark?.store(mark)
  }

  /** Sends a heartbeat with findings now, or as soon as meta answers the previous one. */
  reportFindings(): void {
    if (this.#over || this.#replaced || !this.#registered || this.#findingsSequence !== undefined) return
    this.#findingsSequence = this.#owner.nextSequence
    this.heartbeat()
  }

  /** Sends a heartbeat now and arms the next one. */
  heartbeat(): void {
    if (this.#over || this.#replaced || !this.#registered) return
    this.#timer.cancel()
    const nowMs = this.#env.clock.monotonicMs()
    if (nowMs - this.#lastBeatMs > this.#options.metaSilenceMs + allowanceMs(this.#env.clock)) {
      this.#drop(
        new StoreError('TIMEOUT', `meta leader: no answer to heartbeats for ${this.#options.metaSilenceMs} ms`),
      )
      return
    }
    const heartbeat = this.#owner.nextHeartbeat()
    if (this.#sent.size < beatsKept) this.#sent.set(heartbeat.sequence, nowMs)
    this.#send({ heartbeat: { ...heartbeat.message, tasks: this.#taskReports.take() } })
    this.#awaitAnswer()
    const delayMs = this.#pace.delayAfter(heartbeat.message)
    if (this.#pace.mayKeepAlive(delayMs)) this.#rest(untilNextPeriod(nowMs, 2 * delayMs))
    else this.#timer = this.#env.clock.after(delayMs, () => this.heartbeat())
  }

  /** Sends the next heartbeat after `restMs`, and a keepalive halfway. */
  #rest(restMs: number): void {
    const { clock } = this.#env
    const dueMs = clock.monotonicMs() + restMs
    this.#timer = clock.after(restMs / 2, () => {
      this.#timer = clock.after(Math.max(0, dueMs - clock.monotonicMs()), () => this.heartbeat())
      this.#send({ keepalive: true })
    })
  }

  leave(reason: StoreError): void {
    this.#drop(reason)
  }

  /**
   * Goes silent and lets meta close this stream once the new one is up. Closing it first would make the node suspect.
   */
  replace(): void {
    this.#replaced = true
    this.#timer.cancel()
    this.#timer = afterAllowingDelay(this.#env.clock, registerMs, () => this.#drop(replaced()))
  }

  goodbye(): void {
    if (this.#registered) this.#send({ goodbye: {} })
    this.#stream.end()
    this.#ended(undefined)
  }
}

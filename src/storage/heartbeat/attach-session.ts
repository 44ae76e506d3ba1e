/**
 * One stream to a meta node: register, send heartbeats, take orders, until it breaks or a later one takes its place.
 *
 * Contact with meta counts from the moment a heartbeat was *sent*, not from when its Beat came: a Beat that was long on
 * its way says nothing about now. The node stays with a leader only while Beats come; a stream without one for
 * `metaSilenceMs` is dropped, because a paused leader keeps its connections open.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { incarnationOf } from '../../model/fence.ts'
import { isHexId } from '../../model/ids.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Duplex } from '../../ports/net.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { nodeMethods } from '../../wire/methods.ts'
import type { Disks } from '../disks.ts'
import { Orders } from './orders.ts'

type NodeMessageOut = holdfast.v1.NodeMessage.$Properties
type MetaOrder = holdfast.v1.MetaOrder

/** A leader that accepted the stream must answer Register within this; it is one Raft entry. */
const registerMs = 10_000
/** Heartbeats whose sending time is kept. */
const beatsKept = 64

export interface SessionTimes {
  readonly heartbeatMs: number
  readonly metaSilenceMs: number
}

/** What outlives a stream: what the node says of itself, and the highest fence that it has followed. */
export interface SessionOwner {
  registration(): holdfast.v1.Register.$Properties
  nextHeartbeat(): { sequence: number; message: holdfast.v1.Heartbeat.$Properties }
  /** The number of the next heartbeat. */
  readonly nextSequence: number
  /** True while there are findings that meta was not told on this stream. */
  readonly unsent: boolean
  /** A copy of the chunk was made on the disk. */
  copied(disk: string, chunk: number, isLate: boolean): void
  /** A heartbeat was answered; `meta`: where the meta nodes are. */
  acknowledged(sequence: number, meta: readonly string[]): void
  /** A fence below the highest seen. */
  isOld(term: number): boolean
  /** What an old leader is told; one of before a recovery or a restore will never be the leader again. */
  refusalOf(term: number): StoreError
  /** A fence of this node's own cluster that is not old. */
  seen(term: number): void
  /** Gives the disks that meta has `named` the ids of the cluster and the node, and the incarnation. */
  adopt(clusterId: string, incarnation: number, named: ReadonlySet<string>): Promise<void>
  registeredBy(session: Session, term: number): void
  sessionEnded(session: Session, error: StoreError | undefined): void
}

function replaced(): StoreError {
  return new StoreError('FENCED', 'a later stream of this node takes its place')
}

/** One attempt to attach and, when it works, the stream until it breaks. */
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
  #lastBeatMs: number
  #timer: Timer
  #drained: (() => void)[] = []
  #registered = false
  #over = false
  /** A later stream of this node takes its place. */
  #replaced = false
  /** The heartbeat that was sent for findings and has no answer yet. */
  #tellingIn: number | undefined

  constructor(env: Env, disks: Disks, owner: SessionOwner, address: string, options: SessionTimes) {
    this.address = address
    this.#env = env
    this.#disks = disks
    this.#options = options
    this.#owner = owner
    this.#openedMs = env.clock.monotonicMs()
    this.#lastBeatMs = this.#openedMs
    this.#stream = env.net.open(address, nodeMethods.attach)
    this.#orders = new Orders(env, disks, {
      result: (result) => this.#send({ result }),
      report: (report) => this.#send({ report }),
      drained: () => (this.#over ? Promise.resolve() : new Promise((resolve) => this.#drained.push(resolve))),
      copied: ({ engine }, chunk, isLate) => owner.copied(engine.id, chunk, isLate),
    })
    this.#timer = env.clock.after(registerMs, () =>
      this.#drop(new StoreError('TIMEOUT', `register at ${address}: no answer within ${registerMs} ms`)),
    )
    this.#stream.onMessage((message) => this.#receive(message))
    this.#stream.onDrain(() => this.#onDrain())
    this.#stream.onClose((error) => this.#ended(error))
    this.#send({ register: owner.registration() })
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
    this.#over = true
    this.#timer.cancel()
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
    // Only the fences of its own cluster count: whose this one is, is known when it has registered the node.
    if (this.#registered) this.#owner.seen(term)
    if (message.registered) this.#onRegistered(message.registered, term)
    else if (!this.#registered) this.#drop(new StoreError('INVALID_ARGUMENT', 'meta sent an order before Registered'))
    else if (message.beat) this.#onBeat(message.beat)
    else this.#orders.take(message)
  }

  #onRegistered(message: holdfast.v1.Registered, term: number): void {
    if (!isHexId(message.clusterId)) {
      this.#drop(new StoreError('INVALID_ARGUMENT', 'meta sent a cluster id that is none'))
      return
    }
    const grants = message.disks.map(({ id, number, generation }) => ({
      id,
      number: safeCounter(number, 'number'),
      generation: safeCounter(generation, 'generation'),
    }))
    const idsEnd = safeCounter(message.idsEnd, 'ids_end')
    const named = new Set(grants.map(({ id }) => id))
    this.#owner.adopt(message.clusterId, incarnationOf(term), named).then(
      () => {
        if (this.#over) return
        if (this.#replaced) {
          // Without a heartbeat meta does not count on this stream, and would never end it.
          this.#drop(replaced())
          return
        }
        this.#registered = true
        this.#owner.seen(term)
        this.#disks.grant(grants)
        this.#disks.contact(this.#openedMs)
        this.#disks.ids.told(idsEnd, this.#openedMs)
        this.#lastBeatMs = this.#env.clock.monotonicMs()
        this.#owner.registeredBy(this, term)
        this.#timer.cancel()
        this.tell()
      },
      (error: unknown) => this.#drop(asStoreError(error, 'take over the cluster id')),
    )
  }

  #onBeat(beat: holdfast.v1.Beat): void {
    const sequence = safeCounter(beat.sequence, 'sequence')
    const sentMs = this.#sent.get(sequence)
    this.#lastBeatMs = this.#env.clock.monotonicMs()
    if (sentMs !== undefined) this.#disks.contact(sentMs)
    this.#disks.ids.told(safeCounter(beat.idsEnd, 'ids_end'), sentMs ?? Number.NEGATIVE_INFINITY)
    for (const kept of this.#sent.keys()) {
      if (kept <= sequence) this.#sent.delete(kept)
    }
    this.#owner.acknowledged(sequence, beat.meta)
    if (this.#tellingIn !== undefined && sequence >= this.#tellingIn) {
      this.#tellingIn = undefined
      if (this.#owner.unsent) this.tell()
    }
  }

  /** A heartbeat for findings, at once, unless one is on its way: then the next one, which is sent when meta has answered. */
  tell(): void {
    if (this.#over || this.#replaced || !this.#registered || this.#tellingIn !== undefined) return
    this.#tellingIn = this.#owner.nextSequence
    this.heartbeat()
  }

  /** Sends a heartbeat now and arms the next one. */
  heartbeat(): void {
    if (this.#over || this.#replaced || !this.#registered) return
    this.#timer.cancel()
    const nowMs = this.#env.clock.monotonicMs()
    if (nowMs - this.#lastBeatMs > this.#options.metaSilenceMs) {
      this.#drop(
        new StoreError('TIMEOUT', `meta leader: no answer to heartbeats for ${this.#options.metaSilenceMs} ms`),
      )
      return
    }
    const heartbeat = this.#owner.nextHeartbeat()
    if (this.#sent.size < beatsKept) this.#sent.set(heartbeat.sequence, nowMs)
    this.#send({ heartbeat: heartbeat.message })
    this.#timer = this.#env.clock.after(this.#options.heartbeatMs, () => this.heartbeat())
  }

  leave(reason: StoreError): void {
    this.#drop(reason)
  }

  /**
   * Says nothing more, and leaves it to meta to end the stream when the later one is there: were it to break before, the node
   * would be suspected.
   */
  replace(): void {
    this.#replaced = true
    this.#timer.cancel()
    this.#timer = this.#env.clock.after(registerMs, () => this.#drop(replaced()))
  }

  goodbye(): void {
    if (this.#registered) this.#send({ goodbye: {} })
    this.#stream.end()
    this.#ended(undefined)
  }
}

/**
 * Sends snapshots to followers that are too far behind, and installs received ones.
 *
 * Install order: write the install record; build the new state durably beside the old; pause appends and recheck the
 * offer; swap the states; make the log match in one write; acknowledge. A failure before the swap keeps the old state.
 * Any later failure is fatal, and the next start finishes or rolls back the install.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import { isWitness } from '../../core/raft/membership/membership.ts'
import type { SnapshotOffer } from '../../core/raft/messages.ts'
import type { Raft } from '../../core/raft/raft.ts'
import type { SnapshotMark } from '../../core/raft/types.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { RaftLog } from '../wal/types.ts'
import { sendSnapshot } from '../peers/snapshot-transfer.ts'
import type { LinkIdentity } from '../peers/link-identity.ts'
import type { StateImage, StateMachine } from '../common/types.ts'
import { counted } from '../../base/async/counted.ts'

export interface SnapshotHost {
  readonly env: Env
  readonly machine: StateMachine
  readonly core: Raft
  readonly store: RaftLog
  readonly self: LinkIdentity
  /** Aborts when the node stops. */
  readonly signal: AbortSignal
  addressOf(id: NodeId): string
  /** False until the mark of `id` is known, and if it belongs to another history. */
  sharesHistory(id: NodeId): boolean
  /** True if `id` is reachable, and reports that it installs a snapshot. */
  isInstalling(id: NodeId): boolean
  /** Runs `task` with exclusive use of the state machine. */
  onMachine(task: () => Promise<void>): Promise<void>
  /** Runs `step` on the core and schedules the resulting work. */
  use(step: (core: Raft) => void): void
  /** Runs the core's pending work now. */
  pump(): void
  /** Resolves when any pipeline has made progress. */
  progress(): Promise<void>
  /** True after a fatal error or a stop. */
  failed(): boolean
  /** Called after the state machine's state was replaced. */
  replaced(): void
  /** Ends the node; returns the reason. */
  fatal(error: unknown): Error
}

/** Delay before retrying a failed snapshot. Each attempt takes a new image, and the member may be busy. */
const retryMs = 1000
/** A member within this many entries has caught up. */
const caughtUpEntries = 1024
/** A member that makes no progress for this long after its snapshot no longer delays compaction. */
const stuckMs = 30_000

interface Installing {
  readonly term: number
  readonly abortTransfer: (error: StoreError) => void
  /** Resolves when the install has finished or was aborted. */
  readonly ended: Promise<void>
}

interface Sent {
  /** Last entry that the member has, or will have with the snapshot. */
  reached: number
  inFlight: boolean
  /** Of the snapshot, so far. */
  bytes: number
  /** When `reached` rose last. */
  movedMs: number
}

async function* noPieces(): AsyncGenerator<Uint8Array> {}

export class Snapshots {
  readonly #host: SnapshotHost
  #installing: Installing | undefined
  /** Members that are receiving a snapshot, or still catching up after one. */
  readonly #sent = new Map<NodeId, Sent>()
  /** Aborts when this node steps down. */
  #leading = new AbortController()

  constructor(host: SnapshotHost) {
    this.#host = host
  }

  sentBytes(to: NodeId): number | undefined {
    return this.#sent.get(to)?.bytes
  }

  get installing(): boolean {
    return this.#installing !== undefined
  }

  /**
   * Lowest index among members that are catching up from a snapshot. Later entries must stay in the log: a large
   * snapshot takes minutes, and without them it would be resent forever.
   */
  get reached(): number {
    const { core, env } = this.#host
    const { lastIndex } = core.log
    const nowMs = env.clock.monotonicMs()
    let lowest = lastIndex
    for (const [id, sent] of this.#sent) {
      const match = core.matchOf(id)
      if (match > sent.reached) {
        sent.reached = match
        sent.movedMs = nowMs
      }
      const done = sent.reached >= lastIndex - caughtUpEntries || nowMs - sent.movedMs > stuckMs
      if (core.sessionOf(id) === 0 || (done && !sent.inFlight)) this.#sent.delete(id)
      else lowest = Math.min(lowest, sent.reached)
    }
    return lowest
  }

  /** Aborts transfers on stepping down. They would be refused anyway, and would block the next leader's. */
  lost(): void {
    this.#leading.abort()
    this.#leading = new AbortController()
  }

  /** Called after every pump. Aborts an install from a deposed leader, whose stalled transfer would block apply. */
  notice(): void {
    const installing = this.#installing
    if (installing === undefined || this.#host.core.view.term <= installing.term) return
    installing.abortTransfer(new StoreError('UNAVAILABLE', 'install a snapshot: the sender is no longer the leader'))
  }

  /** Streams the current state to `to` and tells the core how that went. */
  async send(to: NodeId, term: number): Promise<void> {
    const { env, core, self } = this.#host
    const signal = AbortSignal.any([this.#host.signal, this.#leading.signal])
    if (!this.#host.sharesHistory(to)) {
      await this.#sleepUntil(env.clock.monotonicMs() + retryMs)
      if (core.view.term === term) this.#host.use((raft) => raft.snapshotSent(to, false, 0))
      return
    }
    const isEmpty = core.config.config.members.some(({ id, role }) => id === to && isWitness(role))
    const image = await this.#imageFor(isEmpty)
    const { index, pieces } = image
    const sent: Sent = { reached: index, inFlight: true, bytes: 0, movedMs: 0 }
    this.#sent.set(to, sent)
    const config = core.log.configAt(index)
    const offer: SnapshotOffer = {
      kind: 'snapshot',
      from: self.node,
      to,
      term,
      session: core.sessionOf(to),
      index,
      indexTerm: core.log.term(index) ?? image.term,
      configIndex: config.index,
      config: config.config,
    }
    env.log.info('sending a snapshot', { to, index })
    let installed = false
    const task = taskOf(env, 'send a snapshot', { coveredBy: ['META_DOWN', 'META_LOW_SPACE'] })
    try {
      const head = { ...self, configIndex: core.config.index, isReceiverWorking: () => this.#host.isInstalling(to) }
      await sendSnapshot(
        env,
        { ...head, isEmpty },
        this.#host.addressOf(to),
        offer,
        counted(pieces, ({ length }) => (sent.bytes += length)),
        signal,
      )
      installed = true
      task.succeeded()
      env.log.info('snapshot sent', { to, index })
    } catch (error) {
      task.failed(error)
      env.log.warn('snapshot was not installed', { to, index, reason: asStoreError(error, 'snapshot').message })
    }
    sent.inFlight = false
    sent.movedMs = env.clock.monotonicMs()
    if (!installed) {
      this.#sent.delete(to)
      await this.#sleepUntil(sent.movedMs + retryMs)
    }
    // Ignore the result if the term has changed. Transfers of the new term report their own.
    if (core.view.term === term) this.#host.use((raft) => raft.snapshotSent(to, installed, index))
  }

  /** Resolves at `untilMs`, or soon when the node stops. */
  async #sleepUntil(untilMs: number): Promise<void> {
    while (this.#host.env.clock.monotonicMs() < untilMs && !this.#host.failed()) await this.#host.progress()
  }

  /** The current state; for a witness, only its index and term. */
  async #imageFor(isForWitness: boolean): Promise<StateImage> {
    const { core, machine } = this.#host
    let image: StateImage | undefined
    await this.#host.onMachine(async () => {
      const index = machine.appliedIndex()
      if (isForWitness) image = { index, term: core.log.term(index) ?? 0, pieces: noPieces() }
      else image = await machine.snapshot()
    })
    if (image === undefined) throw new StoreError('INTERNAL', 'take a snapshot: the state machine produced no snapshot')
    return image
  }

  /**
   * Receives and installs a snapshot. On rejection the old state stays. `abortTransfer` ends an incomplete transfer.
   */
  async install(
    offer: SnapshotOffer,
    pieces: AsyncIterable<Uint8Array>,
    abortTransfer: (error: StoreError) => void,
  ): Promise<void> {
    const { core, env } = this.#host
    const refuse = (why: string): StoreError => new StoreError('UNAVAILABLE', `install a snapshot: ${why}`)
    while (this.#installing !== undefined) {
      if (offer.term <= this.#installing.term) throw refuse('another one is being installed')
      // The older transfer's sender was deposed. If it froze or lost power, it will never end the transfer itself.
      this.#installing.abortTransfer(refuse('a newer leader is sending one'))
      await this.#installing.ended
    }
    if (this.#host.failed()) throw refuse('the node is stopping')
    this.#host.use((raft) => raft.offerSnapshot(offer))
    if (this.#host.failed() || !core.wantsSnapshot(offer)) throw refuse('it is no longer needed')
    let end = (): void => {}
    const ended = new Promise<void>((resolve) => {
      end = resolve
    })
    this.#installing = { term: offer.term, abortTransfer, ended }
    try {
      await this.#host.onMachine(() => this.#replace(offer, pieces))
      env.log.info('snapshot installed', { index: offer.index, from: offer.from })
    } finally {
      this.#installing = undefined
      end()
      this.#host.use((raft) => raft.hold(false))
    }
  }

  async #replace(offer: SnapshotOffer, pieces: AsyncIterable<Uint8Array>): Promise<void> {
    const { machine, core, store } = this.#host
    const mark: SnapshotMark = {
      index: offer.index,
      term: offer.indexTerm,
      config: { index: offer.configIndex, config: offer.config },
    }
    await store.beginInstall(mark)
    let swapping = false
    try {
      await machine.install(mark.index, mark.term, pieces, async () => {
        await this.#pauseAppends(offer)
        swapping = true
      })
    } catch (error) {
      if (swapping) throw this.#host.fatal(error)
      await store.cancelInstall()
      throw error
    }
    try {
      this.#host.replaced()
      await store.finishInstall(mark, core.keepsSuffix(mark))
      core.snapshotInstalled(mark, offer)
    } catch (error) {
      throw this.#host.fatal(error)
    }
  }

  /** Pauses appends. Throws if the snapshot is no longer needed. */
  async #pauseAppends(offer: SnapshotOffer): Promise<void> {
    const { core } = this.#host
    while (core.hasUnsaved || !core.hold(true)) {
      core.hold(false)
      if (this.#host.failed()) break
      this.#host.pump()
      await this.#host.progress()
    }
    if (this.#host.failed() || !core.wantsSnapshot(offer)) {
      throw new StoreError('UNAVAILABLE', 'install a snapshot: it is no longer needed')
    }
  }
}

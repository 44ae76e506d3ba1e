/**
 * Streams a meta node's applied entries to the journal of its machine (docs/RULES.md, history rules 7 and 12).
 *
 * Invariants: the caller asks for each piece, and pieces come from the Raft log. So a slow caller costs no memory and delays
 * no commit. If the log is compacted past it, it must begin a new journal. An idle node sends nothing.
 */

import { withTimeout } from '../../base/async/timeout.ts'
import { emptyBytes } from '../../base/bytes.ts'
import { encode } from '../../base/schema.ts'
import { checkpointRecord, type JournalCheckpoint, journalEntries } from '../../core/backup/journal-format.ts'
import { containsMark, openLeadership } from '../../core/meta/history/read.ts'
import { encodeConfig } from '../../core/raft/messages.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { historyVersion } from '../../model/history/mark.ts'
import type { Duplex, NetServer } from '../../ports/net.ts'
import { hexId, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { metaMethods } from '../../wire/methods.ts'
import type { Guard } from '../access/guard.ts'
import type { RaftReplicator } from '../common/raft-replicator.ts'
import { Caller } from '../rpc/callers.ts'
import type { HandlerDeps } from '../rpc/deps.ts'
import { linearizable } from '../rpc/handlers.ts'
import { RecentEntries } from './recent-entries.ts'

const doing = 'read the journal'
/** A machine needs two. The rest is for streams whose end the node has not noticed yet. */
const streamsMax = 16
/** Entries that only advance the time wait for a change of the state, but not until the log is compacted. */
const unchangedEntriesMax = 1000
/** The other members may be stopping too, and then no barrier passes. */
const lastBarrierMs = 300

type Piece = holdfast.v1.JournalPiece.$Properties
type Stream = Duplex<Piece, holdfast.v1.JournalRequest>

interface JournalDeps extends Pick<HandlerDeps, 'env' | 'machine' | 'control'> {
  readonly replicator: RaftReplicator
}

type StreamDeps = JournalDeps & { readonly entries: RecentEntries }

/** Call the returned function on shutdown to end the streams. */
export function serveJournal(server: NetServer, deps: JournalDeps, guard?: Guard): () => void {
  const running = new Set<JournalStream>()
  const streamDeps = { ...deps, entries: new RecentEntries(deps.replicator) }
  let isStopped = false
  const stopping = (): StoreError => new StoreError('SHUTTING_DOWN', `${doing}: this meta node is stopping`)
  const run = async (outlet: JournalStream, request: holdfast.v1.JournalRequest): Promise<void> => {
    if (isStopped) throw stopping()
    if (running.size >= streamsMax) throw new StoreError('OVERLOADED', `${doing}: it has ${streamsMax} readers`)
    running.add(outlet)
    await outlet.run(request).finally(() => running.delete(outlet))
  }
  deps.replicator.onApplied(() => {
    for (const outlet of running) outlet.applied()
  })
  server.stream(metaMethods.journal, (stream, context) => {
    const connection = guard?.open(context)
    const call = {
      method: metaMethods.journal,
      rule: {},
      request: {},
      ticket: undefined,
      caller: new Caller(),
      trace: 0,
    }
    const outlet = new JournalStream(streamDeps, stream, () => connection?.refusal(call))
    const fail = (error: unknown): void => outlet.fail(asStoreError(error, doing))
    let isBegun = false
    stream.onMessage((request) => {
      outlet.ask(request.isStopping)
      if (isBegun) return
      isBegun = true
      const send = (): Promise<void> => run(outlet, request)
      const guarded = async (): Promise<void> => connection?.run(call, send) ?? send()
      guarded().then(() => stream.end(), fail)
    })
  })
  return () => {
    isStopped = true
    for (const outlet of running) outlet.fail(stopping())
  }
}

class JournalStream {
  readonly #deps: StreamDeps
  readonly #stream: Stream
  readonly #refusal: () => StoreError | undefined
  #isAsked = false
  #isFull = false
  #isStopping = false
  /** Of the last checkpoint that was sent. */
  #digest: number | undefined
  #failure: StoreError | undefined
  #wake: () => void = () => {}

  constructor(deps: StreamDeps, stream: Stream, refusal: () => StoreError | undefined) {
    this.#refusal = refusal
    this.#deps = deps
    this.#stream = stream
    stream.onDrain(() => {
      this.#isFull = false
      this.#wake()
    })
    stream.onEnd(() => this.ask(true))
    stream.onClose((error) => this.fail(error ?? new StoreError('CANCELLED', `${doing}: the client disconnected`)))
  }

  ask(isStopping: boolean): void {
    this.#isAsked = true
    this.#isStopping ||= isStopping
    this.#wake()
  }

  applied(): void {
    if (this.#isAsked) this.#wake()
  }

  fail(error: StoreError): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    this.#stream.destroy(error)
    this.#wake()
  }

  async run(request: holdfast.v1.JournalRequest): Promise<void> {
    const { env, machine, replicator } = this.#deps
    const leadership = request.leadership && hexId(request.leadership, 'leadership')
    let index = safeCounter(request.index, 'index', Number.MAX_SAFE_INTEGER)
    // A node that has just started may not have applied the journal's end yet.
    await linearizable(this.#deps)
    const first = await this.#nextCheckpoint(0)
    if (first === undefined) return
    const continues = containsMark(machine.points.records, { leadership, index }) && index >= replicator.log().baseIndex
    this.#send(continues ? {} : { isNew: true, checkpoint: encode(checkpointRecord, first) })
    if (!continues) index = first.index
    while (!this.#isStopping) index = await this.#sendBatch(index)
    await withTimeout(env.clock, lastBarrierMs, replicator.barrier(), () => undefined).catch(() => undefined)
    await this.#sendBatch(index)
  }

  /** Sends the entries after `index` up to the next checkpoint. Resolves to the last index that it has sent. */
  async #sendBatch(index: number): Promise<number> {
    const end = await this.#nextCheckpoint(index)
    if (end === undefined) return index
    for (let sent = index; sent < end.index; ) {
      await this.#until(() => this.#maySend)
      const entries = await this.#deps.entries.read(sent + 1, end.index)
      if (entries.length === 0) throw new StoreError('NOT_FOUND', `${doing}: entry ${sent + 1} has left the Raft log`)
      sent += entries.length
      const checkpoint = sent === end.index ? encode(checkpointRecord, end) : emptyBytes
      this.#send({ entries: encode(journalEntries, entries), checkpoint })
    }
    this.#digest = end.digest
    return end.index
  }

  /** Waits for a request and for a state after `index`. Undefined if the caller stops and there is none. */
  async #nextCheckpoint(index: number): Promise<JournalCheckpoint | undefined> {
    let found: JournalCheckpoint | undefined
    await this.#until(() => {
      found = this.#maySend ? this.#checkpoint(index) : undefined
      return found !== undefined || (this.#isStopping && (this.#maySend || this.#checkpoint(index) === undefined))
    })
    return found
  }

  /** Undefined if there is nothing to send, below cluster version 5, and between two leaderships. */
  #checkpoint(after: number): JournalCheckpoint | undefined {
    const { machine, replicator } = this.#deps
    const { index, term, digest, timeMs } = machine.applied()
    const { incarnation = 1, version = 0 } = machine.cluster() ?? {}
    const isDue = index > after + (digest === this.#digest && !this.#isStopping ? unchangedEntriesMax : 0)
    const leadership = isDue && version >= historyVersion && openLeadership(machine.points.records)
    const inForce = leadership ? replicator.configAt(index) : undefined
    if (!leadership || inForce === undefined) return undefined
    const config = { configIndex: inForce.index, config: encodeConfig(inForce.config) }
    return { leadership, index, term, digest, timeMs, incarnation, version, ...config }
  }

  get #maySend(): boolean {
    return this.#isAsked && !this.#isFull
  }

  /** The caller gets no entry from after it lost its right, because this node has applied all that it sends. */
  #send(piece: Piece): void {
    const refusal = this.#refusal()
    if (refusal !== undefined) throw refusal
    this.#isAsked = false
    this.#isFull = !this.#stream.send(piece)
  }

  async #until(condition: () => boolean): Promise<void> {
    while (this.#failure === undefined && !condition()) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    if (this.#failure !== undefined) throw this.#failure
  }
}

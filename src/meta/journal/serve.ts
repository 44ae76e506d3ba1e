/**
 * Streams a meta node's applied entries to the journal of its machine (docs/RULES.md, history rules 7 and 12).
 *
 * Invariants: the caller asks for each piece, and pieces come from the Raft log. So a slow caller costs no memory and delays
 * no commit. If the log is compacted past it, it must begin a new journal. An idle node sends nothing.
 */

import { afterPendingInput } from '../../base/async/pause-aware-clock.ts'
import { withTimeout } from '../../base/async/timeout.ts'
import { emptyBytes } from '../../base/bytes.ts'
import { encode } from '../../base/schema.ts'
import {
  batchBytesMax,
  checkpointRecord,
  type JournalCheckpoint,
  journalEntries,
} from '../../core/backup/journal-format.ts'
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
import { JournalReaders } from './readers.ts'
import { RecentEntries } from './recent-entries.ts'

const doing = 'read the journal'
/** A machine needs two. The rest is for streams whose end the node has not noticed yet. */
const streamsMax = 16
/** Entries that only advance the time wait for a change of the state, but not until the log is compacted. */
const unchangedEntriesMax = 1000
/** The other members may be stopping too, and then no barrier passes. */
const lastBarrierMs = 300
/** A reader that is far behind gets batches of about this size. They end at checkpoints that were saved on the way. */
const longBatchBytes = batchBytesMax / 8
/** An applied group has at most 1 MiB, or one entry of 4 MiB. */
const savedEveryGroups = 8
const savedMax = 8192

type Piece = holdfast.v1.JournalPiece.$Properties
type Stream = Duplex<Piece, holdfast.v1.JournalRequest>

interface JournalDeps extends Pick<HandlerDeps, 'env' | 'machine' | 'control'> {
  readonly replicator: RaftReplicator
}

type StreamDeps = JournalDeps & { readonly entries: RecentEntries; readonly saved: readonly JournalCheckpoint[] }

/** Call the returned function on shutdown to end the streams. */
export function serveJournal(server: NetServer, deps: JournalDeps, guard?: Guard): () => void {
  const readers = new JournalReaders<JournalStream>(deps.env.clock)
  const { running } = readers
  const saved: JournalCheckpoint[] = []
  const streamDeps = { ...deps, saved, entries: new RecentEntries(deps.replicator) }
  let isStopped = false
  const stopping = (): StoreError => new StoreError('SHUTTING_DOWN', `${doing}: this meta node is stopping`)
  const run = async (outlet: JournalStream, request: holdfast.v1.JournalRequest): Promise<void> => {
    if (isStopped) throw stopping()
    if (running.size >= streamsMax) throw new StoreError('OVERLOADED', `${doing}: it has ${streamsMax} readers`)
    readers.add(outlet)
    await outlet.run(request).finally(() => readers.remove(outlet))
  }
  deps.replicator.logReaders = (firstBase) => {
    const isExpected = readers.isStarting && deps.machine.points.machines().length > 0
    return isExpected ? [firstBase, ...readers.indexes()] : readers.indexes()
  }
  let groups = 0
  deps.replicator.onApplied((_index, _results, entries) => {
    streamDeps.entries.applied(entries)
    // A witness has no state, and so knows no cluster.
    if (++groups % savedEveryGroups === 0 && deps.machine.cluster() !== undefined) saveCheckpoint(deps, saved)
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

/** Of the applied state. Undefined below cluster version 5, and between two leaderships. */
function checkpointOf({ machine, replicator }: JournalDeps): JournalCheckpoint | undefined {
  const { index, term, digest, timeMs } = machine.applied()
  const { incarnation = 1, version = 0 } = machine.cluster() ?? {}
  const leadership = version >= historyVersion && openLeadership(machine.points.records)
  const inForce = leadership ? replicator.configAt(index) : undefined
  if (!leadership || inForce === undefined) return undefined
  // A copy, because a saved checkpoint must not keep a shared buffer alive.
  const config = { configIndex: inForce.index, config: new Uint8Array(encodeConfig(inForce.config)) }
  return { leadership, index, term, digest, timeMs, incarnation, version, ...config }
}

/** Keeps only the checkpoints that a reader has yet to reach. */
function saveCheckpoint(deps: JournalDeps, saved: JournalCheckpoint[]): void {
  const readIndex = Math.min(...deps.replicator.logReaders(0))
  while (saved[0] !== undefined && (saved[0].index <= readIndex || saved.length >= savedMax)) saved.shift()
  const checkpoint = readIndex < deps.machine.applied().index ? checkpointOf(deps) : undefined
  if (checkpoint !== undefined) saved.push(checkpoint)
}

class JournalStream {
  /** The entry from which the caller would continue after a break. */
  index: number | undefined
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
    // The replies to the entries' callers go first.
    if (this.#isAsked) afterPendingInput(this.#deps.env.clock, () => this.#wake())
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
    if (leadership !== '') this.index = index
    // A node that has just started may not have applied the journal's end yet.
    await linearizable(this.#deps)
    const first = await this.#nextCheckpoint(0)
    if (first === undefined) return
    const continues = containsMark(machine.points.records, { leadership, index }) && index >= replicator.log().baseIndex
    this.#send(continues ? {} : { isNew: true, checkpoint: encode(checkpointRecord, first) })
    if (!continues) index = first.index
    while (!this.#isStopping) index = await this.#sendBatch(index)
    await withTimeout(env.clock, lastBarrierMs, replicator.barrier(), () => undefined).catch(() => undefined)
    // The end of the stream tells the caller that it has everything.
    const last = machine.applied().index
    for (let before = -1; index > before && index < last; index = await this.#sendBatch(index)) before = index
  }

  /** Sends the entries after `index` up to the next checkpoint. Resolves to the last index that it has sent. */
  async #sendBatch(index: number): Promise<number> {
    this.index = index
    let end = await this.#nextCheckpoint(index)
    if (end === undefined) return index
    for (let [sent, bytes] = [index, 0]; sent < end.index;) {
      const earlier = bytes > longBatchBytes ? this.#deps.saved.find((one) => one.index > sent) : undefined
      if (earlier !== undefined && earlier.index < end.index) end = earlier
      await this.#until(() => this.#maySend)
      const entries = await this.#deps.entries.read(sent + 1, end.index)
      if (entries.length === 0) throw new StoreError('NOT_FOUND', `${doing}: entry ${sent + 1} has left the Raft log`)
      sent += entries.length
      const checkpoint = sent === end.index ? encode(checkpointRecord, end) : emptyBytes
      const encoded = encode(journalEntries, entries)
      bytes += encoded.length
      this.#send({ entries: encoded, checkpoint })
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

  /** Undefined if there is nothing to send. */
  #checkpoint(after: number): JournalCheckpoint | undefined {
    const { index, digest } = this.#deps.machine.applied()
    const isDue = index > after + (digest === this.#digest && !this.#isStopping ? unchangedEntriesMax : 0)
    return isDue ? checkpointOf(this.#deps) : undefined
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

/**
 * Serves one Chunks stream: many puts and gets of one client, multiplexed by request number.
 *
 * Limits: operations per stream and per node (OVERLOADED above them), put bytes by the engine's arena, and bytes of
 * waiting puts by the node's `Admission`. For gets, see stream-gets.ts.
 *
 * A waiting put cannot simply pause the stream, because the bytes that would complete admitted puts and free the arena
 * may be behind the pause. So the stream pauses only while no admitted put is incomplete. Puts for a stuck disk are
 * refused instead, so that cancels and requests for other disks get through.
 *
 * Invariants: each operation is answered at most once, and nothing is sent for it afterwards. Closing the stream aborts
 * every writer and closes every reader. Stalled puts and stalled streams time out.
 */

import { ChurnMap } from '../../base/churn-map.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { ErasureKernel } from '../../ports/compute/erasure-kernel.ts'
import type { CallContext, Duplex } from '../../ports/net.ts'
import type { Span, Tracer } from '../../ports/tracer.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { storageMethods } from '../../wire/methods.ts'
import { beginSpan, failSpan } from '../../telemetry/request-span.ts'
import type { ChunkGuard } from '../access/chunk-guard.ts'
import { planPull, type PulledPuts } from '../copy/pulled-puts.ts'
import type { Disks } from '../disks.ts'
import { beginPut, finishPut, arenaFull, planPut, arenaCheckMs, tryBeginPut, withSignature } from './put.ts'
import { type Admission, noMoreStreams, overloaded } from './limits.ts'
import type { ClientLoad } from './client-load.ts'
import {
  type Begin,
  type ChunkMethod,
  type Get,
  type Operation,
  type Pull,
  type Put,
  type Subject,
  subjectOf,
} from './operations.ts'
import { StreamGets } from './stream-gets.ts'
import type { ChunkWriter } from '../types.ts'

type ChunkRequest = holdfast.v1.ChunkRequest
type ChunkReplyOut = holdfast.v1.ChunkReply.$Properties

/** A stream with open operations is closed after this long without progress, because it pins extents. */
const stallMs = 60_000
/** An admitted put is aborted after this long without data, because others need its arena memory. */
const putStallMs = 10_000
const watchMs = 5000
const reportMs = 50
/** Memory overhead of a buffered frame. Counted because frames may be tiny or empty. */
const frameCostBytes = 256

export interface ChunkStreamDeps {
  readonly disks: Disks
  readonly clock: Clock
  readonly kernel: ErasureKernel
  /** Shared by all streams of the node. */
  readonly admission: Admission
  /** The stream uses a slot reserved for repair, so client requests are refused. */
  readonly onlyPulls: boolean
  /** Counts bytes of puts in flight for heartbeats. */
  readonly inflight: (deltaBytes: number) => void
  readonly clients: ClientLoad
  readonly pulledPuts: Pick<PulledPuts, 'run'>
  readonly tracer: Tracer | undefined
  /** Absent in security mode `off`. */
  readonly access?: { readonly guard: ChunkGuard; readonly caller: CallContext } | undefined
  /** Called once, when the stream is over and everything it held is freed. */
  readonly onOver: () => void
}

class ChunkStream {
  readonly #stream: Duplex<ChunkReplyOut, ChunkRequest>
  readonly #deps: ChunkStreamDeps
  readonly #operations = new ChurnMap<number, Operation>()
  readonly #gets: StreamGets
  #waitingPuts = 0
  #incompletePuts = 0
  #paused = false
  #over = false
  #peerDone = false
  #drained: (() => void)[] = []
  #writable = true
  #progressMs: number
  #watch: Timer | undefined
  #arenaTimer: Timer | undefined
  /** Error replies that the client has not read yet. */
  #refusals = 0

  constructor(stream: Duplex<ChunkReplyOut, ChunkRequest>, deps: ChunkStreamDeps) {
    this.#stream = stream
    this.#deps = deps
    this.#progressMs = deps.clock.monotonicMs()
    const { disks, admission, clients, clock } = deps
    this.#gets = new StreamGets({
      disks,
      admission,
      clients,
      clock,
      mayReadLocally: deps.access === undefined || deps.access.caller.tls?.node?.role === 'gateway',
      writable: () => (this.#writable ? undefined : new Promise((resolve) => this.#drained.push(resolve))),
      send: (reply, sent) => this.#send(reply, sent),
      progress: () => {
        this.#progress()
        return this.#progressMs
      },
      finish: (request, error) => this.#finish(request, error),
      broken: (error) => stream.destroy(error),
    })
    stream.onMessage((message) => this.#receive(message))
    stream.onDrain(() => this.#onDrain())
    stream.onEnd(() => {
      this.#peerDone = true
      this.#maybeEnd()
    })
    stream.onClose(() => this.#release())
    this.#watch = this.#armWatch()
  }

  #armWatch(): Timer {
    return this.#deps.clock.after(watchMs, () => {
      this.#endStalledPuts()
      const nowMs = this.#deps.clock.monotonicMs()
      const stalled = this.#operations.size > 0 && nowMs - this.#progressMs >= stallMs
      const stoppedReading = this.#gets.hasStoppedReading(nowMs)
      if (stalled || stoppedReading) {
        const what = stalled ? 'no progress on open operations' : 'the client stopped reading while others wait'
        this.#stream.destroy(new StoreError('TIMEOUT', `chunk stream: ${what}; open a new one`))
        this.#release()
        return
      }
      this.#watch = this.#armWatch()
    })
  }

  #endStalledPuts(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    for (const [request, operation] of this.#operations) {
      if (operation.kind !== 'put' || operation.writer === undefined || operation.committing) continue
      if (nowMs - operation.progressMs < putStallMs) continue
      this.#finish(
        request,
        new StoreError(
          'TIMEOUT',
          `store chunk ${formatChunkId(operation.plan.request.id)}: no data received for ${putStallMs} ms`,
        ),
      )
    }
  }

  #progress(): void {
    this.#progressMs = this.#deps.clock.monotonicMs()
  }

  #receive(message: ChunkRequest): void {
    if (this.#over) return
    if (this.#deps.onlyPulls && message.get?.repair !== true) throw noMoreStreams('OVERLOADED')
    this.#progress()
    const request = safeCounter(message.request, 'request')
    if (message.putData) this.#putData(request, message.putData.data)
    else if (message.putBegin)
      this.#begin(request, 'putChunk', message.putBegin, (span) => this.#putBegin(request, message.putBegin, span))
    else if (message.get) this.#begin(request, 'getChunk', message.get, (span) => this.#get(request, message.get, span))
    // A put that is already committing completes without a reply.
    else if (message.cancel) this.#finish(request)
    else throw new StoreError('INVALID_ARGUMENT', 'chunk stream: a message without a body')
  }

  #begin(request: number, method: ChunkMethod, message: Begin, start: (span: Span | undefined) => void): void {
    if (this.#operations.has(request)) {
      throw new StoreError('INVALID_ARGUMENT', `chunk stream: request ${request} is already open; use a new number`)
    }
    const span = beginSpan(this.#deps.tracer, storageMethods[method], message)
    try {
      if (this.#operations.size >= limits.streamOperationsMax) {
        throw overloaded(`chunk stream: ${limits.streamOperationsMax} operations are open`)
      }
      start(span)
    } catch (error) {
      failSpan(span, error)
      this.#refuse(request, error, { method, trace: message.trace, chunk: message.id })
    }
  }

  #open(request: number, operation: Operation): void {
    this.#deps.admission.begin()
    this.#operations.set(request, operation)
  }

  #refuse(request: number, error: unknown, subject: Subject): void {
    const failure = asStoreError(error, 'chunk stream')
    this.#refusals += 1
    this.#deps.clients.failed(failure, subject)
    this.#send({
      request,
      failure: {
        code: failure.code,
        message: failure.message,
        retryAfterMs: failure.details.retryAfterMs ?? 0,
      },
    })
    if (this.#writable) this.#refusals = 0
    else this.#flow()
  }

  #send(reply: ChunkReplyOut, sent?: () => void): void {
    if (this.#over) return
    if (!this.#stream.send(reply, sent)) this.#writable = false
  }

  #onDrain(): void {
    this.#progress()
    this.#writable = true
    this.#refusals = 0
    this.#flow()
    const wake = this.#drained
    this.#drained = []
    for (const resume of wake) resume()
  }

  /** Ends an operation and sends `error`, if any, to the client. */
  #finish(request: number, error?: unknown): void {
    const operation = this.#operations.get(request)
    if (operation === undefined) return
    this.#close(request, operation, error)
    this.#flow()
    this.#maybeEnd()
  }

  #close(request: number, operation: Operation, error: unknown): void {
    this.#operations.delete(request)
    if (error !== undefined) failSpan(operation.span, error)
    this.#drop(operation)
    if (error !== undefined) this.#refuse(request, error, subjectOf(operation))
  }

  /** Frees what an operation holds. */
  #drop(operation: Operation): void {
    operation.span?.end()
    this.#deps.admission.operations.giveBack(1)
    if (operation.kind === 'get') {
      operation.over = true
      operation.reader?.close()
      operation.reader = undefined
      return
    }
    this.#deps.inflight(-operation.plan.request.length)
    if (operation.kind === 'pull') return operation.abort.abort()
    this.#deps.admission.waitingBytes.giveBack(operation.earlyBytes)
    operation.early = []
    operation.earlyBytes = 0
    if (operation.writer === undefined) this.#waitingPuts -= 1
    else if (!operation.committing) this.#incompletePuts -= 1
    operation.abort?.abort()
    if (!operation.committing) operation.writer?.abort()
  }

  #maybeEnd(): void {
    if (!this.#peerDone || this.#over) return
    for (const [request, operation] of this.#operations) {
      if (operation.kind !== 'put') continue
      const { id, length } = operation.plan.request
      if (operation.received >= length) continue
      const got = `the stream ended after ${operation.received} of its ${length} bytes`
      this.#close(
        request,
        operation,
        new StoreError('INVALID_ARGUMENT', `store chunk ${formatChunkId(id)}: ${got}; nothing was stored`),
      )
    }
    if (this.#operations.size === 0) this.#stream.end()
  }

  #release(): void {
    if (this.#over) return
    this.#over = true
    this.#watch?.cancel()
    this.#arenaTimer?.cancel()
    const operations = [...this.#operations.values()]
    this.#operations.clear()
    for (const operation of operations) this.#drop(operation)
    this.#gets.release()
    this.#onDrain()
    this.#deps.onOver()
  }

  // Puts.

  #putBegin(request: number, message: holdfast.v1.PutBegin | null | undefined, span: Span | undefined): void {
    if (!message) return
    const { access } = this.#deps
    access?.guard.checkPut(message, access.caller)
    if (message.source) return this.#pull(request, message, message.source, span)
    const plan = withSignature(planPut(this.#deps.disks, message), this.#deps.kernel, message.signedBytes)
    const writer = tryBeginPut(this.#deps.disks, plan)
    if (writer === undefined && plan.slot.room.recordShortage(this.#progressMs)) throw arenaFull(plan)
    const abort = writer === undefined ? new AbortController() : undefined
    const put: Put = {
      kind: 'put',
      plan,
      trace: message.trace,
      span,
      abort,
      progressMs: this.#progressMs,
      reportedMs: message.wantsProgress ? Number.NEGATIVE_INFINITY : undefined,
      received: 0,
      writer,
      early: [],
      earlyBytes: 0,
      committing: false,
    }
    try {
      this.#open(request, put)
    } catch (error) {
      writer?.abort() // nothing else would release its arena slot
      throw error
    }
    this.#deps.inflight(plan.request.length)
    if (abort === undefined) this.#incompletePuts += 1
    else this.#awaitArena(request, put, abort.signal)
    this.#flow()
    if (message.data.length > 0) this.#putData(request, message.data)
    else this.#report(request, put)
  }

  #pull(request: number, message: holdfast.v1.PutBegin, source: holdfast.v1.PutSource, span: Span | undefined): void {
    const plan = planPull(this.#deps.disks, message, source)
    const pull: Pull = { kind: 'pull', plan, trace: message.trace, span, abort: new AbortController() }
    const { signal } = pull.abort
    this.#open(request, pull)
    this.#deps.inflight(plan.request.length)
    const onProgress = (): void => {
      if (signal.aborted || !this.#writable) return
      this.#progress()
      this.#send({ request, pullProgress: {} })
    }
    this.#deps.pulledPuts.run(plan, signal, onProgress).then(
      (result) => {
        if (signal.aborted) return
        this.#progress()
        this.#send({ request, ...result })
        // Like an error reply, it must not pile up for a client that does not read.
        if (!this.#writable) this.#refusals += 1
        this.#finish(request)
      },
      (error: unknown) => {
        if (!signal.aborted) this.#finish(request, error)
      },
    )
  }

  #awaitArena(request: number, put: Put, signal: AbortSignal): void {
    this.#waitingPuts += 1
    this.#watchArena()
    beginPut(this.#deps.disks, put.plan, signal).then(
      (writer) => this.#admitted(request, put, writer),
      (error: unknown) => {
        if (this.#operations.get(request) === put) this.#finish(request, error)
      },
    )
  }

  /** Periodically refuses waiting puts whose disk's arena is stuck. */
  #watchArena(): void {
    this.#arenaTimer ??= this.#deps.clock.after(arenaCheckMs, () => {
      this.#arenaTimer = undefined
      const nowMs = this.#deps.clock.monotonicMs()
      for (const [request, operation] of this.#operations) {
        if (operation.kind !== 'put' || operation.writer !== undefined) continue
        if (operation.plan.slot.room.recordShortage(nowMs)) this.#finish(request, arenaFull(operation.plan))
      }
      if (this.#waitingPuts > 0) this.#watchArena()
    })
  }

  #admitted(request: number, put: Put, writer: ChunkWriter): void {
    put.plan.slot.room.recordAdmission()
    if (this.#operations.get(request) !== put) {
      writer.abort()
      return
    }
    this.#progress()
    put.progressMs = this.#progressMs
    this.#waitingPuts -= 1
    this.#incompletePuts += 1
    put.writer = writer
    put.span?.event('has room')
    const frames = put.early
    put.early = []
    this.#deps.admission.waitingBytes.giveBack(put.earlyBytes)
    put.earlyBytes = 0
    try {
      for (const frame of frames) writer.write(frame)
    } catch (error) {
      this.#finish(request, error)
      return
    }
    this.#flow()
    this.#maybeCommit(request, put)
  }

  #putData(request: number, bytes: Uint8Array): void {
    const put = this.#operations.get(request)
    // Frames of a put that has failed may still be on their way; they are dropped.
    if (put === undefined || put.kind !== 'put') return
    put.received += bytes.length
    put.progressMs = this.#progressMs
    try {
      if (put.received > put.plan.request.length) {
        throw new StoreError(
          'INVALID_ARGUMENT',
          `store chunk ${formatChunkId(put.plan.request.id)}: received more bytes than its declared length`,
        )
      }
      if (put.writer === undefined) this.#early(put, bytes)
      else {
        put.writer.write(bytes)
        put.plan.slot.room.moved(bytes.length)
      }
    } catch (error) {
      this.#finish(request, error)
      return
    }
    this.#report(request, put)
    this.#maybeCommit(request, put)
  }

  #report(request: number, put: Put): void {
    if (put.reportedMs === undefined || !this.#writable) return
    const isComplete = put.received === put.plan.request.length
    if (!isComplete && this.#progressMs - put.reportedMs < reportMs) return
    put.reportedMs = isComplete ? undefined : this.#progressMs
    this.#send({ request, putProgress: { isComplete } })
  }

  #early(put: Put, bytes: Uint8Array): void {
    const takenBytes = bytes.length + frameCostBytes
    if (!this.#deps.admission.waitingBytes.take(takenBytes)) throw arenaFull(put.plan)
    put.early.push(bytes.slice()) // `bytes` is valid only during this call
    put.earlyBytes += takenBytes
  }

  #maybeCommit(request: number, put: Put): void {
    const { writer, plan } = put
    if (writer === undefined || put.committing || put.received < plan.request.length) return
    put.committing = true
    put.span?.event('received')
    this.#incompletePuts -= 1
    this.#flow()
    const completeMs = this.#deps.clock.monotonicMs()
    finishPut(this.#deps.disks, plan, writer).then(
      (putDone) => {
        this.#deps.clients.put(
          this.#deps.clock.monotonicMs() - completeMs,
          plan.request.length,
          put.trace,
          plan.request.id,
        )
        if (this.#operations.get(request) !== put) return
        this.#progress()
        this.#send({ request, putDone })
        this.#finish(request)
      },
      (error: unknown) => {
        if (this.#operations.get(request) === put) this.#finish(request, error)
      },
    )
  }

  /** Pauses while puts wait and no admitted put needs bytes, or while the client leaves too many errors unread. */
  #flow(): void {
    if (this.#over) return
    const stop = (this.#waitingPuts > 0 && this.#incompletePuts === 0) || this.#refusals > limits.streamOperationsMax
    if (stop === this.#paused) return
    this.#paused = stop
    if (stop) this.#stream.pause()
    else this.#stream.resume()
  }

  #get(request: number, message: holdfast.v1.Get | null | undefined, span: Span | undefined): void {
    if (!message) return
    const { access } = this.#deps
    const recheck = access?.guard.checkGet(message, access.caller)
    const askedMs = this.#progressMs
    const get: Get = { kind: 'get', message, span, askedMs, recheck, reader: undefined, room: 0, over: false }
    this.#open(request, get)
    this.#gets.start(request, get)
  }
}

export function serveChunkStream(stream: Duplex<ChunkReplyOut, ChunkRequest>, deps: ChunkStreamDeps): void {
  new ChunkStream(stream, deps)
}

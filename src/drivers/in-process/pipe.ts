/**
 * The two ends of a stream within one process. They pass the frames of the lane without a socket.
 *
 * Invariants: frames stay in order, and none is delivered while paused or inside the sender's call. A frame counts as
 * sent only after its delivery. Only a server's handler sees memory of the sender, and only until it returns.
 */

import { StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import { headBytes, type LaneFrame, laneFrame, messageBytesMax, newTarget, oversized, plain } from '../lane/frames.ts'
import type { FrameStream } from '../net/duplex.ts'

/** After this many batches or bytes an end waits for the event loop, so that a busy stream cannot starve I/O and timers. */
const batchesPerTurn = 32
const bytesPerTurn = 4 * 1024 * 1024

type Side = 'client' | 'server'

interface Queued {
  readonly frame: LaneFrame
  readonly sent: (error: undefined) => void
}

function copyOf(bytes: Uint8Array, allocate: (length: number) => Buffer): Buffer {
  const copy = allocate(bytes.length)
  copy.set(bytes)
  return copy
}

export class PipeEnd implements FrameStream<LaneFrame> {
  readonly peer: PipeEnd
  /** Called once, with the reason if the stream broke. */
  onClosed: (error: StoreError | undefined) => void = () => undefined
  readonly #side: Side
  readonly #isBulk: boolean
  /** What the peer has written. */
  #inbox: Queued[] = []
  /** What follows the inbox. */
  #last: 'end' | StoreError | undefined
  #paused = false
  #isScheduled = false
  #isClosed = false
  #deliveredBytes = 0
  #probeBytes = 0
  #batches = 0
  #yieldAtBytes = bytesPerTurn
  #onData: (frame: LaneFrame) => void = () => undefined
  #onEnd: () => void = () => undefined

  /** Without `client`, this makes the client's end, whose `peer` is the server's. */
  constructor(isBulk: boolean, client?: PipeEnd) {
    this.#isBulk = isBulk
    this.#side = client === undefined ? 'client' : 'server'
    this.peer = client ?? new PipeEnd(isBulk, this)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  get receivedBytes(): number {
    return this.#deliveredBytes + this.#probeBytes
  }

  get takenBytes(): number {
    return this.peer.#deliveredBytes
  }

  on(event: 'data' | 'end', listener: ((frame: LaneFrame) => void) & (() => void)): void {
    if (event === 'data') this.#onData = listener
    else this.#onEnd = listener
  }

  write({ request, bytes }: LaneFrame, sent: Queued['sent']): boolean {
    const { peer } = this
    if (this.#isClosed || peer.#isClosed) return false
    const max = this.#isBulk ? messageBytesMax[this.#side] : limits.messageBytesMax
    if (request === undefined && bytes.length > max) {
      this.abort(oversized(bytes.length, max))
      return false
    }
    // The receiver keeps views on a message.
    const own = request === undefined ? copyOf(bytes, Buffer.allocUnsafe) : bytes
    peer.#inbox.push({ frame: laneFrame(request, this.#isBulk ? plain(own) : own), sent })
    peer.#schedule()
    return true
  }

  end(): void {
    this.peer.#last ??= 'end'
    this.peer.#schedule()
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    this.#paused = false
    if (this.#inbox.length > 0 || this.#last !== undefined) this.#schedule()
  }

  /** As on the lane, a paused end shows its peer that it is alive. */
  probe(): void {
    if (this.#paused) this.peer.#probeBytes += headBytes
  }

  /** Closes this end now. The peer closes after the messages that it takes without pausing. */
  abort(error: StoreError): void {
    if (this.#isClosed) return
    const { peer } = this
    // The sender may reuse the memory of its data frames from now on.
    if (this.#isBulk) peer.#inbox = []
    peer.#last = error
    peer.#schedule()
    this.#close(error)
  }

  #close(error: StoreError | undefined): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#inbox = []
    this.onClosed(error)
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isClosed) return
    this.#isScheduled = true
    if (++this.#batches < batchesPerTurn && this.#deliveredBytes < this.#yieldAtBytes) {
      process.nextTick(this.#deliver)
      return
    }
    this.#batches = 0
    this.#yieldAtBytes = this.#deliveredBytes + bytesPerTurn
    setImmediate(this.#deliver)
  }

  readonly #deliver = (): void => {
    this.#isScheduled = false
    const inbox = this.#inbox
    let at = 0
    // Frames that are written meanwhile belong to the next batch. An abort replaces the inbox.
    for (const count = inbox.length; at < count && !this.#paused && inbox === this.#inbox; at++) {
      const { frame, sent } = inbox[at] as Queued
      this.#deliveredBytes += frame.length
      const isKept = frame.request !== undefined && this.#side === 'client'
      this.#onData(isKept ? laneFrame(frame.request, plain(copyOf(frame.bytes, newTarget))) : frame)
      if (!this.peer.#isClosed) sent(undefined)
    }
    inbox.splice(0, at)
    if (this.#last !== undefined) this.#finish(this.#last)
  }

  #finish(last: 'end' | StoreError): void {
    if (last instanceof StoreError) return this.#close(last)
    if (this.#paused || this.#inbox.length > 0) return
    this.#last = undefined
    this.#onEnd()
    if (this.#side === 'server' || this.#isClosed) return
    // The server's end is the last frame of a stream.
    this.#close(undefined)
    this.peer.#close(undefined)
  }
}

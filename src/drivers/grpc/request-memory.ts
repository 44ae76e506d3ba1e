/**
 * What a peer can make a gRPC server hold by sending a message in part, or in crumbs.
 *
 * HTTP/2's windows bound only the bytes that nobody has taken yet. A message is gathered until it is whole, of each stream up to
 * 4 MiB, and Node makes a Buffer of each DATA frame: 200 bytes for one with a single byte in it. So a message is gathered in one
 * memory that grows with it, small frames are joined while a stream is paused, and what is not whole is bounded over all streams.
 *
 * Once half of that is taken the messages that were begun first go on, and the others are not read before there is room again:
 * HTTP/2's windows hold their senders back. To end streams instead would have a thousand clients begin anew for ever, and none finish.
 * Only who keeps others waiting for long is ended, or who alone holds too much.
 */

import { constants, type ServerHttp2Stream } from 'node:http2'
import { PassingMap } from '../../base/churn-map.ts'
import { limits } from '../../model/limits.ts'

const unfinishedBytesDefault = 128 * 1024 * 1024
/** A message takes moments; over a slow line 4 MiB take half a minute. */
const patienceMsDefault = 30_000
/** What HTTP/2's own window lets a peer leave with us anyhow. Less than this of a stream is not counted. */
const countedBytesMin = 64 * 1024
/** Frames below this are joined; in larger ones it is the bytes that count. */
const smallFrameBytes = 1024
/** What grpc-js keeps beside the bytes for each piece of a message, and for each message that was not asked for yet. */
const pieceBytes = 200
const messageBytes = 600
/** Whether a message is compressed, and its length. */
const headBytes = 5

const nothing = Buffer.alloc(0)

/** Bytes that come piece by piece, in one memory at most twice as large as they are. */
export class Gathered {
  #memory = nothing
  #length = 0

  get length(): number {
    return this.#length
  }

  /** `wantBytes`: how many there will be, when that is known. */
  add(piece: Uint8Array, wantBytes: number = Number.MAX_SAFE_INTEGER): void {
    const length = this.#length + piece.length
    if (length > this.#memory.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(length, Math.min(wantBytes, 2 * this.#memory.length)))
      larger.set(this.#memory.subarray(0, this.#length))
      this.#memory = larger
    }
    this.#memory.set(piece, this.#length)
    this.#length = length
  }

  /** All of it; it is empty after that. */
  take(): Buffer {
    const whole = this.#memory.subarray(0, this.#length)
    this.#memory = nothing
    this.#length = 0
    return whole
  }
}

/** Stops reading a stream whatever its user asks for; returns what has it go on as the user wishes by then. */
function holdBack(stream: ServerHttp2Stream): () => void {
  const { pause, resume } = stream
  let wanted = !stream.isPaused()
  pause.call(stream)
  stream.pause = () => {
    wanted = false
    return stream
  }
  stream.resume = () => {
    wanted = true
    return stream
  }
  return () => {
    stream.pause = pause
    stream.resume = resume
    if (wanted) stream.resume()
  }
}

interface Held {
  bytes: number
  /** Since when it could go on. */
  sinceMs: number
  /** Only while it is held back. */
  letGo: (() => void) | undefined
}

/** Its user does not read it now: it would keep its place in vain. */
function isIdle(stream: ServerHttp2Stream, { letGo }: Held): boolean {
  return letGo === undefined && stream.isPaused()
}

/** Messages that have come in part, over all streams of a server. */
export class Unfinished {
  readonly #bytesMax: number
  readonly #patienceMs: number
  /** So many always go on: all of them whole take half of the bound. */
  readonly #first: number
  /** What is held of each; the longest under way first. */
  readonly #held = new PassingMap<ServerHttp2Stream, Held>()
  #bytes = 0
  #waiting = 0
  #timer: NodeJS.Timeout | undefined

  constructor(bytesMax: number = unfinishedBytesDefault, patienceMs: number = patienceMsDefault) {
    this.#bytesMax = bytesMax
    this.#patienceMs = patienceMs
    this.#first = Math.max(1, Math.floor(bytesMax / 2 / limits.messageBytesMax))
  }

  /** So much is held now for a message of the stream; 0: nothing, or the stream is over. */
  holds(stream: ServerHttp2Stream, bytes: number): void {
    const counted = bytes < countedBytesMin ? 0 : bytes
    let held = this.#held.get(stream)
    if (counted === 0) {
      if (held !== undefined) this.#forget(stream, held)
      return
    }
    if (held === undefined) {
      held = { bytes: 0, sinceMs: performance.now(), letGo: undefined }
      this.#held.set(stream, held)
    }
    this.#bytes += counted - held.bytes
    held.bytes = counted
    if (counted > this.#bytesMax / 8) this.#end(stream, held)
    else if (this.#bytes > this.#bytesMax / 2 && held.letGo === undefined && !this.#isFirst(stream)) {
      held.letGo = holdBack(stream)
      this.#waiting++
      if (this.#timer === undefined) this.#lookLater()
    }
  }

  #forget(stream: ServerHttp2Stream, held: Held): void {
    this.#held.delete(stream)
    this.#bytes -= held.bytes
    this.#letGo(held)
    if (this.#waiting > 0) this.#goOn()
  }

  #letGo(held: Held): void {
    if (held.letGo === undefined) return
    held.letGo()
    held.letGo = undefined
    held.sinceMs = performance.now()
    this.#waiting--
  }

  #isFirst(stream: ServerHttp2Stream): boolean {
    let place = 0
    for (const [one, held] of this.#held) {
      if (one === stream) return true
      if (!isIdle(one, held) && ++place === this.#first) return false
    }
    return false
  }

  /** Has those go on that there is room for, the longest under way first. */
  #goOn(): void {
    let room = this.#bytesMax / 2 - this.#bytes
    let place = 0
    for (const [stream, held] of this.#held) {
      if (place >= this.#first && room <= 0) return
      if (!isIdle(stream, held)) place++
      if (held.letGo === undefined) continue
      this.#letGo(held)
      room -= limits.messageBytesMax / 4
    }
  }

  /** Ends who could go on all the time while others waited. */
  #endSlow(): void {
    this.#timer = undefined
    if (this.#waiting === 0) return
    const before = performance.now() - this.#patienceMs
    for (const [stream, held] of this.#held) {
      if (held.letGo === undefined && held.sinceMs < before) this.#end(stream, held)
    }
    if (this.#waiting > 0) this.#lookLater()
  }

  #lookLater(): void {
    this.#timer = setTimeout(() => this.#endSlow(), this.#patienceMs / 4).unref()
  }

  #end(stream: ServerHttp2Stream, held: Held): void {
    this.#forget(stream, held)
    // In a turn of its own: a session that has to send while Node.js closes one of its streams sends nothing for ever.
    setImmediate(() => stream.close(constants.NGHTTP2_ENHANCE_YOUR_CALM))
  }
}

/** Joins the small frames that come while the stream is paused. What is read is the same, in fewer pieces. */
export function joinWhilePaused(stream: ServerHttp2Stream): void {
  const push = stream.push.bind(stream)
  const read = stream.read.bind(stream)
  const joined = new Gathered()
  const handOver = (): void => {
    if (joined.length > 0) push(joined.take())
  }
  stream.push = (frame: Buffer | null) => {
    if (frame !== null && frame.length < smallFrameBytes && stream.isPaused()) {
      joined.add(frame)
      return false
    }
    handOver()
    return push(frame)
  }
  stream.read = (size?: number) => {
    // 0 only asks for more to come.
    if (size !== 0) handOver()
    return read(size)
  }
}

/** Tells `holds` what grpc-js keeps of what has come: a message that is not whole in the pieces that it came in. */
export function watchPieces(stream: ServerHttp2Stream, holds: (bytes: number) => void): void {
  let headFilled = 0
  let left = 0
  let held = 0
  stream.on('data', (frame: Buffer) => {
    let messages = 0
    for (let at = 0; at < frame.length; ) {
      if (headFilled < headBytes) {
        if (headFilled > 0) left = left * 256 + (frame[at] as number)
        headFilled++
        at++
      } else {
        const taken = Math.min(left, frame.length - at)
        left -= taken
        at += taken
        held += taken + pieceBytes
      }
      if (headFilled < headBytes || left > 0) continue
      headFilled = 0
      held = 0
      messages++
    }
    // It reads no further before all of them were asked for.
    holds(held + Math.max(0, messages - 1) * messageBytes)
  })
}

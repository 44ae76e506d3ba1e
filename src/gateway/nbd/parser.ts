/**
 * Splits what an NBD client sends into messages. The caller knows the phase and asks for the next message of that kind.
 * Each method returns undefined, or false, until enough bytes were pushed.
 *
 * Invariant: the result does not depend on how the input is cut into packets. A payload is copied at most once.
 */

import { pieceMemory } from '../../wire/byte-pool.ts'
import { type Cookie, optionMagic, requestMagic } from './protocol.ts'

/** A packet of this size may be from `pieceMemory`. The parser copies its bytes, and then returns it there. */
export const pooledPacketBytesMin: number = 64 * 1024

/** Uninitialized. Its last user may return it to `pieceMemory`. */
export function takeBuffer(length: number): Buffer {
  if (length < Buffer.poolSize) return Buffer.allocUnsafe(length)
  const { buffer, byteOffset } = pieceMemory.take(length)
  return Buffer.from(buffer, byteOffset, length)
}

/** The client does not follow the protocol, and the connection cannot continue. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError'
}

export interface OptionHeader {
  readonly option: number
  readonly length: number
}

export interface Request extends Cookie {
  readonly flags: number
  readonly command: number
  /** Rounded above 2^53, which is beyond the end of every volume. */
  readonly offset: number
  readonly length: number
}

export class Parser {
  readonly #packets: Buffer[] = []
  /** The position in the first packet. */
  #at = 0
  #buffered = 0
  /** A message that spans packets. */
  #partial: Buffer | undefined
  /** How much of the current message was copied or skipped. */
  #done = 0

  /** Bytes that were pushed and are not part of a message yet. */
  get buffered(): number {
    return this.#buffered
  }

  push(packet: Buffer): void {
    if (packet.length === 0) return
    this.#packets.push(packet)
    this.#buffered += packet.length
  }

  /** The next `length` bytes. After undefined, ask for the same length again. */
  bytes(length: number): Buffer | undefined {
    const first = this.#packets[0]
    const mayShare = first !== undefined && first.length < pooledPacketBytesMin
    if (this.#partial === undefined && mayShare && first.length - this.#at >= length) {
      const bytes = first.subarray(this.#at, this.#at + length)
      this.#advance(first, length)
      return bytes
    }
    if (first === undefined && length > 0) return undefined
    const bytes = (this.#partial ??= takeBuffer(length))
    if (!this.#consume(length, bytes)) return undefined
    this.#partial = undefined
    return bytes
  }

  /** Discards the next `length` bytes without holding them. After false, ask for the same length again. */
  skip(length: number): boolean {
    return this.#consume(length, undefined)
  }

  optionHeader(): OptionHeader | undefined {
    const bytes = this.bytes(16)
    if (bytes === undefined) return undefined
    if (bytes.readBigUInt64BE(0) !== optionMagic) throw new ProtocolError('an option has the wrong magic number')
    return { option: bytes.readUInt32BE(8), length: bytes.readUInt32BE(12) }
  }

  request(): Request | undefined {
    const bytes = this.bytes(28)
    if (bytes === undefined) return undefined
    if (bytes.readUInt32BE(0) !== requestMagic) throw new ProtocolError('a request has the wrong magic number')
    return {
      flags: bytes.readUInt16BE(4),
      command: bytes.readUInt16BE(6),
      cookieHigh: bytes.readUInt32BE(8),
      cookieLow: bytes.readUInt32BE(12),
      offset: bytes.readUInt32BE(16) * 2 ** 32 + bytes.readUInt32BE(20),
      length: bytes.readUInt32BE(24),
    }
  }

  #consume(length: number, into: Buffer | undefined): boolean {
    while (this.#done < length) {
      const first = this.#packets[0]
      if (first === undefined) return false
      const count = Math.min(length - this.#done, first.length - this.#at)
      if (into !== undefined) first.copy(into, this.#done, this.#at, this.#at + count)
      this.#done += count
      this.#advance(first, count)
    }
    this.#done = 0
    return true
  }

  #advance(first: Buffer, count: number): void {
    this.#at += count
    this.#buffered -= count
    if (this.#at < first.length) return
    this.#packets.shift()
    pieceMemory.giveBack(first)
    this.#at = 0
  }
}

export interface ExportQuery {
  readonly name: string
  /** The types of information that the client asks for. */
  readonly wanted: readonly number[]
}

export interface ContextQuery {
  readonly name: string
  readonly queries: readonly string[]
}

/** A string with a 32-bit length, and the position after it. */
function stringAt(data: Buffer, at: number): { readonly text: string; readonly end: number } | undefined {
  if (at + 4 > data.length) return undefined
  const end = at + 4 + data.readUInt32BE(at)
  return end > data.length ? undefined : { text: data.toString('utf8', at + 4, end), end }
}

/** The data of NBD_OPT_INFO and NBD_OPT_GO. Undefined if it is malformed. */
export function parseExportQuery(data: Buffer): ExportQuery | undefined {
  const name = stringAt(data, 0)
  if (name === undefined || name.end + 2 > data.length) return undefined
  const length = data.readUInt16BE(name.end)
  if (name.end + 2 + 2 * length !== data.length) return undefined
  return { name: name.text, wanted: Array.from({ length }, (_, at) => data.readUInt16BE(name.end + 2 + 2 * at)) }
}

/** The data of NBD_OPT_LIST_META_CONTEXT and NBD_OPT_SET_META_CONTEXT. Undefined if it is malformed. */
export function parseContextQuery(data: Buffer): ContextQuery | undefined {
  const name = stringAt(data, 0)
  if (name === undefined || name.end + 4 > data.length) return undefined
  const queries: string[] = []
  let at = name.end + 4
  for (let left = data.readUInt32BE(name.end); left > 0; left--) {
    const query = stringAt(data, at)
    if (query === undefined) return undefined
    queries.push(query.text)
    at = query.end
  }
  return at === data.length ? { name: name.text, queries } : undefined
}

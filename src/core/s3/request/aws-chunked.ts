/**
 * Decodes the aws-chunked framing: signed chunks, signed chunks with a trailer, or unsigned chunks with a trailer.
 *
 * Data is passed on without a copy and before its chunk's signature is checked, so memory does not depend on the chunk
 * size. Invariant: `end` returns only if every signature was right. The caller must commit nothing before that.
 */

import { S3Error } from '../errors.ts'
import { byteText } from './uri.ts'

/** The chain of signatures, which starts at that of the request. The checks throw SignatureDoesNotMatch. */
export interface ChunkVerifier {
  update(data: Uint8Array): void
  /** Checks the data since the previous chunk. */
  endChunk(signature: string): void
  /** `text` has a line `name:value\n` for each trailer. */
  checkTrailer(text: string, signature: string): void
}

const lineBytesMax = 256
const trailerBytesMax = 1024
const newline = 0x0a
const trailerSignature = 'x-amz-trailer-signature'

function badFraming(why: string): S3Error {
  return new S3Error('IncompleteBody', `The aws-chunked body is malformed: ${why}.`)
}

export function badTrailer(): S3Error {
  const message =
    'The request contained trailing data that was not well-formed or did not conform to our published schema.'
  return new S3Error('MalformedTrailerError', message)
}

export class ChunkedDecoder {
  readonly #verifier: ChunkVerifier | undefined
  #state: 'header' | 'data' | 'data-end' | 'trailer' = 'header'
  /** The part of a line, or of the trailer, that has arrived. */
  #text = ''
  #dataLeft = 0
  #signature = ''

  /** Without a verifier, the chunks are unsigned. */
  constructor(verifier: ChunkVerifier | undefined) {
    this.#verifier = verifier
  }

  /** The data in the next piece of the body, as views of it. */
  push(piece: Uint8Array): Uint8Array[] {
    const out: Uint8Array[] = []
    for (let at = 0; at < piece.length;) {
      if (this.#state === 'data') {
        const data = piece.subarray(at, Math.min(piece.length, at + this.#dataLeft))
        this.#verifier?.update(data)
        out.push(data)
        at += data.length
        this.#dataLeft -= data.length
        if (this.#dataLeft === 0) this.#state = 'data-end'
      } else if (this.#state === 'trailer') {
        if (this.#text.length + piece.length - at > trailerBytesMax) throw badTrailer()
        this.#text += byteText(piece.subarray(at))
        at = piece.length
      } else {
        const found = piece.indexOf(newline, at)
        const end = found < 0 ? piece.length : found + 1
        if (this.#text.length + end - at > lineBytesMax) throw badFraming('a line is too long')
        this.#text += byteText(piece.subarray(at, end))
        at = end
        if (found >= 0) this.#takeLine()
      }
    }
    return out
  }

  #takeLine(): void {
    const line = this.#text
    this.#text = ''
    if (this.#state === 'data-end') {
      if (line !== '\r\n') throw badFraming('a chunk is longer than its size')
      this.#verifier?.endChunk(this.#signature)
      this.#state = 'header'
      return
    }
    const match = /^([0-9a-fA-F]{1,16})(?:;chunk-signature=([^\r]*))?\r\n$/.exec(line)
    if (match === null) throw badFraming('a chunk does not start with its size')
    this.#dataLeft = Number.parseInt(match[1] as string, 16)
    this.#signature = match[2] ?? ''
    this.#state = this.#dataLeft === 0 ? 'trailer' : 'data'
    if (this.#dataLeft === 0) this.#verifier?.endChunk(this.#signature)
  }

  /** Call it at the end of the body. Returns the trailers, with names in lower case. */
  end(): ReadonlyMap<string, string> {
    if (this.#state !== 'trailer') throw badFraming('it ends before its last chunk')
    const trailers = new Map<string, string>()
    // Clients differ in their line ends and empty lines. minio-go puts both kinds before the signature.
    for (const line of this.#text.split(/[\r\n]+/)) {
      if (line === '') continue
      const at = line.indexOf(':')
      const name = line.slice(0, at).toLowerCase()
      if (at < 1 || trailers.has(name)) throw badTrailer()
      trailers.set(name, line.slice(at + 1).trim())
    }
    const signature = trailers.get(trailerSignature) ?? ''
    trailers.delete(trailerSignature)
    if (trailers.size > 0) {
      this.#verifier?.checkTrailer([...trailers].map(([name, value]) => `${name}:${value}\n`).join(''), signature)
    }
    return trailers
  }
}

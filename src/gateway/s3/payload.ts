/**
 * The body of a request, decoded and verified.
 *
 * Invariants: the stream ends only if its length, its signatures and all its digests are right. If the size is known,
 * the last piece is held back until then, so a reader never gets all the bytes of a bad body.
 */

import { emptyBytes } from '../../base/bytes.ts'
import { S3Error } from '../../core/s3/errors.ts'
import { badTrailer, ChunkedDecoder, type ChunkVerifier } from '../../core/s3/request/aws-chunked.ts'
import { type BodyPlan, planBody } from '../../core/s3/request/body-plan.ts'
import type { HeaderValues } from '../../core/s3/request/head.ts'
import { parseXml, xmlLimits } from '../../core/s3/request/xml-reader.ts'
import type { XmlElement } from '../../core/s3/xml.ts'
import { isStoreError } from '../../model/errors.ts'
import type { ChecksumAlgorithm } from '../../model/objects/attributes.ts'
import { BodyDigests, type DigestParts } from './body-digests.ts'
import type { Payload } from './call.ts'

/** An object up to this size is stored from memory, which costs less than a stream. */
const smallBytesMax = 64 * 1024

/** The bytes that all requests together may still hold in memory as whole bodies. */
export interface BodyMemory {
  /** For documents, which are refused without it. */
  freeBytes: number
  /** For small objects, which are streamed without it. */
  freeObjectBytes: number
}

export interface BodySource {
  readonly headers: HeaderValues
  readonly query: ReadonlyMap<string, string>
  /** False if the checksum headers describe something else than this body. */
  readonly hasOwnChecksum: boolean
  /** False if the request has neither Content-Length nor Transfer-Encoding. */
  readonly isFramed: boolean
  readonly open: () => AsyncIterable<Uint8Array>
  /** Frees a piece that is no longer used. */
  readonly free?: ((piece: Uint8Array) => void) | undefined
  /** Called for each piece. Rejects if the sender may no longer send. */
  readonly check?: () => Promise<void> | undefined
  /** A timeout or a cancellation of `open` is then the client's fault. */
  readonly isFromClient: boolean
  /** Undefined unless the request is signed with SigV4. */
  readonly chunks: (() => ChunkVerifier | undefined) | undefined
}

function wrongLength(size: number): S3Error {
  const message = 'You did not provide the number of bytes specified by the Content-Length HTTP header.'
  return new S3Error('IncompleteBody', message, { fields: { NumberBytesExpected: String(size) } })
}

function transferError(error: unknown): unknown {
  if (!isStoreError(error)) return error
  if (error.code === 'CANCELLED') return new S3Error('IncompleteBody', 'The request body terminated unexpectedly.')
  if (error.code !== 'TIMEOUT') return error
  const message = 'Your socket connection to the server was not read from or written to within the timeout period.'
  return new S3Error('RequestTimeout', message, { headers: { connection: 'close' } })
}

/** The pieces have `size` bytes together. A single one is not copied, unless it would keep a larger buffer. */
async function collect(pieces: AsyncIterable<Uint8Array>, size: number): Promise<Uint8Array> {
  let bytes: Uint8Array | undefined
  let at = 0
  for await (const piece of pieces) {
    bytes ??= piece.length === size && piece.buffer.byteLength === size ? piece : Buffer.allocUnsafeSlow(size)
    if (bytes !== piece) bytes.set(piece, at)
    at += piece.length
  }
  return bytes ?? emptyBytes
}

export class RequestPayload implements Payload {
  readonly #source: BodySource
  readonly #parts: DigestParts
  readonly #memory: BodyMemory
  #plan: BodyPlan | undefined
  #digests: ReturnType<Payload['digests']> | undefined
  #isOpened = false
  /** The reader is done with each piece when it asks for the next. */
  #freesPieces = false
  #heldBytes = 0
  receivedBytes = 0

  constructor(source: BodySource, parts: DigestParts, memory: BodyMemory) {
    this.#source = source
    this.#parts = parts
    this.#memory = memory
  }

  /** Most requests have no body, so the headers are read on first use. */
  #planned(): BodyPlan {
    const { headers, query, hasOwnChecksum } = this.#source
    return (this.#plan ??= planBody(headers, query, hasOwnChecksum))
  }

  get size(): number | undefined {
    return this.#planned().size
  }

  get algorithm(): ChecksumAlgorithm | undefined {
    return this.#planned().algorithm
  }

  /** True until a body that the request has was read to its end. */
  get isPending(): boolean {
    return this.#source.isFramed && this.#source.headers['content-length'] !== '0' && this.#digests === undefined
  }

  stream(algorithm?: ChecksumAlgorithm): AsyncIterable<Uint8Array> {
    if (!this.#source.isFramed) {
      throw new S3Error('MissingContentLength', 'You must provide the Content-Length HTTP header.')
    }
    return this.#open(algorithm)
  }

  async withContent<T>(
    use: (content: Uint8Array | AsyncIterable<Uint8Array>) => Promise<T>,
    algorithm?: ChecksumAlgorithm,
  ): Promise<T> {
    const pieces = this.stream(algorithm)
    this.#freesPieces = true
    const { size } = this
    if (size === undefined || size > Math.min(smallBytesMax, this.#memory.freeObjectBytes)) return use(pieces)
    this.#memory.freeObjectBytes -= size
    try {
      return await use(await collect(pieces, size))
    } finally {
      this.#memory.freeObjectBytes += size
    }
  }

  #open(algorithm: ChecksumAlgorithm | undefined): AsyncIterable<Uint8Array> {
    if (this.#isOpened) throw new Error('the body of a request was read twice')
    this.#isOpened = true
    const plan = this.#planned()
    const verifier = plan.framing === 'signed-chunks' ? this.#source.chunks?.() : undefined
    if (plan.framing === 'signed-chunks' && verifier === undefined) {
      throw new S3Error('InvalidRequest', 'A body with signed chunks needs a request that is signed with SigV4.')
    }
    const decoder = plan.framing === 'plain' ? undefined : new ChunkedDecoder(verifier)
    return this.#read(plan, decoder, plan.algorithm ?? algorithm)
  }

  async *#read(
    plan: BodyPlan,
    decoder: ChunkedDecoder | undefined,
    algorithm: ChecksumAlgorithm | undefined,
  ): AsyncGenerator<Uint8Array, void, void> {
    const { size } = plan
    const algorithms = new Set<ChecksumAlgorithm>(['MD5'])
    if (plan.sha256 !== undefined) algorithms.add('SHA256')
    if (algorithm !== undefined) algorithms.add(algorithm)
    const running = new BodyDigests(this.#parts, algorithms, size)
    let digests: ReadonlyMap<string, string | undefined>
    let last: Uint8Array | undefined
    try {
      for await (const raw of this.#source.open()) {
        const checked = this.#source.check?.()
        if (checked !== undefined) await checked
        for (const piece of decoder?.push(raw) ?? [raw]) {
          if (piece.length === 0) continue
          this.receivedBytes += piece.length
          if (size !== undefined && this.receivedBytes > size) throw wrongLength(size)
          await running.update(piece)
          if (this.receivedBytes === size) last = piece
          else yield piece
        }
        if (this.#freesPieces && last === undefined) this.#source.free?.(raw)
      }
      digests = await running.finish()
    } catch (error) {
      throw this.#source.isFromClient ? transferError(error) : error
    } finally {
      await running.close()
    }
    const trailers = decoder?.end()
    if (size !== undefined && this.receivedBytes !== size) throw wrongLength(size)
    const value = algorithm && Buffer.from(digests.get(algorithm) ?? '', 'hex').toString('base64')
    const sha256 = plan.sha256 === undefined ? undefined : digests.get('SHA256')
    const computed = { md5: digests.get('MD5') ?? '', sha256, checksum: value }
    checkDigests(plan, computed, this.#source.hasOwnChecksum ? trailers : undefined)
    const checksum = algorithm && value !== undefined ? ({ algorithm, type: 'FULL_OBJECT', value } as const) : undefined
    this.#digests = { md5: computed.md5, checksum }
    if (last === undefined) return
    yield last
    // `collect` may keep the only piece of a body.
    if (this.#freesPieces && last.length !== size) this.#source.free?.(last)
  }

  digests(): ReturnType<Payload['digests']> {
    if (this.#digests === undefined) throw new Error('the digests of a body were used before it was verified')
    return this.#digests
  }

  async bytes(bytesMax: number): Promise<Uint8Array> {
    const tooLong = (): S3Error =>
      new S3Error('MaxMessageLengthExceeded', `Your request was too big: the limit is ${bytesMax} bytes.`)
    if ((this.size ?? 0) > bytesMax) throw tooLong()
    // The pieces are copied, because a tiny one would keep its whole network buffer.
    let buffer = Buffer.alloc(0)
    let length = 0
    try {
      for await (const piece of this.#open(undefined)) {
        const needed = length + piece.length
        if (needed > bytesMax) throw tooLong()
        if (needed > buffer.length) buffer = this.#grown(buffer, Math.min(this.size ?? bytesMax, 2 * needed))
        buffer.set(piece, length)
        length = needed
      }
    } finally {
      this.#memory.freeBytes += this.#heldBytes
      this.#heldBytes = 0
    }
    return buffer.subarray(0, length)
  }

  #grown(buffer: Buffer, bytes: number): Buffer<ArrayBuffer> {
    const more = bytes - buffer.length
    if (more > this.#memory.freeBytes) throw new S3Error('SlowDown', 'Please reduce your request rate.')
    this.#memory.freeBytes -= more
    this.#heldBytes += more
    return Buffer.concat([buffer], bytes)
  }

  async xml(root: string): Promise<XmlElement> {
    return parseXml(await this.bytes(xmlLimits.bytes), root)
  }
}

interface Computed {
  readonly md5: string
  readonly sha256: string | undefined
  readonly checksum: string | undefined
}

function checkDigests(plan: BodyPlan, computed: Computed, trailers: ReadonlyMap<string, string> | undefined): void {
  if (computed.sha256 !== plan.sha256) {
    const fields = { ClientComputedContentSHA256: plan.sha256 ?? '', S3ComputedContentSHA256: computed.sha256 ?? '' }
    const message = "The provided 'x-amz-content-sha256' header does not match what was computed."
    throw new S3Error('XAmzContentSHA256Mismatch', message, { fields })
  }
  if (plan.md5 !== undefined && Buffer.from(plan.md5, 'base64').toString('hex') !== computed.md5) {
    const fields = { ExpectedDigest: plan.md5, CalculatedDigest: Buffer.from(computed.md5, 'hex').toString('base64') }
    throw new S3Error('BadDigest', 'The Content-MD5 you specified did not match what we received.', { fields })
  }
  const expected = plan.trailer === undefined ? plan.checksum : trailers?.get(plan.trailer)
  const announced = plan.trailer === undefined ? 0 : 1
  if ((trailers?.size ?? 0) !== announced || (announced === 1 && expected === undefined)) throw badTrailer()
  if (expected !== undefined && expected !== computed.checksum) {
    throw new S3Error('BadDigest', `The ${plan.algorithm} you specified did not match the calculated checksum.`)
  }
}

/**
 * The body of a put or a part, over all its attempts: its chunks as they are stored, its plain size and its digests.
 *
 * Invariant: `close` closes every stream that was opened, and releases the reserved memory.
 */

import { toHex } from '../../base/bytes.ts'
import { encryptedLength, plainBlockBytes } from '../../core/object/encrypted-size.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { limits } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import type { Hash } from '../../ports/security/crypto.ts'
import type { DigestOptions, Digests } from '../api/object-types.ts'
import type { Body } from '../api/types.ts'
import { checkDigests } from '../attributes/check.ts'
import { withSignal } from '../call/scope.ts'
import { type BodyKey, encryptBlocks } from '../encryption/encrypt.ts'
import type { WireEncryption } from '../attributes/to-wire.ts'
import { cipherOf } from '../encryption/cipher-text.ts'
import { cryptoOf } from '../encryption/keys.ts'
import { type BufferPool, type ChunkSource, isInMemory, isReplayable, openBody, sizeOfBody } from '../write/body.ts'
import type { GatherBudget } from './gather-budget.ts'
import { Rewindable } from './rewindable.ts'

/** Lets a simulation reach stripes and staged pages with small objects. */
export interface WriteTuning {
  /** Replaces `stripeCuts.objectBytesMin`. */
  readonly stripeBytesMin: number
  /** A put with more chunks stages its manifest, also if that has one page. */
  readonly inlineChunksMax: number
  /** Limits the time for which a client stores replicas after a stripe has failed. */
  readonly pauseMaxMs: number
}

export interface BodyDeps {
  readonly tuning?: Partial<WriteTuning> | undefined
  readonly env: Env
  readonly pool: BufferPool
  readonly chunkBytes: number
  /** Undefined: every chunk but the last has `chunkBytes`. */
  readonly gathering?: GatherBudget | undefined
}

export interface BodyOptions extends DigestOptions {
  readonly body: Body
  /** The declared size. A body of another size is rejected. */
  readonly size?: number | undefined
}

/** One pass over the bytes to store. */
export interface StoredBytes extends Pick<ChunkSource, 'next'> {
  /** The chunks are slices of the caller's memory. */
  readonly isHeldByCaller: boolean
  readonly isEncrypted: boolean
}

export class PutBody {
  readonly #deps: BodyDeps
  readonly #options: BodyOptions
  readonly #chunkSizes: readonly number[] | undefined
  #sources: ChunkSource[] = []
  #stream: Rewindable | undefined
  #md5: Hash | undefined
  #reserved = 0
  #isClosed = false
  /** Plain bytes read in the current pass. */
  size = 0
  /** Set if the body is encrypted already. */
  readonly cipher: WireEncryption | undefined

  /** `chunkSizes` replaces the client's chunk size for a body in plain text. Its last size repeats. */
  constructor(deps: BodyDeps, options: BodyOptions, chunkSizes?: readonly number[]) {
    this.cipher = cipherOf(options)
    this.#chunkSizes = chunkSizes ?? (this.cipher && [deps.chunkBytes - (deps.chunkBytes % limits.blockBytes)])
    this.#deps = deps
    this.#options = options
  }

  /** True if `open` may be called for another attempt. */
  get canRestart(): boolean {
    return isReplayable(this.#options.body) || this.#sources.length === 0 || this.#stream?.canRewind === true
  }

  /** Starts a pass, which is encrypted if there is a `key`. */
  open(key: BodyKey | undefined): StoredBytes {
    const { env, chunkBytes } = this.#deps
    const { body, size = sizeOfBody(body) } = this.#options
    if (isReplayable(body)) this.#closeSources()
    const isFirst = this.#stream === undefined
    const content = this.#stream?.rewind() ?? body
    this.#stream = undefined
    this.size = 0
    this.#md5 = undefined
    if (key !== undefined) {
      const blocks = this.#counted(this.#open(content, plainBlockBytes, size, false))
      const wholeBlocks = chunkBytes - (chunkBytes % limits.blockBytes)
      const storedSize = size === undefined ? undefined : encryptedLength(size)
      const stored = this.#open(encryptBlocks(env, key, blocks), wholeBlocks, storedSize, true)
      return { next: () => stored.next(), isHeldByCaller: false, isEncrypted: true }
    }
    const sizes = this.#chunkSizes
    const source = sizes ? this.#openSized(content, sizes, size) : this.#open(content, chunkBytes, size, true)
    if (isFirst && !isReplayable(body)) this.#stream = new Rewindable(source)
    return { next: this.#counted(this.#stream ?? source).next, isHeldByCaller: isInMemory(body), isEncrypted: false }
  }

  #openSized(body: Body, sizes: readonly number[], size: number | undefined): ChunkSource {
    const { pool, chunkBytes } = this.#deps
    let at = 0
    const nextSize = (): number => sizes[Math.min(at++, sizes.length - 1)] ?? chunkBytes
    const source = openBody(body, pool, chunkBytes, size, nextSize, true)
    this.#sources.push(source)
    return source
  }

  #open(body: Body, chunkBytes: number, size: number | undefined, makesChunks: boolean): ChunkSource {
    const { pool, gathering } = this.#deps
    const allow = makesChunks && gathering ? (wanted: number) => this.#reserve(gathering, wanted) : undefined
    const source = openBody(body, pool, chunkBytes, size, allow)
    this.#sources.push(source)
    return source
  }

  /** The previous chunk counts against the upload budget by now. */
  #reserve(gathering: GatherBudget, wanted: number): number {
    if (this.#isClosed) throw new StoreError('CANCELLED', 'put: the call has ended')
    gathering.release(this.#reserved)
    return (this.#reserved = gathering.reserve(wanted))
  }

  #counted(source: Pick<ChunkSource, 'next'>): { readonly next: ChunkSource['next'] } {
    const md5 = (this.#md5 = this.#options.md5 === true ? cryptoOf(this.#deps.env).md5() : undefined)
    // A read of an abandoned pass may still finish, and must not count for the current one.
    const pass = this.#sources.at(-1)
    let size = 0
    return {
      next: async () => {
        const piece = await source.next()
        checkSize(this.#options.size, size, piece?.bytes.length ?? 0)
        if (piece === undefined) return undefined
        size += piece.bytes.length
        if (pass !== undefined && this.#sources.includes(pass)) this.size = size
        md5?.update(piece.bytes)
        return piece
      },
    }
  }

  /** Call once after each complete pass. An empty body needs no pass. */
  async digests(signal: AbortSignal): Promise<Digests> {
    const { md5, digests } = this.#options
    const s3Etag = md5 === true ? toHex((this.#md5 ?? cryptoOf(this.#deps.env).md5()).digest()) : undefined
    if (digests === undefined) return { s3Etag }
    const given = await withSignal(callHook(digests), signal)
    checkDigests(given)
    return { s3Etag: given.s3Etag ?? s3Etag, checksum: given.checksum }
  }

  #closeSources(): void {
    // Not awaited: a source that hangs on close must not delay the result.
    for (const source of this.#sources) {
      source.close().catch((error: unknown) => this.#deps.env.log.debug('body not closed', { reason: String(error) }))
    }
    this.#sources = []
  }

  close(): void {
    this.#isClosed = true
    this.#closeSources()
    this.#stream?.drop()
    this.#deps.gathering?.release(this.#reserved)
    this.#reserved = 0
  }
}

/** Rejects a body that differs from its declared size, as soon as it is too large or when it ends (`more` is 0). */
function checkSize(size: number | undefined, before: number, more: number): void {
  const given = before + more
  if (size === undefined || given === size || (more > 0 && given < size)) return
  const gave = more > 0 ? `${given} bytes or more` : `${given} bytes`
  throw new StoreError('INVALID_ARGUMENT', `put: the body gave ${gave} but ${size} were announced: nothing was stored`)
}

async function callHook(digests: NonNullable<DigestOptions['digests']>): Promise<Digests> {
  try {
    return await digests()
  } catch (error) {
    if (isStoreError(error)) throw error
    const reason = error instanceof Error ? error.message : String(error)
    throw new StoreError('INVALID_ARGUMENT', `put: digests refused the body: ${reason}`, { cause: error })
  }
}

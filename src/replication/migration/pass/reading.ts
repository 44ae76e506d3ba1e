/** Reads the bytes of one version, and checks them before they are committed. */

import { concatBytes, fromHex, toHex } from '../../../base/bytes.ts'
import { contradicts } from '../../../core/migration/checksums.ts'
import { remoteText } from '../../../core/s3/client/document.ts'
import { judgeBytes, partsOfEtag } from '../../../core/migration/etags.ts'
import type { SourceEntry } from '../../../core/migration/versions.ts'
import type { ObjectHead } from '../../../core/s3/client/object-head.ts'
import type { Checksum } from '../../../model/objects/attributes.ts'
import type { BackgroundHashing, CreateDigest } from '../../../ports/compute/digests.ts'
import type { Crypto } from '../../../ports/security/crypto.ts'
import type { Download } from '../../s3/reader.ts'
import { type Source, SourceError } from '../source.ts'
import { partsOf } from './parts.ts'

export interface Piece {
  readonly offset: number
  readonly size: number
  readonly checksum?: Checksum | undefined
}

/** What takes the work on large bodies off the main thread and the garbage collector. */
export interface LargeBodies {
  readonly hashing: BackgroundHashing
  /** Frees received bytes that are no longer used. */
  readonly free: (bytes: Uint8Array) => void
}

/** A smaller piece is not worth the handoff to a thread. */
const largeBytesMin = 1024 * 1024

export interface ReadingParts {
  readonly largeBodies?: LargeBodies | undefined
  /** Without it, the checksum that the source states is not verified. */
  readonly createDigest?: CreateDigest | undefined
  readonly source: Source
  readonly crypto: Pick<Crypto, 'md5'>
  /** Is told the length of everything that the first read brings. */
  readonly onBytes: (bytes: number) => void
}

export class Reading {
  readonly #parts: ReadingParts
  readonly #entry: SourceEntry
  /** The MD5 of each piece that was read to its end. */
  readonly #digests = new Map<Piece, Uint8Array>()
  /** The same in the algorithm of `stated`, as hex. */
  readonly #sums = new Map<Piece, string>()
  #isInParts = false
  /** The checksum that the source states. Set it before the first piece is read. */
  stated: Checksum | undefined
  /** The SDK reports a failed body in its own words. */
  failure: SourceError | undefined
  wasReread = false

  constructor(parts: ReadingParts, entry: SourceEntry) {
    this.#parts = parts
    this.#entry = entry
  }

  get whole(): Piece {
    return { offset: 0, size: this.#entry.size }
  }

  /** The parts of a multipart upload, which its ETag depends on. Undefined for other versions, and if the source hides them. */
  async parts(): Promise<Piece[] | undefined> {
    const parts = await partsOf(this.#parts.source, this.#entry)
    this.#isInParts = parts !== undefined
    let end = 0
    return parts?.map((part) => {
      end += part.size
      return { ...part, offset: end - part.size }
    })
  }

  /** It may be called again for the same piece. The caller copies the bytes of a large one before it asks for more. */
  async *stream(piece: Piece, opened?: Download): AsyncGenerator<Uint8Array, void, void> {
    const { source, crypto, onBytes } = this.#parts
    const large = piece.size >= largeBytesMin ? this.#parts.largeBodies : undefined
    const [md5, background] = [crypto.md5(), large?.hashing.begin(['MD5'])]
    const sum = this.stated && this.#parts.createDigest?.(this.stated.algorithm)
    try {
      for await (const bytes of source.bytes(this.#entry, piece.offset, piece.size, opened)) {
        if (background === undefined) md5.update(bytes)
        else await background.update(bytes)
        sum?.update(bytes)
        onBytes(bytes.length)
        yield bytes
        large?.free(bytes)
      }
      if (sum !== undefined) this.#sums.set(piece, sum.digest('hex'))
      this.#digests.set(
        piece,
        background ? (fromHex((await background.digests()).join('')) as Uint8Array) : md5.digest(),
      )
    } catch (error) {
      this.#failed(error)
    } finally {
      await background?.close()
    }
  }

  /** After all pieces were read. Rejects if they contradict the checksum, the ETag or, if that is no digest, a second read. */
  async check({ encryption, hasOpaqueEtag }: ObjectHead): Promise<void> {
    const { etag } = this.#entry.remote
    const read = [...this.#digests].sort(([a], [b]) => a.offset - b.offset || b.size - a.size)
    const computed = this.#etagOf(read.map(([, digest]) => digest))
    const verdict = judgeBytes({ etag, computed, isOpaque: hasOpaqueEtag || encryption !== undefined })
    try {
      if (verdict === 'damaged') throw new SourceError('CORRUPT', `its bytes have the ETag ${computed}, not ${etag}`)
      this.#checkStated(read.map(([piece]) => piece))
      if (verdict === 'intact') return
      for (const [piece, digest] of read) {
        if (toHex(digest) !== (await this.#digestOf(piece))) throw new SourceError('CORRUPT', 'two reads of it differ')
      }
      this.wasReread = true
    } catch (error) {
      this.#failed(error)
    }
  }

  #checkStated(read: readonly Piece[]): void {
    const [{ stated }, { createDigest }] = [this, this.#parts]
    if (stated === undefined || createDigest === undefined) return
    const { algorithm, value } = stated
    const sumOf = (bytes: Uint8Array): string => {
      const digest = createDigest(algorithm)
      digest.update(bytes)
      return digest.digest('hex')
    }
    const pieces = read.map((piece) => ({ sum: this.#sums.get(piece) ?? '', length: piece.size }))
    const parts = this.#isInParts ? 'known' : partsOfEtag(this.#entry.remote.etag) > 0 ? 'hidden' : 'none'
    if (contradicts(stated, { pieces, parts, sumOf }))
      throw new SourceError('CORRUPT', `its bytes contradict its ${algorithm} checksum ${remoteText(value, 100)}`)
  }

  #etagOf(digests: readonly Uint8Array[]): string {
    if (!this.#isInParts) return toHex(concatBytes(digests))
    const md5 = this.#parts.crypto.md5()
    for (const digest of digests) md5.update(digest)
    return `${toHex(md5.digest())}-${digests.length}`
  }

  async #digestOf({ offset, size }: Piece): Promise<string> {
    const md5 = this.#parts.crypto.md5()
    for await (const bytes of this.#parts.source.bytes(this.#entry, offset, size)) md5.update(bytes)
    return toHex(md5.digest())
  }

  #failed(error: unknown): never {
    if (error instanceof SourceError) this.failure ??= error
    throw error
  }
}

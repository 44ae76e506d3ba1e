/**
 * The metadata backup format (docs/formats/backup.md): a header, the pieces of the state image, and a trailer.
 *
 * Each is a frame: kind u8, length u32, body, checksum. The checksum is the XXH64 from the start of the previous
 * checksum (or the magic) to the end of the body. So each piece is verified on its own, and the last checksum covers
 * the whole file: truncation, changes, omissions and reordering are all detected.
 */

import { copyBytes, equalBytes, getU32, putU32, utf8 } from '../../../base/bytes.ts'
import { ByteReader, decode, encode, list, SchemaError, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { StoreError } from '../../../model/errors.ts'
import { type SumInto, sumBytes } from '../../object/sums.ts'
import { hexId } from './records.ts'

const formatVersion = 1
/** As long as a checksum, because it serves as the first frame's previous checksum. */
const magic: Uint8Array = utf8('HFBACKUP')
const headBytes = 5
/** Larger than any state record. A greater length is corruption, and is rejected without buffering. */
const bodyBytesMax: number = 8 * 1024 * 1024
const kinds = ['head', 'piece', 'end'] as const
type Kind = (typeof kinds)[number]

const headRecord = struct({
  /** First, so that a later format can be told from damage. */
  format: uint,
  clusterId: hexId,
  incarnation: uint,
  /** Cluster version that the state is written in. */
  version: uint,
  /** Raft index and term of the state. */
  index: uint,
  term: uint,
  /** When the backup was begun, by the clock of the node that made it; milliseconds since 1970 UTC. */
  createdMs: uint,
  node: text,
  objects: uint,
  bytes: uint,
  chunks: uint,
  members: list(struct({ id: text, addresses: list(text) })),
})
export type BackupHead = Omit<TypeOf<typeof headRecord>, 'format'>

const endRecord = struct({ pieces: uint, bytes: uint })
/** Number of pieces of the state, and bytes in them. */
export type BackupEnd = TypeOf<typeof endRecord>

export type BackupPart =
  | { readonly kind: 'head'; readonly head: BackupHead }
  /** A piece of the state's image. */
  | { readonly kind: 'piece'; readonly piece: Uint8Array }
  | { readonly kind: 'end'; readonly end: BackupEnd }

/** True if `bytes` start with the backup magic. */
export function beginsAsBackup(bytes: Uint8Array): boolean {
  return equalBytes(bytes.subarray(0, magic.length), magic)
}

/** Makes the file: `head` once, `piece` for each piece, `end` once. */
export class BackupWriter {
  readonly #sumInto: SumInto
  #sum: Uint8Array = magic
  #pieces = 0
  #bytes = 0

  constructor(sumInto: SumInto) {
    this.#sumInto = sumInto
  }

  head(head: BackupHead): Uint8Array {
    return this.#frame('head', encode(headRecord, { format: formatVersion, ...head }))
  }

  piece(piece: Uint8Array): Uint8Array {
    this.#pieces++
    this.#bytes += piece.length
    return this.#frame('piece', piece)
  }

  end(): Uint8Array {
    return this.#frame('end', encode(endRecord, { pieces: this.#pieces, bytes: this.#bytes }))
  }

  #frame(kind: Kind, body: Uint8Array): Uint8Array {
    const sumAt = sumBytes + headBytes + body.length
    const out = new Uint8Array(sumAt + sumBytes)
    out.set(this.#sum)
    out[sumBytes] = kinds.indexOf(kind)
    putU32(out, sumBytes + 1, body.length)
    out.set(body, sumBytes + headBytes)
    this.#sumInto(out.subarray(0, sumAt), out, sumAt)
    this.#sum = out.subarray(sumAt)
    // The previous checksum is already in the file. The magic is not.
    return kind === 'head' ? out : out.subarray(sumBytes)
  }
}

/**
 * Streaming parser that buffers at most one frame. Throws CORRUPT for an incomplete or damaged backup, and
 * INCOMPATIBLE_VERSION for a newer format.
 */
export class BackupReader {
  readonly #sumInto: SumInto
  /** Unparsed bytes, starting at the previous frame's checksum. */
  #buffer: Uint8Array = new Uint8Array(0)
  #length = 0
  /** Where the buffer begins in the file. */
  #offset = 0
  #begun = false
  #head = false
  #ended = false
  #pieces = 0
  #bytes = 0

  constructor(sumInto: SumInto) {
    this.#sumInto = sumInto
  }

  /** The parts that `bytes` complete. */
  push(bytes: Uint8Array): BackupPart[] {
    this.#append(bytes)
    const parts: BackupPart[] = []
    let at = 0
    if (!this.#begun) {
      if (this.#length < sumBytes) return parts
      if (!beginsAsBackup(this.#buffer)) {
        throw new StoreError('CORRUPT', 'read the backup: not a backup file: use a file created by "holdfast backup"')
      }
      this.#begun = true
    }
    for (;;) {
      const end = this.#frameEnd(at)
      if (end === undefined) break
      parts.push(this.#part(at, end))
      at = end - sumBytes
    }
    if (at > 0) {
      // The returned parts are views on the buffer, so move the remainder to a new one.
      this.#buffer = copyBytes(this.#buffer.subarray(at, this.#length))
      this.#length -= at
      this.#offset += at
    }
    return parts
  }

  /** Call it when there are no more bytes. */
  finish(): void {
    if (this.#ended && this.#length === sumBytes) return
    if (this.#ended) throw this.#damaged(0, 'unexpected data after its end')
    throw new StoreError(
      'CORRUPT',
      `read the backup: it ends early, after ${this.#offset + this.#length} bytes: it was cut off; use another one`,
    )
  }

  #append(bytes: Uint8Array): void {
    if (this.#ended && bytes.length > 0) throw this.#damaged(0, 'unexpected data after its end')
    const length = this.#length + bytes.length
    if (length > this.#buffer.length) {
      const grown = new Uint8Array(Math.max(length, 2 * this.#length))
      grown.set(this.#buffer.subarray(0, this.#length))
      this.#buffer = grown
    }
    this.#buffer.set(bytes, this.#length)
    this.#length = length
  }

  /** End of the frame whose previous checksum is at `at`; undefined if the frame is incomplete. */
  #frameEnd(at: number): number | undefined {
    const bodyAt = at + sumBytes + headBytes
    if (this.#length < bodyAt) return undefined
    const length = getU32(this.#buffer, at + sumBytes + 1)
    if (length > bodyBytesMax) throw this.#damaged(at, 'invalid frame length')
    const end = bodyAt + length + sumBytes
    return this.#length < end ? undefined : end
  }

  #part(at: number, end: number): BackupPart {
    if (this.#ended) throw this.#damaged(at, 'unexpected data after its end')
    const sum = new Uint8Array(sumBytes)
    this.#sumInto(this.#buffer.subarray(at, end - sumBytes), sum, 0)
    if (!equalBytes(sum, this.#buffer.subarray(end - sumBytes, end)))
      throw this.#damaged(at, 'a checksum does not match')
    const kind = kinds[this.#buffer[at + sumBytes] as number]
    const body = this.#buffer.subarray(at + sumBytes + headBytes, end - sumBytes)
    try {
      if (kind === 'head' && !this.#head) return this.#readHead(body)
      if (kind === 'piece' && this.#head) return this.#readPiece(body)
      if (kind === 'end' && this.#head) return this.#readEnd(body)
    } catch (error) {
      if (error instanceof SchemaError) throw this.#damaged(at, error.message)
      throw error
    }
    throw this.#damaged(at, 'its parts are out of order')
  }

  #readHead(body: Uint8Array): BackupPart {
    const format = new ByteReader(body).varint()
    if (format !== formatVersion) {
      throw new StoreError(
        'INCOMPATIBLE_VERSION',
        `read the backup: it has format ${format}, but this binary supports ${formatVersion}: use the version that created it, or a newer one`,
      )
    }
    this.#head = true
    const { format: _, ...head } = decode(headRecord, body)
    return { kind: 'head', head }
  }

  #readPiece(piece: Uint8Array): BackupPart {
    this.#pieces++
    this.#bytes += piece.length
    return { kind: 'piece', piece }
  }

  #readEnd(body: Uint8Array): BackupPart {
    const end = decode(endRecord, body)
    if (end.pieces !== this.#pieces || end.bytes !== this.#bytes) throw new SchemaError('pieces are missing')
    this.#ended = true
    return { kind: 'end', end }
  }

  #damaged(at: number, why: string): StoreError {
    return new StoreError(
      'CORRUPT',
      `read the backup: it is damaged near byte ${this.#offset + at}: ${why}: use another one`,
    )
  }
}

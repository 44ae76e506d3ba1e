/**
 * The bytes of a metadata backup (docs/formats/backup.md): a head that says what it is of, the image of the state in pieces,
 * and an end that says how many there were.
 *
 * They are made of frames: kind u8, length u32, body, sum. A sum is the XXH64 of everything from the first byte of the sum
 * before it (of the magic, for the first frame) to the end of the body. So each piece is checked by itself, and the last sum
 * stands for the whole file: what was cut off, changed, left out or put elsewhere does not pass.
 */

import { copyBytes, equalBytes, getU32, putU32, utf8 } from '../../../base/bytes.ts'
import { ByteReader, decode, encode, list, SchemaError, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { StoreError } from '../../../model/errors.ts'
import { type SumInto, sumBytes } from '../../object/sums.ts'
import { hexId } from './records.ts'

const formatVersion = 1
/** As long as a sum, in whose place it stands for the first frame. */
const magic: Uint8Array = utf8('HFBACKUP')
const headBytes = 5
/** More than the largest entry of a state: a length above it is damage, and nothing is gathered for it. */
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
/** What a backup says of itself before its state. */
export type BackupHead = Omit<TypeOf<typeof headRecord>, 'format'>

const endRecord = struct({ pieces: uint, bytes: uint })
/** Number of pieces of the state, and bytes in them. */
export type BackupEnd = TypeOf<typeof endRecord>

export type BackupPart =
  | { readonly kind: 'head'; readonly head: BackupHead }
  /** A piece of the state's image. */
  | { readonly kind: 'piece'; readonly piece: Uint8Array }
  | { readonly kind: 'end'; readonly end: BackupEnd }

/** True for bytes that begin as a backup does, whatever follows. */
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
    // The sum before is in the file already; the magic is not.
    return kind === 'head' ? out : out.subarray(sumBytes)
  }
}

/**
 * Checks and takes apart what comes in, in portions of any size. Holds one frame at most. Throws CORRUPT for what is not a
 * whole, undamaged backup, INCOMPATIBLE_VERSION for one of a later format.
 */
export class BackupReader {
  readonly #sumInto: SumInto
  /** Bytes from the sum before the next frame on. */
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
        throw new StoreError(
          'CORRUPT',
          'read the backup: it does not begin as one: give a file that "holdfast backup" made',
        )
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
      // What was parsed is the caller's: the rest moves to memory of its own.
      this.#buffer = copyBytes(this.#buffer.subarray(at, this.#length))
      this.#length -= at
      this.#offset += at
    }
    return parts
  }

  /** Call it when there are no more bytes. */
  finish(): void {
    if (this.#ended && this.#length === sumBytes) return
    if (this.#ended) throw this.#damaged(0, 'something follows its end')
    throw new StoreError(
      'CORRUPT',
      `read the backup: it ends early, after ${this.#offset + this.#length} bytes: it was cut off; use another one`,
    )
  }

  #append(bytes: Uint8Array): void {
    if (this.#ended && bytes.length > 0) throw this.#damaged(0, 'something follows its end')
    const length = this.#length + bytes.length
    if (length > this.#buffer.length) {
      const grown = new Uint8Array(Math.max(length, 2 * this.#length))
      grown.set(this.#buffer.subarray(0, this.#length))
      this.#buffer = grown
    }
    this.#buffer.set(bytes, this.#length)
    this.#length = length
  }

  /** Where the frame whose sum before it is at `at` ends; undefined when it is not whole yet. */
  #frameEnd(at: number): number | undefined {
    const bodyAt = at + sumBytes + headBytes
    if (this.#length < bodyAt) return undefined
    const length = getU32(this.#buffer, at + sumBytes + 1)
    if (length > bodyBytesMax) throw this.#damaged(at, 'a length is impossible')
    const end = bodyAt + length + sumBytes
    return this.#length < end ? undefined : end
  }

  #part(at: number, end: number): BackupPart {
    if (this.#ended) throw this.#damaged(at, 'something follows its end')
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
        `read the backup: it is of format ${format}, this program knows ${formatVersion}: use the program that made it, or a newer one`,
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

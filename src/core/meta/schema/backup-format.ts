/**
 * The metadata backup format (docs/formats/backup.md): a header, the pieces of the state image, and a trailer, each in a
 * frame. The trailer shows that the file was not cut off.
 */

import { equalBytes, utf8 } from '../../../base/bytes.ts'
import { ByteReader, decode, encode, list, SchemaError, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { StoreError } from '../../../model/errors.ts'
import { type Frame, FrameReader, FrameWriter } from '../../backup/frames.ts'
import type { SumInto } from '../../object/sums.ts'
import { hexId } from './records.ts'

export class BackupDamage extends StoreError {
  /** Without the advice, for a caller that tries other backups itself. */
  readonly problem: string

  constructor(problem: string, advice = '') {
    super('CORRUPT', `read the backup: ${problem}${advice}`)
    this.problem = problem
  }
}

const formatVersion = 1
/** As long as a checksum, because it serves as the first frame's previous checksum. */
const magic: Uint8Array = utf8('HFBACKUP')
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
  readonly #frames: FrameWriter
  #pieces = 0
  #bytes = 0

  constructor(sumInto: SumInto) {
    this.#frames = new FrameWriter(sumInto, magic)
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
    return this.#frames.frame(kinds.indexOf(kind), body)
  }
}

/**
 * Streaming parser that buffers at most one frame. Throws CORRUPT for an incomplete or damaged backup, and
 * INCOMPATIBLE_VERSION for a newer format.
 */
export class BackupReader {
  readonly #frames: FrameReader
  #head = false
  #ended = false
  #pieces = 0
  #bytes = 0

  constructor(sumInto: SumInto) {
    this.#frames = new FrameReader(sumInto)
  }

  /** The parts that `bytes` complete. */
  push(bytes: Uint8Array): BackupPart[] {
    const frames = this.#frames
    if (this.#ended && bytes.length > 0) throw this.#damaged('unexpected data after its end')
    frames.push(bytes)
    if (frames.magic !== undefined && !beginsAsBackup(frames.magic)) {
      throw new BackupDamage('not a backup file', ': use a file created by "holdfast backup"')
    }
    const parts: BackupPart[] = []
    try {
      for (let frame = frames.next(); frame !== undefined; frame = frames.next()) parts.push(this.#part(frame))
    } catch (error) {
      throw error instanceof SchemaError ? this.#damaged(error.message) : error
    }
    return parts
  }

  /** Call it when there are no more bytes. */
  finish(): void {
    if (this.#ended && !this.#frames.hasRest) return
    if (this.#ended) throw this.#damaged('unexpected data after its end')
    throw new BackupDamage(
      `it ends early, after ${this.#frames.pushedBytes} bytes: it was cut off`,
      '; use another one',
    )
  }

  #part({ kind: tag, body }: Frame): BackupPart {
    if (this.#ended) throw new SchemaError('unexpected data after its end')
    const kind = kinds[tag]
    if (kind === 'head' && !this.#head) return this.#readHead(body)
    if (kind === 'piece' && this.#head) return this.#readPiece(body)
    if (kind === 'end' && this.#head) return this.#readEnd(body)
    throw new SchemaError('its parts are out of order')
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

  #damaged(why: string): StoreError {
    return new BackupDamage(`it is damaged near byte ${this.#frames.offset}: ${why}`, ': use another one')
  }
}

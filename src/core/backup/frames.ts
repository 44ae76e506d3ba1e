/**
 * The frames of backups and journals: kind u8, length u32, body, checksum. The checksum is the XXH64 from the start of the
 * previous checksum (or the file's magic) to the end of the body. So each frame is verified on its own, and its checksum
 * covers all before it: changes, omissions and reordering are detected.
 */

import { copyBytes, equalBytes, getU32, putU32 } from '../../base/bytes.ts'
import { SchemaError } from '../../base/schema.ts'
import { type SumInto, sumBytes } from '../object/sums.ts'

const headBytes = 5
/** Larger than any state record or Raft entry. A greater length is corruption, and is rejected without buffering. */
const bodyBytesMax: number = 8 * 1024 * 1024

export interface Frame {
  readonly kind: number
  readonly body: Uint8Array
}

export class FrameWriter {
  readonly #sumInto: SumInto
  #sum: Uint8Array
  #isFirst = true

  /** `magic` is as long as a checksum. */
  constructor(sumInto: SumInto, magic: Uint8Array) {
    this.#sumInto = sumInto
    this.#sum = magic
  }

  /** The next bytes of the file. */
  frame(kind: number, body: Uint8Array): Uint8Array {
    const sumAt = sumBytes + headBytes + body.length
    const out = new Uint8Array(sumAt + sumBytes)
    out.set(this.#sum)
    out[sumBytes] = kind
    putU32(out, sumBytes + 1, body.length)
    out.set(body, sumBytes + headBytes)
    this.#sumInto(out.subarray(0, sumAt), out, sumAt)
    this.#sum = out.subarray(sumAt)
    // The previous checksum is already in the file. The magic is not.
    const from = this.#isFirst ? 0 : sumBytes
    this.#isFirst = false
    return out.subarray(from)
  }
}

/** Buffers at most one frame beyond the bytes of a `push`. */
export class FrameReader {
  /** Where the frame begins in the file that `next` looked at last. */
  offset = 0
  /** The first bytes of the file, once they were pushed. */
  magic: Uint8Array | undefined
  readonly #sumInto: SumInto
  /** Unparsed bytes, starting at the previous frame's checksum. Returned frames are views on the memory before it. */
  #buffer: Uint8Array = new Uint8Array(0)
  #length = 0
  #pushedBytes = 0

  constructor(sumInto: SumInto) {
    this.#sumInto = sumInto
  }

  get pushedBytes(): number {
    return this.#pushedBytes
  }

  /** True if bytes follow the last frame that `next` returned. */
  get hasRest(): boolean {
    return this.#length > sumBytes
  }

  push(bytes: Uint8Array): void {
    const length = this.#length + bytes.length
    if (length > this.#buffer.length) {
      const grown = new Uint8Array(Math.max(length, 2 * this.#length))
      grown.set(this.#buffer.subarray(0, this.#length))
      this.#buffer = grown
    }
    this.#buffer.set(bytes, this.#length)
    this.#length = length
    this.#pushedBytes += bytes.length
    if (length >= sumBytes) this.magic ??= copyBytes(this.#buffer.subarray(0, sumBytes))
  }

  /** Undefined until the next frame is complete. Throws SchemaError if it is damaged. */
  next(): Frame | undefined {
    const buffer = this.#buffer
    const bodyAt = sumBytes + headBytes
    this.offset = this.#pushedBytes - this.#length
    if (this.#length < bodyAt) return undefined
    const length = getU32(buffer, sumBytes + 1)
    if (length > bodyBytesMax) throw new SchemaError('invalid frame length')
    const sumAt = bodyAt + length
    if (this.#length < sumAt + sumBytes) return undefined
    const sum = new Uint8Array(sumBytes)
    this.#sumInto(buffer.subarray(0, sumAt), sum, 0)
    if (!equalBytes(sum, buffer.subarray(sumAt, sumAt + sumBytes))) throw new SchemaError('a checksum does not match')
    this.#buffer = buffer.subarray(sumAt)
    this.#length -= sumAt
    return { kind: buffer[sumBytes] as number, body: buffer.subarray(bodyAt, sumAt) }
  }
}

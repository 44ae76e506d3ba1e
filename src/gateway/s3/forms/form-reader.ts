/**
 * Reads a multipart/form-data body: first the fields, then the file as a stream. As in S3, later fields are ignored.
 *
 * The parser gets the next piece of the body only when the reader needs it, so about one piece is in memory.
 */

import { setImmediate } from 'node:timers/promises'
import { Busboy, type BusboyInstance } from '@fastify/busboy'
import { S3Error } from '../../../core/s3/errors.ts'

/** S3's limit for everything before the file's content. */
const fieldBytesMax = 20 * 1024
/** Everything but the file's content. */
const framingBytesMax = 1024 * 1024

export interface FormStart {
  /** Names in lower case. The values of a repeated field are joined by commas. */
  readonly fields: ReadonlyMap<string, string>
  /** Without directories. Empty if the form gives none. */
  readonly filename: string
}

function malformed(): S3Error {
  return new S3Error('MalformedPOSTRequest', 'The body of your POST request is not well-formed multipart/form-data.')
}

function notOneFile(): S3Error {
  return new S3Error('IncorrectNumberOfFilesInPostRequest', 'POST requires exactly one file upload per request.')
}

function createParser(contentType: string): BusboyInstance {
  if (!/^multipart\/form-data\b/i.test(contentType)) {
    throw new S3Error('PreconditionFailed', 'At least one of the preconditions that you specified did not hold.', {
      fields: { Condition: 'Bucket POST must be of the enclosure-type multipart/form-data' },
    })
  }
  try {
    // Only the name tells the file: some clients give every field a file name.
    const isPartAFile = (name: string | undefined): boolean => name?.toLowerCase() === 'file'
    return new Busboy({ headers: { 'content-type': contentType }, isPartAFile, limits: { files: 1 } })
  } catch {
    throw malformed()
  }
}

export class FormReader {
  readonly #parser: BusboyInstance
  readonly #body: AsyncIterator<Uint8Array>
  readonly #fields = new Map<string, string>()
  #filename: string | undefined
  /** The part of the last piece that the parser has not got yet. */
  #rest: Uint8Array | undefined
  #content: Uint8Array[] = []
  #framingBytes = 0
  #isBodyOver = false
  #isComplete = false
  #error: S3Error | undefined

  constructor(contentType: string, body: AsyncIterable<Uint8Array>) {
    this.#parser = createParser(contentType)
    this.#body = body[Symbol.asyncIterator]()
    this.#parser.on('field', (name: string | undefined, value) => {
      if (name === undefined || this.#filename !== undefined) return
      const earlier = this.#fields.get(name.toLowerCase())
      this.#fields.set(name.toLowerCase(), earlier === undefined ? value : `${earlier},${value}`)
    })
    this.#parser.on('file', (_name, file, filename: string | undefined) => {
      this.#filename = filename ?? ''
      file.on('error', () => (this.#error ??= malformed()))
      file.on('data', (piece: Uint8Array) => {
        this.#content.push(piece)
        this.#framingBytes -= piece.length
      })
    })
    this.#parser.on('filesLimit', () => (this.#error ??= notOneFile()))
    this.#parser.on('error', () => (this.#error ??= malformed()))
    this.#parser.on('finish', () => (this.#isComplete = true))
  }

  /** Reads up to the start of the file. */
  async start(): Promise<FormStart> {
    while (this.#filename === undefined) {
      if (this.#isBodyOver) throw notOneFile()
      if (this.#framingBytes >= fieldBytesMax) {
        const message = `Your POST request fields preceding the upload file exceed ${fieldBytesMax} bytes.`
        throw new S3Error('MaxPostPreDataLengthExceededError', message)
      }
      await this.#feed(fieldBytesMax - this.#framingBytes)
    }
    return { fields: this.#fields, filename: this.#filename }
  }

  /** Yields the file's content. It ends only after the whole form has proved well-formed. */
  async *file(): AsyncGenerator<Uint8Array, void, void> {
    for (;;) {
      const pieces = this.#content
      this.#content = []
      yield* pieces
      if (this.#content.length > 0) continue
      if (this.#isBodyOver) return
      if (this.#framingBytes > framingBytesMax) {
        throw new S3Error('MaxMessageLengthExceeded', 'The fields after the file in your POST request are too long.')
      }
      await this.#feed(Number.POSITIVE_INFINITY)
    }
  }

  async #feed(bytesMax: number): Promise<void> {
    const next = this.#rest === undefined ? await this.#body.next() : { done: false, value: this.#rest }
    if (next.done === true) {
      this.#isBodyOver = true
      this.#parser.end()
    } else {
      const piece: Uint8Array = next.value
      this.#rest = piece.length > bytesMax ? piece.subarray(bytesMax) : undefined
      this.#framingBytes += Math.min(piece.length, bytesMax)
      this.#parser.write(piece.subarray(0, bytesMax))
    }
    // The parser has emitted all events for its input by the next turn. Its callbacks may never come for a bad form.
    await setImmediate()
    if (this.#error !== undefined) throw this.#error
    if (this.#isBodyOver && !this.#isComplete) throw malformed()
  }
}

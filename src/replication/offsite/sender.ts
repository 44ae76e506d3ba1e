/** Sends objects to an S3 store in bounded memory. A part is held until it is stored, so that it can be sent again. */

import { type Release, Semaphore } from '../../base/async/semaphore.ts'
import type { NewObject } from '../../core/s3/client/writes.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { StoredObject } from '../../sdk/api/stored-types.ts'
import type { CallOptions } from '../s3/connection.ts'
import type { Upload, Written } from '../s3/writer.ts'
import type { Destination } from './destination.ts'

export const partBytesMin = 8 * 2 ** 20
const partsMax = 10_000
/** For all objects of a rule. The part of an object above 640 GiB is larger, and is then the only one. */
const bufferBytes = 64 * 2 ** 20
/** Each also has the read-ahead of its stream. */
const uploadsMax = 3

type Content = Pick<StoredObject, 'length' | 'bytes' | 'stream'>

/** Chunks on a node that is down concern only their object. */
function unreadable(error: unknown): never {
  if (!isStoreError(error) || (error.code !== 'UNAVAILABLE' && error.code !== 'TIMEOUT')) throw error
  throw new StoreError('DATA_LOST', `the source cannot be read now: ${error.message}`, { cause: error })
}

async function* partsOf(content: Content, partBytes: number): AsyncGenerator<Uint8Array[], void> {
  let part: Uint8Array[] = []
  let missing = partBytes
  try {
    for await (let piece of content.stream()) {
      while (piece.length >= missing) {
        yield [...part, piece.subarray(0, missing)]
        piece = piece.subarray(missing)
        part = []
        missing = partBytes
      }
      if (piece.length > 0) part.push(piece)
      missing -= piece.length
    }
  } catch (error) {
    unreadable(error)
  }
  if (part.length > 0) yield part
}

export class Sender {
  readonly #destination: Destination
  readonly #onContent: (bytes: number) => void
  readonly #buffer = new Semaphore(bufferBytes)
  readonly #uploads = new Semaphore(uploadsMax)

  constructor(destination: Destination, onContent: (bytes: number) => void) {
    this.#destination = destination
    this.#onContent = onContent
  }

  async send(key: string, object: NewObject, content: Content, options: CallOptions): Promise<Written> {
    const { writer, spec } = this.#destination
    const isSmall = content.length <= partBytesMin
    const release = await (isSmall ? this.#reserve(content.length, options) : this.#uploads.acquire(1, options.signal))
    try {
      if (isSmall) {
        const body = content.length === 0 ? [] : [await content.bytes().catch(unreadable)]
        this.#onContent(content.length)
        return await writer.put(spec.bucket, spec.prefix + key, object, body, options)
      }
      const upload = await writer.beginUpload(spec.bucket, spec.prefix + key, object, options)
      try {
        const parts = await this.#sendParts(upload, content, options)
        const whole = await writer.completeUpload(
          upload,
          parts.map(({ etag }) => etag),
          options,
        )
        return { etag: whole.etag, encryption: whole.encryption ?? parts[0]?.encryption }
      } catch (error) {
        await this.#destination.abandon(upload)
        throw error
      }
    } finally {
      release()
    }
  }

  #reserve(bytes: number, { signal }: CallOptions): Promise<Release> {
    return this.#buffer.acquire(Math.min(Math.max(bytes, 1), bufferBytes), signal)
  }

  /** All parts but the last have one size, which some stores demand. */
  async #sendParts(upload: Upload, content: Content, options: CallOptions): Promise<Written[]> {
    const partBytes = Math.max(partBytesMin, Math.ceil(content.length / partsMax))
    const parts = partsOf(content, partBytes)
    const sent: Promise<Written>[] = []
    const failures: unknown[] = []
    try {
      for (let left = content.length; left > 0 && failures.length === 0; left -= partBytes) {
        const release = await this.#reserve(partBytes, options)
        const next = await parts.next().catch((error: unknown) => {
          release()
          throw error
        })
        const sending = this.#destination.writer
          .putPart(upload, sent.length + 1, next.value ?? [], options)
          .finally(release)
        sending.catch((error: unknown) => failures.push(error))
        sent.push(sending)
        this.#onContent(Math.min(left, partBytes))
      }
    } finally {
      await Promise.allSettled([parts.return(), ...sent])
    }
    return Promise.all(sent)
  }
}

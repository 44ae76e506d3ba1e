/** Learns from one store's answers how it departs from S3, and translates requests and responses. Host names play no part. */

import type { XmlElement } from '../xml.ts'
import { generationNamed, listsGenerations, versionIdOf } from './generations.ts'
import type { S3Call } from './request.ts'

type Headers = Readonly<Record<string, string>>

/** A part of a read that the reader can do without. R2 and GCS refuse the first, and B2 has refused the second. */
export type Extra = 'null-version' | 'checksum-mode'

const checksumMode = 'x-amz-checksum-mode'
const renamedGoogleHeader = /^x-goog-(meta-.*|storage-class|object-lock-mode|object-lock-retain-until-date)$/

function extrasOf({ query, headers }: S3Call): Extra[] {
  const extras: Extra[] = query?.['versionId'] === 'null' ? ['null-version'] : []
  return headers?.[checksumMode] === undefined ? extras : [...extras, 'checksum-mode']
}

function without(call: S3Call, extra: Extra): S3Call {
  if (extra === 'null-version') return { ...call, query: { ...call.query, versionId: undefined } }
  const { [checksumMode]: _dropped, ...headers } = call.headers ?? {}
  return { ...call, headers }
}

function readsObject({ method, key, query = {} }: S3Call): boolean {
  return (method === 'GET' || method === 'HEAD') && key !== undefined && !Object.values(query).includes('')
}

/** GCS and R2 decompress an object with `Content-Encoding: gzip` for a client that does not accept gzip. */
export function isDecompressed(call: S3Call, headers: Headers): boolean {
  if (call.acceptsGzip === true || headers['content-encoding'] === 'gzip' || !readsObject(call)) return false
  const hasLength = headers['content-length'] !== undefined || headers['content-range'] !== undefined
  return !hasLength || headers['x-goog-stored-content-encoding'] === 'gzip'
}

function fromGoogle({ query }: S3Call, given: Headers): Headers {
  const headers = { ...given }
  for (const [name, value] of Object.entries(given)) {
    if (renamedGoogleHeader.test(name)) headers[name.replace('goog', 'amz')] ??= value
  }
  const [generation, length] = [given['x-goog-generation'], given['x-goog-stored-content-length']]
  if (generation && query?.['generation'] !== undefined) headers['x-amz-version-id'] = versionIdOf(generation)
  // A large compressed object is sent in chunks.
  if (length && given['content-range'] === undefined) headers['content-length'] ??= length
  if (given['x-goog-encryption-kms-key-name']) headers['x-amz-server-side-encryption'] ??= 'aws:kms'
  return headers
}

export class Dialect {
  /** The root element of its version listing, once that has shown generations. */
  #generationsRoot: string | undefined
  #isGoogle = false
  readonly #accepts = new Map<Extra, boolean>()

  get isGoogle(): boolean {
    return this.#isGoogle || this.hasGenerations
  }

  get hasGenerations(): boolean {
    return this.#generationsRoot !== undefined
  }

  /** The parameter that starts a listing of generations after a key. */
  get keyMarker(): string {
    return this.#generationsRoot === 'ListBucketResult' ? 'marker' : 'key-marker'
  }

  /** The request to send for `call`, also without the extras in `dropped`. */
  request(call: S3Call, dropped: readonly Extra[] = []): S3Call {
    const refused = extrasOf(call).filter((extra) => this.#accepts.get(extra) === false)
    const sent = [...refused, ...dropped].reduce(without, call)
    if (!this.isGoogle) return sent
    const id = this.hasGenerations ? sent.query?.['versionId'] : undefined
    const generation = id === undefined ? undefined : generationNamed(String(id))
    const versionId = this.#generationsRoot === 'ListBucketResult' ? undefined : generation
    // GCS compresses nothing, so accepting gzip always gives the stored bytes.
    return {
      ...sent,
      acceptsGzip: readsObject(sent),
      ...(generation && { query: { ...sent.query, versionId, generation } }),
    }
  }

  /** The sets of extras to leave out, in turn, after the store has refused `sent`. An answer to a HEAD names no cause. */
  suspects(sent: S3Call): Extra[][] {
    const extras = extrasOf(sent).filter((extra) => this.#accepts.get(extra) !== true)
    return [...extras.map((extra) => [extra]), ...(extras.length > 1 ? [extras] : [])]
  }

  noteRefused(extras: readonly Extra[]): void {
    for (const extra of extras) this.#accepts.set(extra, false)
  }

  /** Returns the headers of a successful response under S3's names. */
  noteSuccess(sent: S3Call, headers: Headers): Headers {
    for (const extra of extrasOf(sent)) if (!this.#accepts.has(extra)) this.#accepts.set(extra, true)
    this.#isGoogle ||=
      headers['server'] === 'UploadServer' || 'x-guploader-uploadid' in headers || 'x-goog-generation' in headers
    return this.isGoogle ? fromGoogle(sent, headers) : headers
  }

  noteDocument({ query }: S3Call, document: XmlElement): void {
    if (query?.['versions'] === undefined || this.hasGenerations || !listsGenerations(document, this.#isGoogle)) return
    this.#generationsRoot = document.name
    this.noteRefused(['null-version'])
  }
}

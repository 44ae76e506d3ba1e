/** Lists the versions of a store with generations in S3's order. It holds one page and the generations of one key. */

import { textOf } from '../../core/s3/client/document.ts'
import {
  type Generation,
  type GenerationPage,
  readGenerations,
  versionsOfKey,
} from '../../core/s3/client/generations.ts'
import { type ListedVersion, ListingOrder, type ListingRange } from '../../core/s3/client/listing.ts'
import type { S3Call } from '../../core/s3/client/request.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { CallOptions, S3Connection } from './connection.ts'

export interface GenerationOptions extends CallOptions, ListingRange {
  readonly pageSize?: number | undefined
  readonly firstPageSize?: number | undefined
  readonly isVersioned: boolean
}

type Pages = AsyncGenerator<readonly ListedVersion[], void>

const generationsMax = 200_000

export class GenerationLister {
  readonly #connection: S3Connection
  /** GCS does not promise to say whether it has encoded this listing. If it does not say, no encoding is asked for. */
  #encoding: 'url' | undefined = 'url'

  constructor(connection: S3Connection) {
    this.#connection = connection
  }

  async *versions(bucket: string, options: GenerationOptions): Pages {
    const { after, afterVersionId, ...others } = options
    if (afterVersionId !== undefined) {
      // The store's own marker would continue with the newer generations.
      for await (const page of this.#wholeKeys(bucket, { ...others, prefix: after })) {
        const own = page.filter(({ key }) => key === after)
        yield own.slice(own.findIndex(({ versionId }) => versionId === afterVersionId) + 1)
        if (page.length > 0) break
      }
    }
    yield* this.#wholeKeys(bucket, { ...others, after })
  }

  /** No key spans two pages. */
  async *#wholeKeys(bucket: string, options: GenerationOptions): Pages {
    const { prefix, after, pageSize, firstPageSize = pageSize, isVersioned } = options
    const order = new ListingOrder(options)
    const common = { versions: '', prefix: prefix || undefined, 'max-keys': pageSize }
    const start = { [this.#connection.dialect.keyMarker]: after, 'max-keys': firstPageSize }
    let held: Generation[] = []
    for (let position: S3Call['query'] = start; position !== undefined;) {
      const { entries, next } = await this.#page(bucket, { ...common, ...position }, order, options)
      const complete: Generation[][] = []
      for (const entry of entries) {
        if (entry.key !== held[0]?.key) {
          complete.push(held)
          held = []
        }
        if (held.push(entry) > generationsMax) {
          const why = `${quote(entry.key)} has more than ${generationsMax} generations`
          throw new StoreError('INVALID_ARGUMENT', `${why}, which is the limit for one key`)
        }
      }
      if (next === undefined) complete.push(held)
      yield complete.flatMap((generations) => versionsOfKey(generations, isVersioned))
      position = next
    }
  }

  async #page(
    bucket: string,
    query: S3Call['query'],
    order: ListingOrder,
    options: CallOptions,
  ): Promise<GenerationPage> {
    for (;;) {
      const encoding = this.#encoding
      const call: S3Call = { method: 'GET', bucket, query: { ...query, 'encoding-type': encoding } }
      const page = await this.#connection.document(call, options, (document) => {
        if (encoding !== undefined && textOf(document, 'EncodingType') !== encoding) return undefined
        const read = readGenerations(document)
        return { ...read, entries: order.check(read) }
      })
      if (page !== undefined) return page
      this.#encoding = undefined
    }
  }
}

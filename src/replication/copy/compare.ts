/** Compares the versions of two buckets by merging their listings. It moves no object data, and holds one page of each. */

import { compareBytes, utf8 } from '../../base/bytes.ts'
import { nullVersionId } from '../../model/objects/attributes.ts'
import type { ReplicaVersion } from '../../model/replication/pairing.ts'
import type { Comparison, Site } from './types.ts'

export interface CompareOptions {
  readonly prefix: string
  /** Only keys after this one. */
  readonly after?: string | undefined
  readonly signal: AbortSignal
}

/**
 * The native etag is compared only where a copy keeps it. Each cluster encrypts under its own keys, and the etag of a
 * multipart object comes from the id of its upload.
 */
export function isSameContent(one: ReplicaVersion, other: ReplicaVersion): boolean {
  if (one.sequence !== other.sequence || one.isDeleteMarker !== other.isDeleteMarker) return false
  if (one.isDeleteMarker) return true
  const parts = one.parts ?? 0
  if (one.size !== other.size || one.s3Etag !== other.s3Etag || parts !== (other.parts ?? 0)) return false
  return one.isEncrypted || other.isEncrypted || parts > 0 || one.etag === other.etag
}

function compared(source: ReplicaVersion, destination: ReplicaVersion): Comparison {
  if (!isSameContent(source, destination)) return { kind: 'content', source, destination }
  return { kind: source.updated === destination.updated ? 'equal' : 'attributes', source, destination }
}

/** Negative if `one` is listed first. 0 only for the same version id. */
function order(one: ReplicaVersion, other: ReplicaVersion): number {
  if (one.key !== other.key) return compareBytes(utf8(one.key), utf8(other.key))
  if (one.sequence !== other.sequence) return other.sequence - one.sequence
  return compareBytes(utf8(one.versionId), utf8(other.versionId))
}

/** What a bucket's versioning keeps of its source's overwrites and deletes. It never changes what is current. */
function isOwnHistory(entry: ReplicaVersion | undefined): boolean {
  return entry?.isLocal === true && entry.expired === undefined
}

/** One side's listing, with a look at its next entry. */
class Listing {
  readonly #site: Site
  readonly #signal: AbortSignal
  readonly #entries: AsyncGenerator<ReplicaVersion, void, void>
  /** The key whose null version was compared already. */
  #nullDone: string | undefined
  head: ReplicaVersion | undefined

  constructor(site: Site, options: CompareOptions) {
    this.#site = site
    this.#signal = options.signal
    this.#entries = site.store.replica.versions(site.bucket, options)
  }

  async advance(): Promise<void> {
    do this.head = (await this.#entries.next()).value ?? undefined
    while (this.#isDone(this.head) || isOwnHistory(this.head))
  }

  #isDone(entry: ReplicaVersion | undefined): boolean {
    return entry?.versionId === nullVersionId && entry.key === this.#nullDone
  }

  /** Takes the null version of `key` out of the listing, wherever it is among the key's remaining versions. */
  async takeNull(key: string): Promise<ReplicaVersion | undefined> {
    const { head } = this
    const wasTaken = this.#nullDone === key
    this.#nullDone = key
    if (wasTaken || head?.key !== key) return undefined
    if (head.versionId === nullVersionId) {
      await this.advance()
      return head
    }
    // A lookup, because any number of versions may come before it.
    const { store, bucket } = this.#site
    const found = await store.replica.version(bucket, { key, versionId: nullVersionId }, { signal: this.#signal })
    return isOwnHistory(found) ? undefined : found
  }

  async close(): Promise<void> {
    await this.#entries.return()
  }
}

/**
 * Yields one comparison for each version id of each key: keys in byte order, and the highest sequence of a key first. Two
 * null versions are one comparison, at the place of the higher sequence. The listings are no snapshots, so a key that
 * changes meanwhile may show as different.
 */
export async function* compareSites(
  source: Site,
  destination: Site,
  options: CompareOptions,
): AsyncGenerator<Comparison, void, void> {
  const [from, to] = [new Listing(source, options), new Listing(destination, options)]
  try {
    await Promise.all([from.advance(), to.advance()])
    for (let next = await nextComparison(from, to); next !== undefined; next = await nextComparison(from, to))
      yield next
  } finally {
    await Promise.all([from.close(), to.close()])
  }
}

async function nextComparison(from: Listing, to: Listing): Promise<Comparison | undefined> {
  const isSourceFirst = from.head !== undefined && (to.head === undefined || order(from.head, to.head) <= 0)
  const first = isSourceFirst ? from.head : to.head
  if (first === undefined) return undefined
  const take = async (listing: Listing): Promise<ReplicaVersion | undefined> => {
    if (first.versionId === nullVersionId) return listing.takeNull(first.key)
    const { head } = listing
    if (head === undefined || order(head, first) !== 0) return undefined
    await listing.advance()
    return head
  }
  const [source, destination] = await Promise.all([take(from), take(to)])
  if (source !== undefined && destination !== undefined) return compared(source, destination)
  return isSourceFirst ? { kind: 'missing', source: first } : { kind: 'extra', destination: first }
}

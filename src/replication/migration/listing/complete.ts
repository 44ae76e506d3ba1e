/** Combines the listings of a source into the most complete one that it can give. */

import { compareKeys, type ListingRange } from '../../../core/s3/client/listing.ts'
import type { PassCursor } from '../../../model/replication/migration.ts'
import { listedTwice, type Lister, withObjects } from './cross-check.ts'
import { completed } from './directory-order.ts'
import { withHiddenKeys } from './hidden-keys.ts'
import { type Entries, flattened } from './streams.ts'

export interface ListingOptions {
  /** Only without `latePrefixes`. */
  readonly cursor: PassCursor | undefined
  readonly latePrefixes: readonly string[]
  readonly isMinio: boolean
  /** Pays for two more listings, which show what the first leaves out. */
  readonly crossChecks: boolean
}

/** Without the objects that a store in directory order lists late. */
async function* sortedObjects(lister: Lister, range: ListingRange): Entries {
  let highest = range.after
  for await (const entry of flattened(lister.objects({ ...range, allowsUnsorted: true }))) {
    if (highest !== undefined && compareKeys(entry.key, highest) <= 0) continue
    highest = entry.key
    yield entry
  }
}

export function completeListing(
  lister: Lister,
  { cursor, latePrefixes, isMinio, crossChecks }: ListingOptions,
): Entries {
  const [after, afterVersionId] = [cursor?.key, cursor?.within?.versionId]
  const list = (range: ListingRange): Entries =>
    crossChecks ? listedTwice(lister, range) : flattened(lister.versions(range))
  const versions = completed((prefix) => list({ prefix, after, afterVersionId }), '', latePrefixes)
  const objects = completed((prefix) => sortedObjects(lister, { prefix, after }), '', latePrefixes)
  const checked = crossChecks ? withObjects(lister, { versions, objects }, after) : versions
  return isMinio ? withHiddenKeys(lister, checked, after) : checked
}

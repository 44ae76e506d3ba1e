/** Adds up current objects, old versions and open uploads, in bounded memory. */

import { isStoreError } from '../../../model/errors.ts'
import type { BucketEntry } from '../../../sdk/api/types.ts'
import type { StoredEntry } from '../../../sdk/usage/types.ts'
import { type Run, warn } from '../../context.ts'
import type { Filter } from '../filter.ts'
import { isDenied, objectsAt } from '../objects-at.ts'
import type { RemotePlace } from '../places.ts'

interface Amount {
  count: number
  bytes: number
}

/** An amount is null if it could not be counted. */
export interface Usage {
  readonly bucket: string
  readonly prefix: string
  /** The current objects. From `bucketUsage`: the cluster's totals, which include everything below. */
  objects: number
  bytes: number
  current: Amount | null
  oldVersions: (Amount & { deleteMarkers: number }) | null
  openUploads: Amount | null
}

interface Item extends Pick<StoredEntry, 'key' | 'size'> {
  readonly kind: StoredEntry['kind'] | 'current'
}

/** `overviewMax` keeps the overview of all buckets to a few seconds for each. */
const lists = {
  oldVersions: { noun: 'old versions', rights: 's3:ListBucketVersions', overviewMax: 200_000 },
  openUploads: {
    noun: 'open uploads',
    rights: 's3:ListBucketMultipartUploads and s3:ListMultipartUploadParts',
    overviewMax: 10_000,
  },
}
type List = keyof typeof lists
const listNames: readonly List[] = ['oldVersions', 'openUploads']

function emptyUsage(bucket: string, prefix: string): Usage {
  const none = { count: 0, bytes: 0 }
  const amounts = { current: { ...none }, oldVersions: { ...none, deleteMarkers: 0 }, openUploads: { ...none } }
  return { bucket, prefix, objects: 0, bytes: 0, ...amounts }
}

function add(usage: Usage, kind: Item['kind'], bytes: number): void {
  if (kind === 'marker') {
    if (usage.oldVersions !== null) usage.oldVersions.deleteMarkers++
    return
  }
  const amount = kind === 'current' ? usage.current : kind === 'version' ? usage.oldVersions : usage.openUploads
  if (amount === null) return
  amount.count++
  amount.bytes += bytes
}

/** Ends early and calls `denied` if the user lacks a right. */
async function* entriesOf(
  run: Run,
  list: List,
  bucket: string,
  prefix: string,
  denied: () => void,
): AsyncGenerator<StoredEntry, void, void> {
  try {
    yield* run.store.usage[list](bucket, { ...run.limits, prefix })
  } catch (error) {
    if (isDenied(error)) denied()
    // A cluster below version 3 has neither versions nor uploads.
    else if (!isStoreError(error) || error.code !== 'INCOMPATIBLE_VERSION') throw error
  }
}

function markDenied(run: Run, usage: Usage, list: List): void {
  const { noun, rights } = lists[list]
  usage[list] = null
  warn(run.surroundings, `the ${noun} of ${usage.bucket} are not counted: that needs ${rights}`)
}

/** Reads no current object: they are what remains of the totals that the cluster keeps. */
export async function bucketUsage(run: Run, { name, objects, bytes }: BucketEntry): Promise<Usage> {
  const usage = { ...emptyUsage(name, ''), objects, bytes }
  for (const list of listNames) {
    let left = lists[list].overviewMax
    for await (const { kind, storedSize } of entriesOf(run, list, name, '', () => markDenied(run, usage, list))) {
      add(usage, kind, storedSize)
      if (left-- > 0) continue
      usage[list] = null
      warn(run.surroundings, `${name} has too many ${lists[list].noun} for this overview: run "holdfast du ${name}"`)
      break
    }
  }
  const { oldVersions: old, openUploads: open } = usage
  // Writes continue during the count.
  const current = old &&
    open && {
      count: Math.max(0, objects - old.count - old.deleteMarkers),
      bytes: Math.max(0, bytes - old.bytes - open.bytes),
    }
  return { ...usage, current }
}

/** Selects the same keys as `objectsAt`. */
async function* storedAt(
  run: Run,
  { bucket, key, prefix }: RemotePlace,
  filter: Filter,
  list: List,
  total: Usage,
): AsyncGenerator<Item, void, void> {
  if (key !== prefix && filter.selects(key.slice(key.lastIndexOf('/') + 1))) {
    // A grant on `key/` does not cover the key itself.
    for await (const entry of entriesOf(run, list, bucket, key, () => undefined)) {
      if (entry.key !== key) break
      yield entry
    }
  }
  for await (const entry of entriesOf(run, list, bucket, prefix, () => markDenied(run, total, list))) {
    if (filter.selects(entry.key.slice(prefix.length))) yield entry
  }
}

async function* currentAt(run: Run, place: RemotePlace, filter: Filter): AsyncGenerator<Item, void, void> {
  for await (const { object } of objectsAt(run, place, filter))
    yield { kind: 'current', key: object.key, size: object.size }
}

/** Merges two lists that are in the byte order of their keys. */
async function* merged(
  first: AsyncGenerator<Item, void, void>,
  second: AsyncGenerator<Item, void, void>,
): AsyncGenerator<Item, void, void> {
  let [a, b] = [await first.next(), await second.next()]
  for (;;) {
    if (!a.done && (b.done || Buffer.compare(Buffer.from(a.value.key), Buffer.from(b.value.key)) <= 0)) {
      yield a.value
      a = await first.next()
    } else if (!b.done) {
      yield b.value
      b = await second.next()
    } else return
  }
}

/** Yields each directory down to `depth` when the listing leaves it, and the total last. */
export async function* usageBelow(
  run: Run,
  place: RemotePlace,
  filter: Filter,
  depth: number,
): AsyncGenerator<Usage, void, void> {
  const total = emptyUsage(place.bucket, place.key)
  const finished = (usage: Usage): Usage => ({
    ...usage,
    objects: usage.current?.count ?? 0,
    bytes: usage.current?.bytes ?? 0,
    oldVersions: total.oldVersions && usage.oldVersions,
    openUploads: total.openUploads && usage.openUploads,
  })
  const stored = (list: List): AsyncGenerator<Item, void, void> => storedAt(run, place, filter, list, total)
  const items = merged(currentAt(run, place, filter), merged(stored('oldVersions'), stored('openUploads')))
  const open: Usage[] = []
  for await (const { kind, key, size } of items) {
    const left = open.findIndex(({ prefix }) => !key.startsWith(prefix))
    if (left >= 0) yield* open.splice(left).reverse().map(finished)
    for (const part of key.slice(place.prefix.length).split('/').slice(0, -1).slice(open.length, depth)) {
      open.push(emptyUsage(place.bucket, `${open.at(-1)?.prefix ?? place.prefix}${part}/`))
    }
    for (const usage of [total, ...open]) add(usage, kind, size)
  }
  yield* [...open.reverse(), total].map(finished)
}

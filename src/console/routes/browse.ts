/** Lookups of buckets, objects and chunk locations. Lists and the chunks of an object are paged. */

import type { CallLimits, ChunkEntry, ListEntry, Store } from '../../sdk/api/types.ts'
import { noneIfDenied } from '../../sdk/buckets.ts'
import type { Caller } from '../caller.ts'
import type { BucketsPage, ObjectPage, ObjectsPage } from '../protocol.ts'
import type { Input } from './input.ts'

const bucketsMax = 1000
const entriesDefault = 200
const entriesMax = 1000
const chunksMax = 100

/** With `optional`, a user who may not list buckets gets none instead of an error. The page then shows their folders. */
export async function listBuckets(store: Store, input: Input, limits: CallLimits): Promise<BucketsPage> {
  const listing = store.buckets.list(limits)
  const all = await (input.flag('optional') ? listing.catch(noneIfDenied) : listing)
  return { buckets: all.slice(0, bucketsMax), total: all.length }
}

/** With `recursive`, lists every key that has the prefix. Otherwise it groups keys at the next "/". */
export async function listObjects(store: Store, input: Input, limits: CallLimits): Promise<ObjectsPage> {
  const prefix = input.optional('prefix')
  const after = input.optional('after')
  const delimiter = input.flag('recursive') ? undefined : '/'
  const limit = Math.min(input.integer('limit') || entriesDefault, entriesMax)
  const entries: ListEntry[] = []
  for await (const entry of store.list(input.text('bucket'), { ...limits, prefix, after, delimiter })) {
    if (entries.length === limit) return { entries, more: true }
    entries.push(entry)
  }
  return { entries, more: false }
}

export async function showObject(
  store: Store,
  input: Input,
  limits: CallLimits,
  caller: Pick<Caller, 'may'>,
): Promise<ObjectPage> {
  const from = input.integer('from')
  const { chunks, ...rest } = await store.stat(input.text('bucket'), input.text('key'), limits)
  const mayAsk = caller.may('holdfast:Monitor')
  const shown = await Promise.all(
    chunks
      .slice(from, from + chunksMax)
      .map(async (chunk) => ({ ...chunk, repaired: mayAsk && (await isRepaired(store, chunk, limits)) })),
  )
  return { object: rest, chunks: shown, from, total: chunks.length }
}

/** A replica on a dead node stays listed after its replacement was made, in case the node returns. */
async function isRepaired(store: Store, { id, replicas }: ChunkEntry, limits: CallLimits): Promise<boolean> {
  if (!replicas.some(({ state }) => state === 'lost' || state === 'corrupt')) return false
  const { copies } = await store.chunks.why(id, limits)
  return replicas.filter(({ state }) => state === 'current').length >= copies
}

/**
 * The console's on-demand lookups: buckets, objects, chunk locations and incidents. Every response has a size limit:
 * lists and the chunks of an object are paged.
 */

import { StoreError } from '../model/errors.ts'
import { quote } from '../model/names.ts'
import type { CallLimits, ChunkEntry, ListEntry, Store } from '../sdk/api/types.ts'
import type { BucketsPage, ObjectPage, ObjectsPage } from './protocol.ts'

const bucketsMax = 1000
const entriesMax = 200
const chunksMax = 100

export type BrowsedStore = Pick<Store, 'buckets' | 'list' | 'stat' | 'chunks' | 'admin'>

function requiredParam(query: URLSearchParams, name: string): string {
  const value = query.get(name) ?? ''
  if (value === '') throw new StoreError('INVALID_ARGUMENT', `the request has no ${name} parameter`)
  return value
}

/** Parses a non-negative integer parameter. Default 0. */
export function integerParam(query: URLSearchParams, name: string): number {
  const text = query.get(name) ?? '0'
  if (/^\d{1,15}$/.test(text)) return Number(text)
  throw new StoreError('INVALID_ARGUMENT', `${name} ${quote(text)} is not a number`)
}

async function buckets(store: BrowsedStore, _query: URLSearchParams, limits: CallLimits): Promise<BucketsPage> {
  const all = await store.buckets.list(limits)
  return { buckets: all.slice(0, bucketsMax), total: all.length }
}

async function objects(store: BrowsedStore, query: URLSearchParams, limits: CallLimits): Promise<ObjectsPage> {
  const prefix = query.get('prefix') ?? ''
  const after = query.get('after') ?? ''
  const entries: ListEntry[] = []
  for await (const entry of store.list(requiredParam(query, 'bucket'), { ...limits, prefix, after, delimiter: '/' })) {
    if (entries.length === entriesMax) return { entries, more: true }
    entries.push(entry)
  }
  return { entries, more: false }
}

async function object(store: BrowsedStore, query: URLSearchParams, limits: CallLimits): Promise<ObjectPage> {
  const from = integerParam(query, 'from')
  const { chunks, ...rest } = await store.stat(requiredParam(query, 'bucket'), requiredParam(query, 'key'), limits)
  const shown = await Promise.all(
    chunks
      .slice(from, from + chunksMax)
      .map(async (chunk) => ({ ...chunk, repaired: await isRepaired(store, chunk, limits) })),
  )
  return { object: rest, chunks: shown, from, total: chunks.length }
}

/** A replica on a dead node stays listed after its replacement was made, in case the node returns. */
async function isRepaired(store: BrowsedStore, { id, replicas }: ChunkEntry, limits: CallLimits): Promise<boolean> {
  if (!replicas.some(({ state }) => state === 'lost' || state === 'corrupt')) return false
  const { copies } = await store.chunks.stat(id, limits)
  return replicas.filter(({ state }) => state === 'current').length >= copies
}

type Lookup = (store: BrowsedStore, query: URLSearchParams, limits: CallLimits) => Promise<unknown>

/** By path. */
export const lookups: ReadonlyMap<string, Lookup> = new Map<string, Lookup>([
  ['/api/buckets', buckets],
  ['/api/objects', objects],
  ['/api/object', object],
  ['/api/chunk', (store, query, limits) => store.chunks.why(requiredParam(query, 'id'), limits)],
  [
    '/api/incidents',
    (store, query, limits) => store.admin.incidents.list({ ...limits, before: integerParam(query, 'before') }),
  ],
  ['/api/incident', (store, query, limits) => store.admin.incidents.get(integerParam(query, 'id'), limits)],
])

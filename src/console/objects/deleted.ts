/** Lists what can be restored: the deleted and overwritten objects of a folder, and the removed buckets. */

import { type ErrorCode, isStoreError } from '../../model/errors.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { DeletedOptions } from '../../sdk/undo/restore-types.ts'
import type { Caller } from '../caller.ts'
import type { Input } from '../routes/input.ts'
import type { DeletedPage, RemovedBuckets } from './protocol.ts'
import { findScope } from './undo.ts'

const pageMax = 200

type Query = DeletedOptions & { readonly prefix: string }

export async function listRemoved(store: Store, _input: Input, limits: CallLimits): Promise<RemovedBuckets> {
  try {
    const removed = (await store.admin.undo.get(undefined, limits)).buckets.filter(({ removedMs }) => removedMs !== 0)
    return { buckets: removed.sort((a, b) => b.removedMs - a.removedMs).slice(0, pageMax), total: removed.length }
  } catch (error) {
    if (isStoreError(error) && error.code === 'INCOMPATIBLE_VERSION') return { buckets: [], total: 0 }
    throw error
  }
}

/** What versioning alone shows. A folder counts as deleted if it has versions and no current object. */
async function listMarked(store: Store, bucket: string, query: Query): Promise<DeletedPage> {
  const { entries, prefixes, next } = await store.listVersions(bucket, query)
  // Every current name has a version too, so a page of the same size reaches at least as far.
  const current = new Set(prefixes.length === 0 ? [] : (await store.listPage(bucket, query)).prefixes)
  const folders = prefixes.filter((key) => !current.has(key)).map((key) => ({ key }))
  const markers = entries.filter(({ isLatest, isDeleteMarker }) => isLatest && isDeleteMarker)
  return {
    entries: [...folders, ...markers.map(({ key, modifiedMs }) => ({ key, deletedMs: modifiedMs }))],
    next: next?.after,
    usesUndo: false,
  }
}

/** NOT_FOUND: only removed buckets of the name have undo. */
const withoutUndo: readonly ErrorCode[] = ['CONDITION_FAILED', 'INCOMPATIBLE_VERSION', 'NOT_FOUND']

function ifWithoutUndo(error: unknown): undefined {
  if (isStoreError(error) && withoutUndo.includes(error.code)) return undefined
  throw error
}

export async function listDeleted(
  store: Store,
  input: Input,
  limits: CallLimits,
  caller: Pick<Caller, 'may'>,
): Promise<DeletedPage> {
  const [bucket, prefix] = [input.userBucket(), input.optional('prefix')]
  const delimiter = input.flag('recursive') ? undefined : '/'
  const page = { ...limits, after: input.optional('after'), delimiter, limit: pageMax }
  const scope = caller.may('holdfast:Undo')
    ? await findScope(store, { bucket, prefix }, limits).catch(ifWithoutUndo)
    : undefined
  if (scope?.keptOf === undefined) return listMarked(store, bucket, { ...page, prefix })
  const { entries, next } = await store.undo.list(scope, { ...page, after: page.after || undefined })
  const rows = entries.map((entry) => {
    if (entry.kind === 'prefix') return { key: entry.key }
    const { kind, key, changedMs: deletedMs, size, versionId } = entry
    return { key, deletedMs, size, versionId, isOverwritten: kind === 'overwritten' }
  })
  return { entries: rows, next, usesUndo: true }
}

/** Finds the buckets that have or had a name, and what the caller can use of their history. */

import { isStoreError, StoreError } from '../../model/errors.ts'
import { undoVersion } from '../../model/objects/undo.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Store } from '../api/types.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { Call, ClusterVersion } from '../meta/cluster-version.ts'
import { checkVersioning, type Settings } from '../rewind/settings.ts'
import type { UndoScope } from './restore-types.ts'

const removedMax = 8

export interface ScopeDeps {
  readonly meta: MetaCaller
  readonly version: ClusterVersion
}

type Wanted = Pick<UndoScope, 'bucket' | 'prefix' | 'exact' | 'into'>

/** A text says why the caller cannot use undo. */
async function keptBuckets(
  { meta, version }: ScopeDeps,
  bucket: string,
  call: Call,
): Promise<readonly holdfast.v1.BucketUndo[] | string> {
  if (!(await version.reaches(undoVersion, call)))
    return `undo needs cluster version ${undoVersion}: see "holdfast upgrade"`
  try {
    const { buckets } = await meta.call('getUndo', { bucket }, call)
    return buckets.length === 0 ? 'undo keeps nothing of a bucket with this name' : buckets
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'PERMISSION_DENIED') throw error
    return 'undo may keep deleted objects, but needs holdfast:Undo: ask an administrator'
  }
}

async function ofVersions(store: Store, wanted: Wanted, lack: string, { signal }: Call): Promise<UndoScope> {
  const { bucket } = wanted
  const settings = await store.buckets.get(bucket, { signal }).catch((error: unknown): Settings => {
    if (!isStoreError(error)) throw error
    if (error.code === 'PERMISSION_DENIED') return { config: {}, hidden: ['versioning'] }
    if (error.code !== 'NOT_FOUND') throw error
    // The usual advice is to create the bucket, which would take the name that a removed one needs.
    throw new StoreError('NOT_FOUND', `bucket ${bucket} does not exist, and ${lack}`, { details: error.details })
  })
  checkVersioning(bucket, settings, true, lack)
  return { ...wanted, removedMs: 0, warnings: [`only the bucket's versions are used, because ${lack}`] }
}

function ofRemoved(wanted: Wanted, { number, removedMs }: holdfast.v1.BucketUndo): UndoScope {
  const { bucket, into = bucket } = wanted
  const lost =
    'its settings do not return, such as owner, policy, ACLs, versioning, lock, default encryption and lifecycle'
  const warnings = [`bucket ${bucket} was removed, and its objects come back in a new bucket ${into}: ${lost}`]
  return { ...wanted, keptOf: number, removedMs, into, warnings }
}

export async function findScopes(deps: ScopeDeps, store: Store, wanted: Wanted, call: Call): Promise<UndoScope[]> {
  const { bucket, into } = wanted
  const kept = await keptBuckets(deps, bucket, call)
  const buckets = typeof kept === 'string' ? [] : kept
  const removed = buckets
    .filter(({ removedMs }) => removedMs !== 0)
    .slice(-removedMax)
    .reverse()
    .map((one) => ofRemoved(wanted, one))
  if (into !== undefined && removed.length === 0) {
    const why = typeof kept === 'string' ? kept : `undo keeps no removed bucket ${bucket}`
    throw new StoreError('INVALID_ARGUMENT', `--into is for a removed bucket, but ${why}`)
  }
  if (typeof kept === 'string') return [await ofVersions(store, wanted, kept, call)]
  const present = buckets.find(({ removedMs }) => removedMs === 0)
  if (present === undefined || into !== undefined) return removed
  if (present.periodMs !== 0) return [{ ...wanted, keptOf: present.number, removedMs: 0, warnings: [] }, ...removed]
  try {
    const lack = `undo is off: "holdfast bucket undo ${bucket} 7d" turns it on`
    return [await ofVersions(store, wanted, lack, call), ...removed]
  } catch (error) {
    if (removed.length === 0 || !isStoreError(error) || error.code !== 'CONDITION_FAILED') throw error
    return removed
  }
}

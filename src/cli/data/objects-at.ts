/** The objects that a target of `du` or `find` names. */

import { isStoreError } from '../../model/errors.ts'
import type { ObjectEntry } from '../../sdk/api/types.ts'
import type { Run } from '../context.ts'
import type { Filter } from './filter.ts'
import type { RemotePlace } from './places.ts'
import { ignoreNotFound } from './transfer/copy.ts'
import { isSelectedObject, listObjects } from './transfer/entries.ts'

export interface Found {
  /** Relative to the place that was searched. */
  readonly name: string
  readonly object: ObjectEntry
}

export const isDenied = (error: unknown): boolean => isStoreError(error) && error.code === 'PERMISSION_DENIED'

/** Undefined if the object does not exist, or the user may neither get nor list it, as with a grant on `key/`. */
async function visibleObject(run: Run, bucket: string, key: string): Promise<ObjectEntry | undefined> {
  try {
    return await run.store.get(bucket, key, run.limits).catch(ignoreNotFound)
  } catch (error) {
    if (!isDenied(error)) throw error
  }
  try {
    for await (const first of run.store.list(bucket, { ...run.limits, prefix: key })) {
      return first.key === key ? first : undefined
    }
  } catch (error) {
    if (!isDenied(error)) throw error
  }
  return undefined
}

/** The object that `place` names, if there is one, and the objects below it. */
export async function* objectsAt(run: Run, place: RemotePlace, filter: Filter): AsyncGenerator<Found, void, void> {
  const { bucket, key, prefix } = place
  const name = key.slice(key.lastIndexOf('/') + 1)
  if (key !== prefix && name !== '' && filter.selects(name)) {
    const found = await visibleObject(run, bucket, key)
    if (found !== undefined) {
      const { size, etag, version, modifiedMs, contentType, chunks } = found
      yield { name, object: { bucket, key, size, etag, version, modifiedMs, contentType, chunks } }
    }
  }
  for await (const entry of listObjects(run.store, place, filter, run.limits.signal)) {
    if (isSelectedObject(entry)) yield entry
  }
}

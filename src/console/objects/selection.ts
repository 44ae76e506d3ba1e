/** The objects and folders that a user has selected. */

import { StoreError } from '../../model/errors.ts'
import type { PageEntry } from '../../sdk/api/object-types.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { Input } from '../routes/input.ts'
import { type Selection, type SelectionCount, selectedMax } from './protocol.ts'

const countedMax = 10_000

/** Leaves out what lies inside another selected folder, so that no object counts twice. */
export function selectionOf(input: Input): Selection {
  const bucket = input.userBucket()
  const [keys, folders] = [input.texts('key', selectedMax), input.texts('folder', selectedMax)]
  if (keys.length + folders.length === 0) throw new StoreError('INVALID_ARGUMENT', 'nothing is selected')
  const folder: string[] = []
  for (const prefix of folders.toSorted()) if (!folder.some((outer) => prefix.startsWith(outer))) folder.push(prefix)
  return { bucket, folder, key: [...new Set(keys)].filter((key) => !folder.some((outer) => key.startsWith(outer))) }
}

/** The objects under the selected folders, a page at a time. */
export async function* folderPages(
  store: Store,
  { bucket, folder }: Selection,
  limits: CallLimits,
): AsyncGenerator<readonly PageEntry[], void, void> {
  for (const prefix of folder) {
    for (let after: string | undefined = ''; after !== undefined;) {
      const page = await store.listPage(bucket, { ...limits, prefix, after })
      yield page.entries
      after = page.next?.after
    }
  }
}

export async function countSelection(store: Store, input: Input, limits: CallLimits): Promise<SelectionCount> {
  const selection = selectionOf(input)
  let objects = selection.key.length
  for await (const entries of folderPages(store, selection, limits)) {
    objects += entries.length
    if (objects > countedMax) return { objects: countedMax, isPartial: true }
  }
  return { objects, isPartial: false }
}

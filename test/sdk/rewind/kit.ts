/** Helpers for the tests of `store.rewind`. */

import type { Store } from '../../../src/sdk/api/types.ts'
import type { RewindPoint, RewindStepOptions } from '../../../src/sdk/rewind/types.ts'

/** A time after all earlier changes and before all later ones. */
export async function mark(store: Store, bucket: string): Promise<number> {
  return (await store.rewind.begin(bucket, { at: 0 })).startedMs
}

/** The action of each key. */
export async function finish(
  store: Store,
  point: RewindPoint,
  options: RewindStepOptions = {},
): Promise<Record<string, string>> {
  const actions: Record<string, string> = {}
  let after: string | undefined
  do {
    const step = await store.rewind.step(point, { ...options, after })
    for (const { key, action } of step.outcomes) actions[key] = action
    after = step.next
  } while (after !== undefined)
  return actions
}

export async function rewind(
  store: Store,
  bucket: string,
  at: number,
  options?: RewindStepOptions,
): Promise<Record<string, string>> {
  return finish(store, await store.rewind.begin(bucket, { at }), options)
}

export async function contents(store: Store, bucket: string): Promise<Record<string, string>> {
  const all: Record<string, string> = {}
  for await (const { key } of store.list(bucket)) all[key] = await (await store.get(bucket, key)).text()
  return all
}

export async function versions(store: Store, bucket: string): Promise<string[]> {
  return (await store.listVersions(bucket)).entries.map(({ key, versionId }) => `${key} ${versionId}`)
}

export function refusal(work: Promise<unknown>): Promise<string> {
  return work.then(() => 'it succeeded', String)
}

export const weekMs = 7 * 86_400_000

/** Turns undo on, and deletes an object with the text "secret". */
export async function keptVersion(
  store: Store,
  bucket: string,
): Promise<Record<'bucket' | 'key' | 'versionId', string>> {
  await store.admin.undo.set({ bucket, periodMs: weekMs })
  await store.put(bucket, 'gone', 'secret')
  const at = await mark(store, bucket)
  await store.delete(bucket, 'gone')
  for await (const entry of store.rewind.list(await store.rewind.begin(bucket, { at }))) {
    if (entry.kind === 'object') return { bucket, key: entry.key, versionId: entry.versionId }
  }
  throw new Error('undo has kept nothing')
}

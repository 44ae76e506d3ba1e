/**
 * The new bucket that takes the objects of a removed one.
 *
 * It is created with a tag that names the removed bucket and the time. So a rewind can continue from any interruption,
 * and refuses a bucket that someone else has created under that name, whose readers may be others.
 */

import { compareBytes, utf8 } from '../../base/bytes.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { type KeyHistory, readHistories } from './history.ts'
import type { KeyContext } from './key.ts'
import type { RewindPoint } from './types.ts'

const tagName = 'holdfast-revert'

function tagOf({ keptOf, atMs }: RewindPoint): string {
  return `${keptOf}-${atMs}`
}

/** False if the name is free. Throws ALREADY_EXISTS if another bucket has it. */
export async function hasTarget({ store, point, signal }: KeyContext, into: string): Promise<boolean> {
  try {
    if ((await store.buckets.get(into, { signal })).config.tags?.[tagName] === tagOf(point)) return true
  } catch (error) {
    if (isStoreError(error) && error.code === 'NOT_FOUND') return false
    throw error
  }
  const message =
    into === point.bucket
      ? `the bucket ${into} of that time was removed, and a new one has its name: bring the old one back under another name with --into NAME, then copy what you need`
      : `bucket ${into} already exists: give --into a name that is free`
  throw new StoreError('ALREADY_EXISTS', message)
}

/** Gives each of `keys`, which follow `after`, its present state in the target. */
async function readPresent(
  { meta, point, signal }: KeyContext,
  into: string,
  keys: Map<string, KeyHistory>,
  after: string | undefined,
): Promise<void> {
  const { buckets } = await meta.call('getUndo', { bucket: into }, { signal })
  const keptOf = buckets.find(({ removedMs, periodMs }) => removedMs === 0 && periodMs !== 0)?.number
  const target = { ...point, bucket: into, keptOf, atMs: Number.MAX_SAFE_INTEGER }
  const last = [...keys.keys()].at(-1) ?? ''
  let from = after
  do {
    const page = await readHistories(meta, target, { after: from }, { signal })
    for (const { key, latest, changedIndex } of page.keys) {
      const history = keys.get(key)
      // Nothing is overwritten here, so the run needs no undo.
      const index = latest?.isDeleteMarker === false ? Number.POSITIVE_INFINITY : changedIndex
      if (history !== undefined) keys.set(key, { ...history, latest, changedIndex: index })
    }
    from = page.next
  } while (from !== undefined && compareBytes(utf8(from), utf8(last)) < 0)
}

/** Creates the target once there is an object for it. Returns the keys as they are there. */
export async function inTarget(
  context: KeyContext,
  into: string,
  histories: readonly KeyHistory[],
  after: string | undefined,
): Promise<KeyHistory[]> {
  const { store, point, signal, dryRun } = context
  const wanted = histories.filter(({ past, unknown }) => (past ?? unknown) !== undefined)
  const keys = new Map(wanted.map((history) => [history.key, { ...history, changedIndex: 0 }]))
  if (wanted.some(({ past }) => past !== undefined)) {
    if (await hasTarget(context, into)) await readPresent(context, into, keys, after)
    else if (!dryRun) await store.buckets.create(into, { config: { tags: { [tagName]: tagOf(point) } }, signal })
  }
  return [...keys.values()]
}

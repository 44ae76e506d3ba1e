/**
 * Deletes a selection in short steps. The page asks for each step, so it can show the progress and stop at any time, and
 * the console keeps no state.
 *
 * A key's current version goes last. Otherwise a delete that stops would make an older version current.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { RemoveTarget } from '../../sdk/api/object-types.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { Input } from '../routes/input.ts'
import type { KeptObject, RemovalStep } from './protocol.ts'
import { mayEach } from './rights.ts'
import { selectionOf } from './selection.ts'

const stepMax = 500

interface Targets extends Pick<RemovalStep, 'next'> {
  readonly targets: readonly RemoveTarget[]
}

async function targetsOf(store: Store, input: Input, limits: CallLimits): Promise<Targets> {
  const { bucket, key: keys, folder: folders } = selectionOf(input)
  const hasVersions = input.flag('versions')
  if (folders.some((folder) => !folder.endsWith('/'))) {
    throw new StoreError('INVALID_ARGUMENT', 'a folder to delete must end in "/"')
  }
  if (folders.length === 0 && !hasVersions) return { targets: keys.map((key) => ({ key })) }
  const [prefix = '', ...others] = [...keys, ...folders]
  if (others.length > 0) throw new StoreError('INVALID_ARGUMENT', 'a step lists one folder, or the versions of one key')
  const options = { ...limits, prefix, after: input.optional('after'), limit: stepMax }
  if (!hasVersions) {
    const { entries, next } = await store.listPage(bucket, options)
    return {
      targets: entries.map(({ key }) => ({ key })),
      ...(next && { next: { after: next.after, afterVersionId: '', currentVersionId: '' } }),
    }
  }
  const page = await store.listVersions(bucket, { ...options, afterVersionId: input.optional('afterVersionId') })
  // The versions of a key come before those of all longer keys that begin with it.
  const own = page.entries.filter(({ key }) => folders.length > 0 || key === prefix)
  const next = own.length === page.entries.length ? page.next : undefined
  // The current version of a key that continues on the next page waits there, as `currentVersionId`.
  const waiting = input.optional('currentVersionId')
  // After a deleted null version, the listing begins its key again.
  const isListed = own.some(({ key, versionId }) => key === options.after && versionId === waiting)
  const versions =
    waiting === '' || isListed ? own : [{ key: options.after, versionId: waiting, isLatest: true }, ...own]
  const current = versions.find(({ key, isLatest }) => isLatest && key === next?.after)
  return {
    targets: versions
      .filter((version) => version !== current)
      .map(({ key, versionId }) => ({ key, versionId }))
      .toReversed(),
    ...(next && {
      next: { after: next.after, afterVersionId: next.id ?? '', currentVersionId: current?.versionId ?? '' },
    }),
  }
}

function keptBy(target: RemoveTarget, { code, details, message }: StoreError): KeptObject {
  const cause = details.reason === 'locked' ? 'locked' : code === 'PERMISSION_DENIED' ? 'denied' : 'failed'
  return { ...target, cause, message: cause === 'locked' ? 'it is under a retention or a legal hold' : message }
}

/** With `versions`, it removes every version and delete marker. It never bypasses a lock. */
export async function removeStep(store: Store, input: Input, limits: CallLimits): Promise<RemovalStep> {
  const bucket = input.userBucket()
  const { targets, ...rest } = await targetsOf(store, input, limits)
  // The cluster refuses a whole call if one of its targets is denied.
  const rights = await mayEach(
    store,
    targets.map(({ key, versionId = '' }) => {
      return { action: versionId === '' ? 's3:DeleteObject' : 's3:DeleteObjectVersion', bucket, key, versionId }
    }),
    limits,
  )
  const allowed = targets.filter((_target, at) => rights[at])
  const outcomes = allowed.length === 0 ? [] : await store.remove(bucket, allowed, limits)
  const failed = allowed.flatMap((target, at) => {
    const outcome = outcomes[at]
    return isStoreError(outcome) ? [keptBy(target, outcome)] : []
  })
  const denied = targets
    .filter((_target, at) => !rights[at])
    .map((target): KeptObject => ({ ...target, cause: 'denied', message: 'you may not delete it' }))
  return { deleted: allowed.length - failed.length, kept: [...denied, ...failed], ...rest }
}

/** Asks the cluster what the session's key may do, so that the page offers only that. */

import { type ErrorCode, isStoreError } from '../../model/errors.ts'
import { limits as fixed } from '../../model/limits.ts'
import type { PossibleRequest, UsableFolder } from '../../sdk/api/access-types.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { Input } from '../routes/input.ts'

/** How a meta node from before these questions refuses them. */
const olderCodes: readonly ErrorCode[] = ['PERMISSION_DENIED', 'INVALID_ARGUMENT', 'INCOMPATIBLE_VERSION']

function unlessOlder<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (isStoreError(error) && olderCodes.includes(error.code)) return fallback
    throw error
  }
}

/** All true if the cluster cannot tell. It still checks each real request. */
export function mayEach(store: Store, requests: readonly PossibleRequest[], limits: CallLimits): Promise<boolean[]> {
  return store.access.may(requests, limits).catch(unlessOlder(requests.map(() => true)))
}

export function checkRights(store: Store, input: Input, limits: CallLimits): Promise<boolean[]> {
  const requests = input.records('requests', fixed.ownRightsMax).map(
    (one): PossibleRequest => ({
      action: `s3:${one.text('action')}`,
      bucket: one.optional('bucket'),
      key: one.optional('key'),
      versionId: one.optional('versionId'),
      isPrefix: one.flag('isPrefix'),
      delimiter: one.optional('delimiter'),
    }),
  )
  return mayEach(store, requests, limits)
}

export function listFolders(store: Store, _input: Input, limits: CallLimits): Promise<UsableFolder[]> {
  return store.access.folders(limits).catch(unlessOlder([]))
}

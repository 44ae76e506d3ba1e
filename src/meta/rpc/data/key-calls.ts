/** Wraps the data keys in commits, and unwraps the key of an opened object (state/object-keys.ts). */

import type { holdfast } from '../../../wire/messages.ts'
import { withDataKey, wrapClusterKey } from '../../state/object-keys.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'
import { keyRingOf } from '../../keys/ring.ts'
import { rewrapInherited } from '../../keys/inherited.ts'
import { isStoreError } from '../../../model/errors.ts'
import { settleKmsKey } from '../../keys/kms-labels.ts'

export function withObjectKeys(deps: HandlerDeps, calls: MetaCalls): MetaCalls {
  const { points } = deps.machine
  const ring = keyRingOf(deps.env.security, points)
  const wrapKeys = (operations: readonly holdfast.v1.ObjectOperation[]): void => {
    for (const { put, copy } of operations) {
      settleKmsKey(deps, put ?? copy)
      wrapClusterKey(ring, (put ?? copy)?.attributes?.encryption)
    }
  }
  return {
    ...calls,
    commit: async (request, ticket, caller) => {
      wrapKeys(request.operations)
      const committed = calls.commit(request, ticket, caller)
      if (points.access().ring?.isRewrapping !== true) return committed
      return committed.catch(async (error: unknown) => {
        const isRefused = isStoreError(error) && error.code === 'OVERLOADED'
        if (!isRefused || !(await rewrapInherited(deps, request.operations))) throw error
        return calls.commit(request, ticket, caller)
      })
    },
    checkCommit: async (request, ticket, caller) => {
      wrapKeys(request.operations)
      return calls.checkCommit(request, ticket, caller)
    },
    openObject: async (request, ticket, caller) => {
      const reply = await calls.openObject(request, ticket, caller)
      const { object } = reply
      if (object?.attributes && request.canDecrypt && !request.head) {
        object.attributes = withDataKey(ring, object.attributes)
      }
      return reply
    },
  }
}

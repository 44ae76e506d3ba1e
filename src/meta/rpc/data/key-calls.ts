/** Wraps the data keys in commits, and unwraps the key of an opened object (state/object-keys.ts). */

import type { holdfast } from '../../../wire/messages.ts'
import { withDataKey, wrapClusterKey } from '../../state/object-keys.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'

export function withObjectKeys({ env: { security } }: HandlerDeps, calls: MetaCalls): MetaCalls {
  const wrapKeys = (operations: readonly holdfast.v1.ObjectOperation[]): void => {
    for (const { put, copy } of operations) wrapClusterKey(security, (put ?? copy)?.attributes?.encryption)
  }
  return {
    ...calls,
    commit: async (request, ticket, caller) => {
      wrapKeys(request.operations)
      return calls.commit(request, ticket, caller)
    },
    checkCommit: async (request, ticket, caller) => {
      wrapKeys(request.operations)
      return calls.checkCommit(request, ticket, caller)
    },
    openObject: async (request, ticket, caller) => {
      const reply = await calls.openObject(request, ticket, caller)
      const { object } = reply
      if (object?.attributes && request.canDecrypt && !request.head) {
        object.attributes = withDataKey(security, object.attributes)
      }
      return reply
    },
  }
}

/** The admin calls for the cluster's defaults. */

import { replicaModes } from '../../../model/disks/replica-limit.ts'
import { objectOwnerships } from '../../../model/objects/bucket-config.ts'
import { nameOf } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Caller } from '../callers.ts'
import type { HandlerDeps, MetaCalls } from '../deps.ts'
import { proposeTo } from '../propose.ts'

/** `barrier` resolves when everything acknowledged before the call is applied locally. */
export function createDefaultsCalls(
  deps: HandlerDeps,
  barrier: (caller: Caller) => Promise<void>,
): Pick<MetaCalls, 'getDefaults' | 'setDefaults'> {
  const describe = (): holdfast.v1.DefaultsReply.$Properties => {
    const { replicaLimit, objectOwnership = '' } = deps.machine.points.defaults()
    return { replicaLimit, objectOwnership }
  }
  return {
    getDefaults: async (_request, _ticket, caller) => {
      await barrier(caller)
      return describe()
    },
    setDefaults: async ({ replicas, objectOwnership, lowerReplicas }, _ticket, caller) => {
      const named = objectOwnership === '' ? [] : [objectOwnership]
      const ownerships = named.map((name) => nameOf(name, [...objectOwnerships, 'none'], 'object_ownership'))
      const command = {
        kind: 'setDefaults',
        nowMs: deps.env.clock.wallMs(),
        replicas: replicas === '' ? undefined : nameOf(replicas, replicaModes, 'replicas'),
        objectOwnership: ownerships.map((name) => (name === 'none' ? undefined : name)),
        lowersReplicas: lowerReplicas,
      } as const
      await proposeTo(deps, command, undefined, caller)
      return describe()
    },
  }
}

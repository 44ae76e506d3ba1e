/** The calls for usage and request limits. */

import { checkAccessName } from '../../model/access/rules.ts'
import { checkRequestLimit } from '../../model/usage/request-limit.ts'
import type { Caller } from '../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { finish, proposeTo } from '../rpc/propose.ts'

type UsageCalls = Pick<MetaCalls, 'setRequestLimit' | 'listRequestLimits'>

/** `barrier` resolves when everything acknowledged before the call is applied locally. */
export function createUsageCalls(deps: HandlerDeps, barrier: (caller: Caller) => Promise<void>): UsageCalls {
  const { env, machine } = deps
  return {
    setRequestLimit: async ({ user, requestsPerSecond }, ticket, caller) => {
      checkAccessName(user, 'user')
      if (requestsPerSecond !== 0) checkRequestLimit(requestsPerSecond)
      const command = { kind: 'setRequestLimit', nowMs: env.clock.wallMs(), user, requestsPerSecond } as const
      return finish(proposeTo(deps, command, ticket, caller))
    },
    listRequestLimits: async (_request, _ticket, caller) => {
      await barrier(caller)
      const limits = await machine.queries.requestLimits()
      return { limits: [...limits.values()].sort((a, b) => (a.user < b.user ? -1 : 1)) }
    },
  }
}

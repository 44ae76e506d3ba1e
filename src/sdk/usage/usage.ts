/** Implements `store.usage`. */

import { checkAccessName } from '../../model/access/rules.ts'
import { checkRequestLimit } from '../../model/usage/request-limit.ts'
import type { Env } from '../../ports/env.ts'
import { withVersionErrors } from '../admin/admin.ts'
import { within } from '../call/scope.ts'
import { checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { UsageCalls } from './types.ts'

export function createUsage({ clock }: Env, caller: MetaCaller): UsageCalls {
  const meta = withVersionErrors(caller)
  return {
    setLimit: (user, requestsPerSecond, options = {}) =>
      within(clock, options, 'set the request limit', async (signal) => {
        checkText(user, 'the user name')
        checkAccessName(user, 'user')
        if (requestsPerSecond !== null) checkRequestLimit(requestsPerSecond)
        await meta.call('setRequestLimit', { user, requestsPerSecond: requestsPerSecond ?? 0 }, { signal })
      }),
    limits: (options = {}) =>
      within(clock, options, 'list the request limits', async (signal) => {
        const { limits } = await meta.call('listRequestLimits', {}, { signal })
        return limits.map(({ user, requestsPerSecond }) => ({ user, requestsPerSecond }))
      }),
  }
}

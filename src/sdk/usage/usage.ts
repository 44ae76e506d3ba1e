/** Implements `store.usage`. */

import { checkAccessName } from '../../model/access/rules.ts'
import { boundedRefusal } from '../../model/usage/refusals.ts'
import { checkRequestLimit } from '../../model/usage/request-limit.ts'
import { noTraffic } from '../../model/usage/traffic.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { withVersionErrors } from '../admin/admin.ts'
import { within } from '../call/scope.ts'
import { checkFilledText, checkText } from '../call/validate.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { listMs } from '../objects.ts'
import { createStoredLists } from './stored.ts'
import type { UsageCalls, UsageEntry } from './types.ts'

function entryOf({ name, objects, bytes, traffic }: holdfast.v1.UsageEntry): UsageEntry {
  const { requests, receivedBytes, sentBytes, throttled } = traffic ?? noTraffic
  return { name: name || null, objects, bytes, requests, receivedBytes, sentBytes, throttled }
}

export function createUsage({ clock }: Env, caller: MetaCaller): UsageCalls {
  const meta = withVersionErrors(caller)
  return {
    ...createStoredLists(clock, meta),
    buckets: (options = {}) =>
      within(clock, options, 'read the usage', async (signal) => {
        checkFilledText(options.name, 'the bucket name')
        const { entries } = await meta.call('bucketUsage', { name: options.name ?? '' }, { signal, attemptMs: listMs })
        return entries.map(entryOf)
      }),
    users: (options = {}) =>
      within(clock, options, 'read the usage', async (signal) => {
        checkFilledText(options.name, 'the user name')
        const { entries } = await meta.call('userUsage', { name: options.name ?? '' }, { signal, attemptMs: listMs })
        return entries.map((entry) => ({ ...entryOf(entry), requestsPerSecond: entry.requestsPerSecond || null }))
      }),
    refusals: (options = {}) =>
      within(clock, options, 'list the refused requests', async (signal) => {
        const { groups } = await meta.call('listRefusals', {}, { signal })
        return groups.map((group) => ({ ...boundedRefusal(group), ageMs: group.ageMs }))
      }),
    report: (report, options = {}) =>
      within(clock, options, 'report the usage', async (signal) => {
        await meta.call('reportUsage', report, { signal })
      }),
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

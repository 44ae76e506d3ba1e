/** The calls for usage and request limits. */

import { allBucketsResource } from '../../core/auth/request.ts'
import { checkAccessName, userNotFound } from '../../model/access/rules.ts'
import { checkBucketOrVolumes } from '../../model/names.ts'
import { checkRequestLimit } from '../../model/usage/request-limit.ts'
import { noName, noTraffic, usageLimits, usageVersion } from '../../model/usage/traffic.ts'
import { safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { userOf } from '../access/principal.ts'
import { denial, type Need, onCluster, onListing, type Rights } from '../access/rights.ts'
import type { Caller } from '../rpc/callers.ts'
import { bucketNotFound } from '../rpc/data/suggest.ts'
import type { HandlerDeps, MetaCalls } from '../rpc/deps.ts'
import { requireVersion } from '../rpc/proposals.ts'
import { finish, proposeTo, requireLeader } from '../rpc/propose.ts'
import { boundedCount } from '../rpc/requests.ts'
import type { MetaQueries } from '../state/queries.ts'
import type { usageRules } from './call-rules.ts'
import { type UsageEntry, usageOfBucket, usageOfBuckets, usageOfUser, usageOfUsers } from './entries.ts'
import { RecentRefusals } from './recent-refusals.ts'
import { recordReport, toReport } from './reports.ts'

type UsageCalls = Pick<MetaCalls, keyof typeof usageRules>

const readAccess = onCluster('holdfast:ReadAccess')
const listBuckets: Need = {
  action: 's3:ListAllMyBuckets',
  resource: allBucketsResource,
  effect: { needsNoAllow: true },
}

/** `barrier` resolves when everything acknowledged before the call is applied locally. */
export function createUsageCalls(deps: HandlerDeps, barrier: (caller: Caller) => Promise<void>): UsageCalls {
  const { env, machine } = deps
  const refusals = new RecentRefusals(env.clock)
  /** Makes the state include what this node has counted so far. */
  const settle = async (caller: Caller): Promise<void> => {
    requireLeader(deps)
    if (deps.meter !== undefined) await caller.wait(deps.meter.flush())
    await barrier(caller)
    requireVersion(usageVersion, machine.cluster()?.version)
  }
  const scan = async (read: (queries: MetaQueries) => Promise<UsageEntry[]>): Promise<UsageEntry[]> => {
    const image = await machine.lists.newest()
    return read(image.queries).finally(() => image.done(false))
  }
  return {
    bucketUsage: async ({ name }, _ticket, caller) => {
      await settle(caller)
      if (name === '') return { entries: visibleBuckets(await scan(usageOfBuckets), caller.rights) }
      checkBucketOrVolumes(name)
      const entry = usageOfBucket(machine.points, name)
      if (entry === undefined) throw await bucketNotFound(machine.queries, name)
      return { entries: [entry] }
    },
    userUsage: async (request, _ticket, caller) => {
      const name = visibleUser(request.name, caller)
      await settle(caller)
      if (name === undefined) return {}
      if (name === '') return { entries: await scan(usageOfUsers) }
      checkAccessName(name, 'user')
      const entry = usageOfUser(machine.points, name)
      if (entry === undefined) throw userNotFound(name)
      return { entries: [entry] }
    },
    reportUsage: async (request) => {
      await recordReport(deps, toReport(request))
      refusals.add(request)
      return {}
    },
    listRefusals: async (_request, _ticket, caller) => {
      await barrier(caller)
      return { groups: refusals.list((name) => machine.points.bucket(name) !== undefined) }
    },
    reportDownloads: async (request, _ticket, caller) => {
      countDownloads(deps, request, caller)
      return {}
    },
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

/** The buckets whose totals the caller also sees in the list of buckets. */
function visibleBuckets(entries: UsageEntry[], rights: Rights | undefined): UsageEntry[] {
  if (rights === undefined) return entries
  if (!rights.allows(listBuckets)) return []
  return entries.filter(({ name }) =>
    name === noName ? rights.allows(readAccess) : rights.seesBucket(name) && rights.allows(onListing(name, '')),
  )
}

/** Narrows a request to what the caller may see. An empty name means all users, and undefined none. */
function visibleUser(asked: string, { principal, rights }: Caller): string | undefined {
  if (principal.kind === 'anonymous' || rights?.allows(readAccess) === true) return asked
  // A user's totals include buckets outside the scope of a key.
  const own = principal.kind === 'user' && principal.scope === undefined ? principal.name : undefined
  if (asked === '' || asked === own) return own
  throw denial(principal, readAccess)
}

/** A client can add only to its own usage, and to that of buckets in which it has a right. */
function countDownloads(
  { machine, meter }: HandlerDeps,
  { buckets }: holdfast.v1.ReportDownloadsRequest,
  { principal, rights }: Caller,
): void {
  boundedCount(buckets, 'buckets', 0, usageLimits.reportedMax)
  for (const { name, bytes } of buckets) {
    checkBucketOrVolumes(name)
    safeCounter(bytes, 'bytes', usageLimits.downloadedMax)
  }
  if (principal.kind === 'node') return
  for (const { name, bytes } of buckets) {
    const isKnown = machine.points.bucket(name) !== undefined && rights?.seesBucket(name) !== false
    meter?.add(isKnown ? name : noName, userOf(principal), { ...noTraffic, sentBytes: bytes })
  }
}

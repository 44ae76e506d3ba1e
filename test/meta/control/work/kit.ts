/** Elections in the middle of long work, on a simulated cluster. */

import type { MetaQueries } from '../../../../src/meta/state/queries.ts'
import type { WorkProgress } from '../../../../src/model/tasks/progress.ts'
import type { Timers } from '../../../../src/sim/cluster/meta-config.ts'
import type { StripeCluster, StripeClusterOptions } from '../../../support/stripes.ts'

/** Slow, because heartbeats are most of the cost of these tests. */
const timers: Timers = {
  raft: { tickMs: 250, heartbeatTicks: 2, electionTicks: 6, electionSpreadTicks: 4, leaseReads: false },
  health: { heartbeatMs: 1000, suspectMs: 4000, downMs: 10_000 },
}
export const three: StripeClusterOptions = { nodes: 3, metas: 3, timers }

/** Crashes the leader, and starts it again once another leads. */
export async function elect(c: StripeCluster): Promise<void> {
  const old = c.leader!
  old.crash()
  await c.until('another node leads', () => c.leader !== undefined, 60_000, 1)
  old.start()
}

/** Awaits `before` with the arguments of each such query of the present leader. */
export function intercept<K extends 'history' | 'diskChunks'>(
  c: StripeCluster,
  name: K,
  before: (...args: Parameters<MetaQueries[K]>) => unknown,
): void {
  const { queries } = c.leadership.context
  const original = queries[name] as (...args: unknown[]) => unknown
  const read = async (...args: Parameters<MetaQueries[K]>): Promise<unknown> => {
    await before(...args)
    return original(...args)
  }
  Object.assign(queries, { [name]: read })
}

export async function workOf(c: StripeCluster, kind: string): Promise<WorkProgress | undefined> {
  return (await c.store.admin.status()).work?.find(({ work }) => work === kind)
}

/** Resolves when `status` shows that more than `done` is done, and a time left. */
export async function underWay(c: StripeCluster, kind: string, done = 0): Promise<WorkProgress> {
  let seen: WorkProgress | undefined
  const holds = async (): Promise<boolean> => {
    seen = await workOf(c, kind)
    return seen !== undefined && seen.done > done && seen.secondsLeft !== null
  }
  await c.until(`the ${kind} shows its time left`, holds, 90_000, 500)
  return seen!
}

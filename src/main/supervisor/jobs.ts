/** Runs a replicator while the cluster has a replication rule or a webhook, so that other clusters spend no memory on one. */

import { Backoff } from '../../base/backoff.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { Child, Supervisor } from './supervisor.ts'

const pollMs = 30_000
/** For a cluster that answers without waiting, because it has no leader. */
const listBackoff = { firstMs: 250, maxMs: 15_000 }

/** Resolves when the signal has aborted and the replicator has stopped. `args` are the words after `holdfast`. */
export async function followJobs(
  store: Store,
  supervisor: Supervisor,
  args: () => readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const clock = createNodeClock()
  const backoff = new Backoff(listBackoff)
  const task = taskOf(supervisor, 'start the replicator when needed')
  let child: Child | undefined
  const setRunning = async (isWanted: boolean): Promise<void> => {
    if (isWanted === (child !== undefined)) return
    if (child !== undefined) await supervisor.stop(child)
    // A dead replicator is always restarted, because a stopped rule shows only as a growing lag.
    const spec = { id: 'replicator', kind: 'replicator', title: 'the replicator', args, restarts: true } as const
    child = isWanted ? supervisor.start(spec) : undefined
    supervisor.onChange()
  }
  for (let after: number | undefined; !signal.aborted; ) {
    const startMs = performance.now()
    const wait = after === undefined ? {} : { after, waitMs: pollMs }
    const list = await store.admin.jobs.list({ ...wait, signal }).catch((error: unknown) => task.failed(error))
    // A start fails if the log cannot be opened. The next poll tries again.
    if (list !== undefined && !signal.aborted)
      await task.run(() => setRunning(list.jobs.length > 0)).catch(() => undefined)
    const isNews = list !== undefined && list.revision !== after
    after = list?.revision ?? after
    if (isNews || performance.now() - startMs >= pollMs / 2) backoff.reset()
    else await sleep(clock, backoff.next(1), signal).catch(() => undefined)
  }
  await setRunning(false)
}

/** Runs a replicator and an archiver while the cluster has jobs for them, so that other clusters spend no memory on them. */

import { Mutex } from '../../base/async/mutex.ts'
import { Backoff } from '../../base/backoff.ts'
import { createNodeClock } from '../../drivers/system/clock.ts'
import { isArchiveKind } from '../../model/replication/jobs.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { JobList } from '../../sdk/api/replication/job-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { removeOldFolders } from '../archiver/scratch-folders.ts'
import type { Child, Supervisor } from './supervisor.ts'

const pollMs = 30_000
/** For a cluster that answers without waiting, because it has no leader. */
const listBackoff = { firstMs: 250, maxMs: 15_000 }

/**
 * A point passes through many buffers of one block. glibc kept up to 150 MiB of them until the next point. It returns
 * those above this size at once, for about 1 ms of CPU per MiB.
 */
const archiverDefaults = { MALLOC_MMAP_THRESHOLD_: String(48 * 1024) }

/** The words after `holdfast`. */
type Arguments = () => readonly string[]

/** The archiver restarts when its id, its directory or the paths of the machine's data change. */
export interface ArchiverStart {
  readonly id: string
  readonly directory: string
  readonly dataPaths?: readonly string[]
  readonly args: Arguments
}

export interface ArchiverSource {
  /** Undefined if this machine must run none. */
  choose(): Promise<ArchiverStart | undefined>
  /** `onChange` is called when the choice may differ although the jobs are the same. */
  watch?(onChange: () => void): void
}

/** The returned function stops the child without `args`, and replaces it for a new `variant`. */
function keeperOf(
  supervisor: Supervisor,
  id: string,
  defaults: Readonly<Record<string, string>> = {},
): (args: Arguments | undefined, variant?: string) => Promise<void> {
  let running: { readonly child: Child; readonly variant: string } | undefined
  return async (args, variant = '') => {
    if ((args && variant) === running?.variant) return
    if (running !== undefined) await supervisor.stop(running.child)
    running = undefined
    // A dead child is always restarted, because a stopped job shows only as a growing lag.
    const spec = { id, kind: 'replicator', title: `the ${id}`, restarts: true, defaults } as const
    if (args !== undefined) running = { child: supervisor.start({ ...spec, args }), variant }
    supervisor.onChange()
  }
}

/** Resolves when the signal has aborted and both have stopped. `args` are those of the replicator. */
export async function followJobs(
  store: Store,
  supervisor: Supervisor,
  args: Arguments,
  archiver: ArchiverSource,
  signal: AbortSignal,
): Promise<void> {
  const clock = createNodeClock()
  const backoff = new Backoff(listBackoff)
  const task = taskOf(supervisor, 'start the replicator when needed')
  const archiving = taskOf(supervisor, 'start the archiver when needed')
  const setReplicator = keeperOf(supervisor, 'replicator')
  const setArchiver = keeperOf(supervisor, 'archiver', archiverDefaults)
  let directory: string | undefined
  const followArchives = async ({ jobs, revision }: JobList): Promise<void> => {
    let start: ArchiverStart | undefined
    try {
      if (jobs.some(({ kind }) => kind === 'archive' || kind === 'archive-test')) start = await archiver.choose()
    } finally {
      // Without a working disk, this machine leaves the jobs to another one.
      await setArchiver(start?.args, JSON.stringify([start?.id, start?.directory, start?.dataPaths]))
    }
    // Not awaited, because that disk may hang.
    if (directory !== undefined && directory !== start?.directory)
      removeOldFolders(directory, [], revision).catch(() => undefined)
    directory = start?.directory
  }
  const turns = new Mutex()
  let known: JobList | undefined
  const updateArchiver = (): Promise<void> =>
    turns.run(async () => {
      const list = known
      if (list !== undefined && !signal.aborted) await archiving.run(() => followArchives(list)).catch(() => undefined)
    })
  // The archiver uses the member's certificate, so it must not outlast the member until the next poll ends.
  // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
  archiver.watch?.(() => void updateArchiver())
  for (let after: number | undefined; !signal.aborted;) {
    const startMs = performance.now()
    const wait = after === undefined ? {} : { after, waitMs: pollMs }
    const list = await store.admin.jobs.list({ ...wait, signal }).catch((error: unknown) => task.failed(error))
    // A start fails if the log cannot be opened. The next poll tries again.
    if (list !== undefined && !signal.aborted) {
      const replicates = list.jobs.some(({ kind }) => !isArchiveKind(kind))
      await task.run(() => setReplicator(replicates ? args : undefined)).catch(() => undefined)
      known = list
      await updateArchiver()
    }
    const isNews = list !== undefined && list.revision !== after
    after = list?.revision ?? after
    if (isNews || performance.now() - startMs >= pollMs / 2) backoff.reset()
    else await sleep(clock, backoff.next(1), signal).catch(() => undefined)
  }
  await Promise.all([setReplicator(undefined), turns.run(() => setArchiver(undefined))])
}

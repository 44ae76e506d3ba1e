/** Takes the scheduled snapshots of all volumes, on the machine whose member leads. Two machines at once only take a spare one. */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { expiringVersion } from '../../model/volumes.ts'
import type { Env } from '../../ports/env.ts'
import { type Task, taskOf } from '../../ports/tasks.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'
import { findEntries } from '../../sdk/volumes/unreadable.ts'
import { engineOf } from '../../sdk/volumes/volumes.ts'

const passMs = 20_000
/** A snapshot takes time in proportion to the volume's objects. */
const snapshotMs = 30 * 60_000

export interface ScheduleSource {
  readonly volumes: Store['volumes']
  readonly isLeader: (signal: AbortSignal) => Promise<boolean>
}

/** One volume's failure does not keep the others from their snapshots. */
async function pass({ volumes, isLeader }: ScheduleSource, task: Task, signal: AbortSignal): Promise<void> {
  const env = engineOf(volumes)
  if (!(await env.objects.reaches(expiringVersion, signal))) return
  // One listing costs less than the question for the leader, and only the leader reads records.
  const names = (await env.objects.names(signal)).filter((name) => !name.includes('@'))
  if (names.length === 0 || !(await isLeader(signal))) return
  const scheduled = (await findEntries(env, names, signal)).filter(({ schedule }) => schedule !== undefined)
  for (const { name } of scheduled) {
    await volumes.takeScheduled(name, { signal, timeoutMs: snapshotMs }).catch((error: unknown) => {
      const { code, message } = asStoreError(error, 'take a snapshot')
      // The volume was removed meanwhile.
      if (code !== 'NOT_FOUND') task.failed(new StoreError(code, `no snapshot of volume ${name}: ${message}`))
    })
    task.progressed()
  }
}

/** Resolves when the signal has aborted. */
export async function followSchedules(
  env: Pick<Env, 'clock' | 'tasks'>,
  source: ScheduleSource,
  signal: AbortSignal,
): Promise<void> {
  const task = taskOf(env, 'take scheduled snapshots', { stallMs: snapshotMs })
  for (;;) {
    await sleep(env.clock, passMs, signal).catch(() => undefined)
    if (signal.aborted) return
    await task.run(() => pass(source, task, signal)).catch(() => undefined)
  }
}

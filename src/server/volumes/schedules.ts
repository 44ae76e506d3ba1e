/** Takes the scheduled snapshots of all volumes, on the machine whose member leads. Two machines at once only take a spare one. */

import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { type Task, taskOf } from '../../ports/tasks.ts'
import type { Store } from '../../sdk/api/types.ts'
import { sleep } from '../../sdk/call/scope.ts'

const passMs = 20_000
/** A snapshot takes time in proportion to the volume's objects. */
const snapshotMs = 30 * 60_000

export interface ScheduleSource {
  readonly volumes: Pick<Store['volumes'], 'list' | 'takeScheduled'>
  readonly isLeader: (signal: AbortSignal) => Promise<boolean>
}

/** One volume's failure does not keep the others from their snapshots. */
async function pass({ volumes, isLeader }: ScheduleSource, task: Task, signal: AbortSignal): Promise<void> {
  const all = await volumes.list({ signal }).catch((error: unknown) => {
    if (isStoreError(error) && error.code === 'INCOMPATIBLE_VERSION') return []
    throw error
  })
  const scheduled = all.filter(({ schedule }) => schedule !== undefined)
  if (scheduled.length === 0 || !(await isLeader(signal))) return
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

/** What a meta node tells the leader about itself: its tasks, and the space of its filesystem. */

import { withTimeout } from '../../base/async/timeout.ts'
import type { MetaConfig } from '../../config/types.ts'
import { taskLimits, type TaskReport } from '../../model/tasks/tasks.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Files } from '../../ports/files.ts'
import { taskOf } from '../../ports/tasks.ts'
import { metaCalls } from '../../wire/methods.ts'
import { reportTasks } from '../../wire/task-reports.ts'
import { notLeader } from '../control/runtime/leader-context.ts'
import type { MetaSpace } from '../control/space/space-warnings.ts'
import type { RaftReplicator } from '../common/raft-replicator.ts'
import { composeStatus, type StatusSources } from '../rpc/admin/status.ts'

/** A hung drive must not keep the tasks from being reported. */
const spaceMs = 2000

interface Parts extends StatusSources {
  readonly env: Env
  readonly replicator: RaftReplicator
  readonly files: Files
  readonly config: MetaConfig
}

export class OwnReports {
  readonly #parts: Parts
  #timer: Timer | undefined
  #isReading = false

  constructor(parts: Parts) {
    this.#parts = parts
  }

  start(): void {
    // That certificate allows no call to the Meta service.
    if (this.#parts.env.security?.identity()?.role === 'witness') return
    this.#timer = reportTasks(this.#parts.env, (tasks) => this.#send(tasks))
  }

  stop(): void {
    this.#timer?.cancel()
  }

  async #readSpace(): Promise<MetaSpace | null> {
    const { env, files, config } = this.#parts
    if (this.#isReading) return null
    this.#isReading = true
    const [free, capacityBytes] = await taskOf(env, 'read the free space', { coveredBy: ['META_CANNOT_WRITE'] })
      .run(() => Promise.all([files.freeBytes(), files.capacityBytes?.()]))
      .catch(() => [])
    this.#isReading = false
    if (free === undefined || capacityBytes === undefined) return null
    return { freeBytes: Math.max(0, free - config.reserveBytes), capacityBytes, filesystem: config.filesystem ?? '' }
  }

  async #send(tasks: TaskReport[]): Promise<void> {
    const { env, replicator, control } = this.#parts
    const space = await withTimeout(env.clock, spaceMs, this.#readSpace(), () => null)
    const { id, leader = id } = replicator.status()
    if (leader !== id) {
      const report = { kind: 'meta', id, tasks, ...(space && { space }) }
      await env.net.call(replicator.addressOf(leader), metaCalls.reportTasks, report, {
        timeoutMs: taskLimits.reportMs,
      })
      return
    }
    const own = control.current
    if (own === undefined) throw notLeader(replicator)
    if (space) own.space.warnings.metaReported(id, space)
    // The metrics must know the other findings even if no client asks for the status.
    if (own.tasks.unexplained().length > 0) composeStatus(this.#parts, await own.status.run())
  }
}

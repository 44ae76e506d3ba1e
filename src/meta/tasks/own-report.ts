/** What a meta node tells the leader about its own tasks. */

import { taskLimits, type TaskReport } from '../../model/tasks/tasks.ts'
import type { Env } from '../../ports/env.ts'
import { metaCalls } from '../../wire/methods.ts'
import { notLeader } from '../control/runtime/leader-context.ts'
import type { RaftReplicator } from '../raft/host.ts'
import { composeStatus, type StatusSources } from '../rpc/admin/status.ts'

interface Parts extends StatusSources {
  readonly env: Env
  readonly replicator: RaftReplicator
}

export async function sendOwnReport(parts: Parts, tasks: TaskReport[]): Promise<void> {
  const { env, replicator, control } = parts
  const { id, leader = id } = replicator.status()
  if (leader !== id) {
    const report = { kind: 'meta', id, tasks }
    await env.net.call(replicator.addressOf(leader), metaCalls.reportTasks, report, { timeoutMs: taskLimits.reportMs })
    return
  }
  const own = control.current
  if (own === undefined) throw notLeader(replicator)
  // The metrics must know the other findings even if nobody asks for the status.
  if (own.tasks.unexplained().length > 0) composeStatus(parts, await own.status.run())
}

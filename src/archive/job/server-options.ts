/** Saves the options of this machine's server in the job, so that the next point has them. */

import type { JobRun } from '../../replication/jobs/types.ts'
import type { ArchiverPorts } from './ports.ts'
import type { TaskContext } from './scheduler.ts'

export async function saveServerOptions(ports: ArchiverPorts, run: JobRun, context: TaskContext): Promise<void> {
  const options = await ports.serverOptions?.()
  if (options === undefined) return
  const { timeMs } = await run.store.admin.clockStatus({ signal: context.signal })
  context.update({ server: { savedMs: timeMs, options } })
  await run.save({ state: JSON.stringify(context.state()) })
}

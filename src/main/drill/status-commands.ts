/** `holdfast drill status` and `holdfast drill stop`. */

import type { Command } from 'commander'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../../cli/context.ts'
import { showTime } from '../../cli/format.ts'
import type { DrillStatus, LiveDrill } from '../../sdk/drills/types.ts'

function showDrill({ scenario, startedMs }: LiveDrill): string {
  return `${scenario}, started ${showTime(startedMs)} UTC`
}

function show({ running, last }: DrillStatus): string {
  const ended = last === null ? 'none' : `${showDrill(last)}: ${last.passed ? 'passed' : 'failed'}`
  return `running  ${running === null ? 'none' : showDrill(running)}\nlast     ${ended}`
}

export function addDrillStatusCommands(drill: Command, surroundings: Surroundings): void {
  withCommon(drill.command('status'))
    .description('show the live drill that is running, and the last one')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const status = await run.store.admin.drills.status(run.limits)
        run.result(status, show(status))
      }),
    )
  withCommon(drill.command('stop'))
    .description('end the live drill that is running, and undo its fault')
    .action((flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const stopped = await run.store.admin.drills.stop(run.limits)
        run.result({ stopped }, stopped === null ? 'no live drill is running' : `stopped ${showDrill(stopped)}`)
      }),
    )
}

/** `tasks`: lists the background tasks of every process. */

import type { Command } from 'commander'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, plural, table } from '../format.ts'
import { hasProblem, taskColumns, taskRow } from './task-rows.ts'

export function addTasksCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('tasks'))
    .description('show the last success and last error of every background task')
    .option('--problems', 'only tasks that wait, fail, stall or have stopped')
    .addHelpText('after', examples('holdfast tasks', 'holdfast tasks --problems --json'))
    .action((flags: CommonOptions & { problems?: boolean }) =>
      runWithStore(surroundings, flags, async (run) => {
        const all = await run.store.admin.tasks(run.limits)
        const problems = all.filter(hasProblem)
        // Problems come last, where they stay on the screen.
        const tasks = flags.problems === true ? problems : [...all.filter((task) => !hasProblem(task)), ...problems]
        const head = taskColumns.map((name) => name.toUpperCase())
        const rows = tasks.length === 0 ? '' : `${table(head, tasks.map(taskRow))}\n\n`
        run.result({ tasks }, `${rows}${plural(all.length, 'task')}, ${problems.length} with a problem`)
      }),
    )
}

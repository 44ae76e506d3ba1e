/** The table of background tasks, for the command line and the console. */

import { showAge } from '../../model/tasks/tasks.ts'
import type { BackgroundTask } from '../../sdk/tasks/types.ts'

export const taskColumns: readonly string[] = ['Machine', 'Process', 'Task', 'State', 'Last success', 'Last error']

export function hasProblem({ state }: BackgroundTask): boolean {
  return !['idle', 'ok', 'running'].includes(state)
}

export function taskRow(task: BackgroundTask): string[] {
  const { machine, kind, process, name, instance, state, coveredBy, lastSuccessAgeMs, lastErrorAgeMs } = task
  return [
    machine || '-',
    kind === 'server' ? kind : `${kind} ${process}`,
    instance === null ? name : `${name} (${instance})`,
    coveredBy === null ? state : `${state} (${coveredBy})`,
    lastSuccessAgeMs === null ? '-' : `${showAge(lastSuccessAgeMs)} ago`,
    lastErrorAgeMs === null ? '-' : `${showAge(lastErrorAgeMs)} ago: ${task.lastError}`,
  ]
}

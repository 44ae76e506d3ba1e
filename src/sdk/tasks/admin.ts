/** Lists the background tasks of the cluster, and reports those of a service. */

import { type ProcessName, taskLimits } from '../../model/tasks/tasks.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { reportTasks } from '../../wire/task-reports.ts'
import { within } from '../call/scope.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { BackgroundTask, TaskAdmin } from './types.ts'

function tasksOf({ kind, id, machine, reportAgeMs, tasks }: holdfast.v1.ProcessTasks): BackgroundTask[] {
  return [...tasks]
    .sort((a, b) => (`${a.name} ${a.instance}` < `${b.name} ${b.instance}` ? -1 : 1))
    .map(({ name, instance, state, coveredBy, successes, failures, successAgeMs, errorAgeMs, error }) => ({
      kind,
      process: id,
      machine,
      name,
      instance: instance || null,
      state,
      coveredBy: coveredBy[0] ?? null,
      successes,
      failures,
      lastSuccessAgeMs: successes > 0 ? successAgeMs : null,
      lastErrorAgeMs: failures > 0 ? errorAgeMs : null,
      lastError: failures > 0 ? error : null,
      reportAgeMs,
    }))
}

export function createTaskAdmin(env: Env, meta: MetaCaller): TaskAdmin {
  return {
    tasks: (options = {}) =>
      within(env.clock, options, 'list the background tasks', async (signal) => {
        const tasks: BackgroundTask[] = []
        let after = ''
        do {
          const { processes, next } = await meta.call('listTasks', { after }, { signal })
          tasks.push(...processes.flatMap(tasksOf))
          after = next
        } while (after !== '')
        return tasks
      }),
  }
}

export function reportOwnTasks(env: Env, meta: MetaCaller, process: () => ProcessName): Timer {
  return reportTasks(env, (tasks) =>
    within(env.clock, { timeoutMs: taskLimits.reportMs, adaptiveTimeout: true }, 'report the tasks', (signal) =>
      meta.call('reportTasks', { ...process(), tasks }, { signal }),
    ),
  )
}

/** The metrics of a process's own tasks. Instances are merged, because their names can be those of volumes and rules. */

import { needsAttention, type TaskReport } from '../model/tasks/tasks.ts'
import type { Sample } from '../ports/metrics.ts'

export function taskSamples(tasks: readonly TaskReport[]): Sample[] {
  return [...new Set(tasks.map(({ name }) => name))].flatMap((task) => {
    const own = tasks.filter(({ name }) => name === task)
    const values: [Sample['name'], number][] = [
      ['holdfast_task_unhealthy', own.filter(({ state }) => needsAttention(state)).length],
      ['holdfast_task_failures_total', own.reduce((sum, { failures }) => sum + failures, 0)],
      ['holdfast_task_success_age_seconds', Math.max(...own.flatMap(({ successAgeMs }) => successAgeMs ?? [])) / 1000],
      ['holdfast_task_error_age_seconds', Math.min(...own.flatMap(({ errorAgeMs }) => errorAgeMs ?? [])) / 1000],
    ]
    return values.flatMap(([name, value]) => (Number.isFinite(value) ? { name, value, labels: { task } } : []))
  })
}

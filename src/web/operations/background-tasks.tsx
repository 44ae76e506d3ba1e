/** The background tasks of every process, as `holdfast tasks` lists them. */

import type { VNode } from 'preact'
import { hasProblem, taskColumns, taskRow } from '../../cli/tasks/task-rows.ts'
import type { BackgroundTask } from '../../sdk/tasks/types.ts'
import { useQuery } from '../api.ts'
import { Panel, Pending, Table } from '../labels.tsx'
import { useReload } from '../manage/forms.tsx'

function TaskPanel({ title, tasks }: { readonly title: string; readonly tasks: readonly BackgroundTask[] }): VNode {
  const rows = tasks.map((task, at) => ({ key: String(at), cells: taskRow(task) }))
  return (
    <Panel title={title} wide>
      {rows.length === 0 ? <p>None.</p> : <Table label={title} head={taskColumns} rows={rows} />}
    </Panel>
  )
}

export function BackgroundTasks(): VNode {
  const [version, reload] = useReload()
  const { value, error } = useQuery<readonly BackgroundTask[]>('/api/background-tasks', version)
  return (
    <>
      <h1 tabIndex={-1}>Background tasks</h1>
      <div class="toolbar">
        <button type="button" onClick={reload}>
          Refresh
        </button>
      </div>
      <Pending value={value} error={error} />
      {value !== undefined && <TaskPanel title="Tasks with a problem" tasks={value.filter(hasProblem)} />}
      {value !== undefined && <TaskPanel title="Other tasks" tasks={value.filter((task) => !hasProblem(task))} />}
    </>
  )
}

/** The operations that this session has started, with their progress and results. */

import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import type { TaskView } from '../../console/protocol.ts'
import { change, postJson, type QueryResult, useQuery } from '../api.ts'
import { ErrorNote, Panel, StatusIcon, type Tone } from '../labels.tsx'
import { Action, useReload } from '../manage/forms.tsx'
import { linkTo } from '../route.ts'

const pollMs = 1000
const changes = new EventTarget()
/** The task that this page has started and not shown yet. Its button may be far below the list. */
let unseen: number | undefined

const states: Readonly<Record<TaskView['state'], readonly [Tone, string]>> = {
  running: ['busy', 'running'],
  done: ['good', 'done'],
  warned: ['warn', 'needs attention'],
  failed: ['bad', 'failed'],
}

function changed(): void {
  changes.dispatchEvent(new Event('change'))
}

export function startTask(path: string, body: unknown): Promise<TaskView> {
  return postJson<TaskView>(path, body).finally(changed)
}

/** Starts an operation from a dialog, which then closes. `Tasks` shows what follows. */
export async function operate(path: string, body: unknown): Promise<void> {
  unseen = (await startTask(path, body)).id
}

export function removeTask(id: number): Promise<void> {
  return change('/api/task/remove', { task: String(id) }).finally(changed)
}

/** Like `useQuery`, and fetches again after each operation, and `pauseMs` after each answer unless that is undefined. */
export function usePolled<T>(path: string, pauseMs: (value: T) => number | undefined): QueryResult<T> {
  const [version, reload] = useReload()
  const result = useQuery<T>(path, version)
  useEffect(() => {
    // The wait starts with each answer, so a slow request is never cancelled by the next.
    const waitMs = result.value === undefined ? undefined : pauseMs(result.value)
    const timer = waitMs === undefined ? undefined : setTimeout(reload, waitMs)
    changes.addEventListener('change', reload)
    return () => {
      clearTimeout(timer)
      changes.removeEventListener('change', reload)
    }
  }, [result.value])
  return result
}

export function useTasks(): readonly TaskView[] {
  const isRunning = ({ state }: TaskView): boolean => state === 'running'
  return usePolled<readonly TaskView[]>('/api/tasks', (all) => (all.some(isRunning) ? pollMs : undefined)).value ?? []
}

export function TaskOutput({ task: { state, output, progress, error } }: { readonly task: TaskView }): VNode {
  return (
    <>
      {state === 'running' && <p class="note">{progress || 'Working.'}</p>}
      {output !== '' && <pre class="output">{output.trim()}</pre>}
      {error !== '' && <ErrorNote error={error} />}
    </>
  )
}

function Task({ task }: { readonly task: TaskView }): VNode {
  const { id, view, title, state, bucket } = task
  const [tone, word] = states[state]
  const item = useRef<HTMLLIElement>(null)
  useEffect(() => {
    if (unseen !== id) return
    unseen = undefined
    item.current?.scrollIntoView({ block: 'nearest' })
  })
  return (
    <li ref={item}>
      <div class="task">
        <p role="status">
          <StatusIcon tone={tone} /> <strong>{title}</strong>: {word}
        </p>
        {state === 'running' ? (
          <Action label="Stop" title={`Stop: ${title}`} danger run={() => removeTask(id)}>
            <p>
              {view === 'archive'
                ? 'The console stops waiting. A point, a test or a restore goes on in the cluster.'
                : 'What it has done so far stays. Start it again to continue.'}
            </p>
          </Action>
        ) : (
          <button type="button" aria-label={`Dismiss: ${title}`} onClick={() => void removeTask(id).catch(changed)}>
            Dismiss
          </button>
        )}
      </div>
      <TaskOutput task={task} />
      {bucket !== undefined && (state === 'done' || state === 'warned') && (
        <a href={linkTo('objects', bucket)}>Open bucket {bucket}</a>
      )}
    </li>
  )
}

export function Tasks({ view }: Pick<TaskView, 'view'>): VNode | null {
  const tasks = useTasks().filter((task) => task.view === view)
  if (tasks.length === 0) return null
  return (
    <Panel title="Operations" note={view === 'archive' ? 'of this login' : 'a running one stops when you log out'} wide>
      <ul class="tasks">
        {tasks.map((task) => (
          <Task key={task.id} task={task} />
        ))}
      </ul>
    </Panel>
  )
}

/**
 * The operations of one caller that may outlast a request, such as the drain of a machine. A quick one is answered like any
 * request. A slow one goes on until it ends, is stopped or loses its session, and the page polls for its state.
 */

import { ExitWith } from '../../cli/context.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { TaskView } from '../protocol.ts'

const runningMax = 4
const keptMax = 16
const linesMax = 200
const lineCharsMax = 2000
const titleCharsMax = 200
const answerMsDefault = 8000

/** What a task's work may use. */
export interface TaskIo {
  readonly signal: AbortSignal
  readonly print: (text: string) => void
  readonly showProgress: (line: () => string) => void
}

class Task {
  readonly stop = new AbortController()
  readonly #name: Pick<TaskView, 'id' | 'view' | 'title' | 'bucket'>
  readonly #lines: string[] = []
  #omitted = 0
  progress: () => string = () => ''
  state: TaskView['state'] = 'running'
  error: StoreError | undefined
  ended: Promise<void> = Promise.resolve()

  constructor(name: Pick<TaskView, 'id' | 'view' | 'title' | 'bucket'>) {
    this.#name = name
  }

  /** Keeps the start and the end, which has the result. */
  print(text: string): void {
    for (const line of text.replace(/\n$/, '').split('\n')) {
      if (this.#lines.push(line.slice(0, lineCharsMax)) <= linesMax) continue
      this.#lines.splice(linesMax / 2, 1)
      this.#omitted++
    }
  }

  get view(): TaskView {
    const gap = this.#omitted === 0 ? [] : [`(${this.#omitted} lines are left out)`]
    return {
      ...this.#name,
      state: this.state,
      output: this.#lines.toSpliced(linesMax / 2, 0, ...gap).join('\n'),
      progress: this.state === 'running' ? this.progress() : '',
      error: this.error?.message ?? '',
    }
  }
}

export class Tasks {
  /** Oldest first. */
  readonly #tasks = new Map<number, Task>()
  readonly #answerMs: number
  #next = 1

  /** `answerMs` is how long `start` waits for the end of a task. */
  constructor(answerMs: number = answerMsDefault) {
    this.#answerMs = answerMs
  }

  /** Newest first. */
  list(): TaskView[] {
    return [...this.#tasks.values()].map(({ view }) => view).reverse()
  }

  /** Rejects with the error of a task that fails quickly. One that succeeds quickly is kept only if it has printed. */
  async start(
    view: TaskView['view'],
    title: string,
    work: (io: TaskIo) => Promise<unknown>,
    bucket?: string,
  ): Promise<TaskView> {
    this.#makeRoom()
    const id = this.#next++
    const task = new Task({ id, view, title: title.slice(0, titleCharsMax), ...(bucket !== undefined && { bucket }) })
    this.#tasks.set(id, task)
    task.ended = run(task, work)
    let timer: NodeJS.Timeout | undefined
    await Promise.race([task.ended, new Promise((resolve) => (timer = setTimeout(resolve, this.#answerMs)))])
    clearTimeout(timer)
    if (task.state === 'failed' || (task.state === 'done' && task.view.output === '')) this.#tasks.delete(id)
    if (task.error !== undefined) throw task.error
    return task.view
  }

  /** Stops a running task, or forgets one that has ended. */
  async remove(id: number): Promise<void> {
    const task = this.#tasks.get(id)
    task?.stop.abort(new StoreError('CANCELLED', 'it was stopped from the console'))
    await task?.ended
    this.#tasks.delete(id)
  }

  /** Resolves when every task has stopped. */
  async end(reason: StoreError): Promise<void> {
    for (const { stop } of this.#tasks.values()) stop.abort(reason)
    await Promise.all([...this.#tasks.values()].map(({ ended }) => ended))
  }

  #makeRoom(): void {
    const ended = [...this.#tasks].flatMap(([id, { state }]) => (state === 'running' ? [] : [id]))
    if (this.#tasks.size - ended.length >= runningMax) {
      throw new StoreError('OVERLOADED', `${runningMax} operations are running: wait for one, or stop it`)
    }
    if (ended[0] !== undefined && this.#tasks.size >= keptMax) this.#tasks.delete(ended[0])
  }
}

async function run(task: Task, work: (io: TaskIo) => Promise<unknown>): Promise<void> {
  const showProgress = (line: () => string): void => {
    task.progress = line
  }
  try {
    await work({ signal: task.stop.signal, print: (text) => task.print(text), showProgress })
    task.state = 'done'
  } catch (error) {
    task.state = error instanceof ExitWith ? 'warned' : 'failed'
    if (task.state === 'failed') task.error = asStoreError(error, task.view.title)
  }
}

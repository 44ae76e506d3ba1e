/** Decides which tasks are findings, and which only follow from another finding (docs/RULES.md, task rules 2 and 3). */

import { type FindingText, type HealthCodeName, type HealthFinding, withAdvice } from '../../model/health-codes.ts'
import { needsAttention, showAge } from '../../model/tasks/tasks.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Sample } from '../../ports/metrics.ts'
import type { ListedProcess, ListedTask, TaskTable } from './task-table.ts'

const outages: readonly HealthCodeName[] = [
  'NO_QUORUM',
  'MACHINE_DOWN',
  'META_DOWN',
  'NODE_DOWN',
  'NODE_MAINTENANCE',
  'META_CANNOT_WRITE',
]
const diskFaults: readonly HealthCodeName[] = ['DISK_FAILED', 'DISK_SUSPECT', 'DISK_READ_ONLY']
const otherObstacles: readonly HealthCodeName[] = [
  'PUTS_REFUSED',
  'META_LOW_SPACE',
  'META_JOIN_FAILED',
  'NODE_ADDRESS',
  'CHUNKS_LOST',
  'REPAIR_STUCK',
  'CHUNKS_CHECKING',
  'CHUNKS_RESTORING',
  'DELETES_HELD',
]

/** A cause explains failures for this long after its end, so that the task can retry and report. */
const recoveryMs = 3 * 60_000
/** A task that blames a dependency this long and this often is failing, unless a finding confirms the blame. */
const waitingMax = { ms: 10 * 60_000, failures: 10 }
const namedMax = 3

const seeTasks = 'see "holdfast tasks --problems"'
const kinds = [
  { state: 'stopped', code: 'TASK_STOPPED', phrase: 'has been stopped by a bug' },
  { state: 'failing', code: 'TASK_FAILING', phrase: 'has been failing' },
  { state: 'stalled', code: 'TASK_STALLED', phrase: 'has made no progress' },
] as const

function waitsTooLong({ state, stateMs, failures, errorAgeMs }: ListedTask): boolean {
  return (
    state === 'waiting' &&
    stateMs - errorAgeMs >= waitingMax.ms &&
    failures >= waitingMax.failures &&
    errorAgeMs < recoveryMs
  )
}

function causesOf({ kind }: ListedProcess, { state, coveredBy }: ListedTask): readonly string[] {
  if (state === 'waiting') return [...coveredBy, ...outages, ...diskFaults, ...otherObstacles]
  if (state === 'stalled')
    return [...coveredBy, ...outages, ...(kind === 'storage' || kind === 'server' ? diskFaults : [])]
  return state === 'failing' ? coveredBy : []
}

function describe({ kind, id, machine, user }: ListedProcess, task: ListedTask, phrase: string): FindingText {
  // A user must not write the operator's mail.
  if (user !== undefined)
    return withAdvice(`a task of the ${kind} process of user ${user} ${phrase} for ${showAge(task.stateMs)}`, seeTasks)
  const what = `task "${task.name}"${task.instance && ` (${task.instance})`}`
  const who = `${kind === 'server' ? 'the server' : `${kind} ${id}`}${machine && ` on machine ${machine}`}`
  const why = task.state === 'stalled' ? '' : `: ${task.error}`
  return { summary: `${what} of ${who} ${phrase} for ${showAge(task.stateMs)}${why}` }
}

export class TaskHealth {
  readonly table: TaskTable
  readonly #clock: Pick<Clock, 'monotonicMs'>
  /** When each health code was last in the status. */
  readonly #seenMs = new Map<string, number>()

  constructor(clock: Pick<Clock, 'monotonicMs'>, table: TaskTable) {
    this.#clock = clock
    this.table = table
    // Before this term there was no leader.
    this.#seenMs.set('NO_QUORUM', clock.monotonicMs())
  }

  #judged(owner: ListedProcess): ListedProcess {
    const sinceMs = this.#clock.monotonicMs() - recoveryMs
    const tasks = owner.tasks.map((task) => {
      const coveredBy = causesOf(owner, task).filter((code) => (this.#seenMs.get(code) ?? sinceMs) > sinceMs)
      return { ...task, coveredBy, state: coveredBy.length === 0 && waitsTooLong(task) ? 'failing' : task.state }
    })
    return { ...owner, tasks }
  }

  list(): ListedProcess[] {
    return this.table.list().map((owner) => this.#judged(owner))
  }

  /** By the codes that `findings` has last got. */
  unexplained(): { readonly owner: ListedProcess; readonly task: ListedTask }[] {
    return this.table
      .list((state) => needsAttention(state) || state === 'waiting')
      .flatMap((owner) => this.#judged(owner).tasks.map((task) => ({ owner, task })))
      .filter(({ task }) => needsAttention(task.state) && task.coveredBy.length === 0)
  }

  /** `others`: the other codes and notices of the status. */
  findings(others: readonly { readonly code?: string | null }[]): HealthFinding[] {
    for (const { code } of others) this.#seenMs.set(code ?? '', this.#clock.monotonicMs())
    const all = this.unexplained()
    const ofCluster = all.filter(({ owner }) => owner.user === undefined)
    const found = [...ofCluster, ...all.filter(({ owner }) => owner.user !== undefined)]
    return kinds.flatMap(({ state, code, phrase }) => {
      const severity: HealthFinding['severity'] =
        state === 'stopped' && ofCluster.some(({ task }) => task.state === state) ? 'critical' : 'warning'
      const lines = found.flatMap(({ owner, task }) => (task.state === state ? describe(owner, task, phrase) : []))
      const more = lines.length > namedMax ? [withAdvice(`${lines.length - namedMax} more`, seeTasks)] : []
      return [...lines.slice(0, namedMax), ...more].map((text) => ({ code, severity, ...text }))
    })
  }

  samples(): Sample[] {
    const found = this.unexplained()
    return kinds.map(({ state }) => ({
      name: 'holdfast_tasks_needing_attention',
      value: found.filter(({ task }) => task.state === state).length,
      labels: { state },
    }))
  }
}

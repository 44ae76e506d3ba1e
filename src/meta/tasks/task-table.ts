/** The leader's table of the tasks of all processes. It is derived from their reports, and ends with the term. */

import { needsAttention, type ProcessName, taskLimits } from '../../model/tasks/tasks.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'

type Sent = holdfast.v1.TaskReport.$Properties
export type ListedTask = { readonly [Field in Exclude<keyof Sent, `$${string}`>]-?: NonNullable<Sent[Field]> }

export interface ListedProcess extends Required<ProcessName> {
  /** Unique, and in the order of the list. */
  readonly key: string
  readonly reportAgeMs: number
  /** Set if the report came with the access key of this user, who may have made it up. */
  readonly user: string | undefined
  readonly tasks: ListedTask[]
}

/** A `server` machine with a storage node that is up. */
export interface RunningMachine {
  readonly name: string
  readonly upSinceMs: number
  /** False if it may run a release that reports no tasks. */
  readonly mustReport: boolean
}

interface Entry {
  readonly owner: ProcessName
  readonly account: string
  readonly atMs: number
  readonly tasks: readonly ListedTask[]
}

/** A process that has ended leaves the table after this long. */
const keptMs = 3 * taskLimits.quietReportMs
const keptTroubledMs = 4 * taskLimits.reportMs
/** Nodes and machines have a share of their own, so that clients cannot displace them. */
const tasksMax = { ofMembers: 100_000, ofClients: 20_000, ofAccount: 2048 }
const nameLengthMax = 100
const codesMax = 8

/** The text reaches terminals and mail. */
function oneLine(text: string | null | undefined, lengthMax: number = nameLengthMax): string {
  return (text ?? '').slice(0, lengthMax).replaceAll(/[\p{Cc}\p{Cs}\p{Zl}\p{Zp}]+/gu, ' ')
}

function bounded(task: Sent): ListedTask {
  const count = (value: number | null | undefined): number => Math.min(value ?? 0, 2 ** 50)
  return {
    name: oneLine(task.name),
    instance: oneLine(task.instance, taskLimits.textLengthMax),
    state: oneLine(task.state),
    stateMs: count(task.stateMs),
    successes: count(task.successes),
    failures: count(task.failures),
    successAgeMs: count(task.successAgeMs),
    errorAgeMs: count(task.errorAgeMs),
    error: oneLine(task.error, taskLimits.textLengthMax),
    coveredBy: (task.coveredBy ?? []).slice(0, codesMax).map((code) => oneLine(code)),
  }
}

export class TaskTable {
  readonly #env: Pick<Env, 'clock' | 'tasks'>
  readonly #ownId: string
  readonly #machineOf: (owner: ProcessName) => string | undefined
  readonly #machines: () => readonly RunningMachine[]
  readonly #serverHeardMs = new Map<string, number>()
  readonly #entries = new Map<string, Entry>()

  constructor(
    env: Pick<Env, 'clock' | 'tasks'>,
    ownId: string,
    machineOf: (owner: ProcessName) => string | undefined,
    machines: () => readonly RunningMachine[] = () => [],
  ) {
    this.#machines = machines
    this.#env = env
    this.#ownId = ownId
    this.#machineOf = machineOf
  }

  /** Replaces the report of a process. A client gives its `account`, and can replace only reports of that account. */
  reported({ kind, id, machine }: ProcessName, sent: readonly Sent[], account: string = ''): void {
    if (sent.length === 0) return
    if (kind === 'server') this.#serverHeardMs.set(id, this.#env.clock.monotonicMs())
    const owner = { kind, id: oneLine(id), machine: oneLine(machine) }
    const key = `${kind} ${owner.id} ${account}`
    const tasks = sent.slice(0, taskLimits.tasksMax).map(bounded)
    if (tasks.length > (this.#entries.get(key)?.tasks.length ?? 0) && !this.#hasRoom(account)) return
    this.#entries.set(key, { owner, account, atMs: this.#env.clock.monotonicMs(), tasks })
  }

  #hasRoom(account: string): boolean {
    this.#expire()
    const count = (counts: (other: string) => boolean): number =>
      [...this.#entries.values()].reduce((sum, one) => sum + (counts(one.account) ? one.tasks.length : 0), 0)
    const own = count((other) => other === account)
    if (account === '') return own < tasksMax.ofMembers
    return own < tasksMax.ofAccount && count((other) => other !== '') < tasksMax.ofClients
  }

  #expire(): void {
    const nowMs = this.#env.clock.monotonicMs()
    for (const [key, { atMs, tasks }] of this.#entries) {
      if (nowMs - atMs <= keptTroubledMs) continue
      if (nowMs - atMs > keptMs || tasks.some(({ state }) => needsAttention(state))) this.#entries.delete(key)
    }
  }

  /** The nodes of a hung server keep running, so nothing else shows that its backups and renewals have stopped. */
  #silentServers(nowMs: number): [string, Entry][] {
    return this.#machines().flatMap(({ name, upSinceMs, mustReport }): [string, Entry][] => {
      const heardMs = this.#serverHeardMs.get(name) ?? (mustReport ? upSinceMs : nowMs)
      const atMs = Math.max(heardMs, upSinceMs)
      if (nowMs - atMs <= taskLimits.stallMs) return []
      const tasks = [bounded({ name: 'report the tasks', state: 'stalled' })]
      return [[`server ${name} `, { owner: { kind: 'server', id: name, machine: name }, account: '', atMs, tasks }]]
    })
  }

  /** The processes with a task in a wanted state, and only those tasks. The leader's own are current. */
  list(isWanted: (state: string) => boolean = () => true): ListedProcess[] {
    this.#expire()
    this.reported({ kind: 'meta', id: this.#ownId }, this.#env.tasks?.list() ?? [])
    const nowMs = this.#env.clock.monotonicMs()
    const listed = [...this.#entries, ...this.#silentServers(nowMs)].flatMap(
      ([key, { owner, account, atMs, tasks: all }]) => {
        const reportAgeMs = Math.round(nowMs - atMs)
        const tasks = all
          .filter(({ state }) => isWanted(state))
          .map((task) => ({
            ...task,
            stateMs: task.stateMs + reportAgeMs,
            successAgeMs: task.successAgeMs + reportAgeMs,
            errorAgeMs: task.errorAgeMs + reportAgeMs,
          }))
        if (tasks.length === 0) return []
        return {
          ...owner,
          machine: this.#machineOf(owner) ?? owner.machine ?? '',
          key,
          user: /^user:(.*)/.exec(account)?.[1],
          reportAgeMs,
          tasks,
        }
      },
    )
    return listed.sort((a, b) => (a.key < b.key ? -1 : 1))
  }
}

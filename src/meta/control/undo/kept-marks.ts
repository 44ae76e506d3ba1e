/**
 * Has the chunks of kept versions marked, and the marks of restored ones removed (docs/RULES.md, undo rule 9).
 *
 * A mark rewrites the chunk's records, and matters only to repair and to a disk that lacks room. Otherwise it waits as long
 * as the trash would have, so that a burst of deletes does not pay for it.
 */

import { keptBatchMax, keptChunksVersion, keptKeyParts, keptKeys } from '../../../core/meta/kept/schema.ts'
import { entryAt, unmarkedFrom } from '../../../core/meta/undo/read.ts'
import { StoreError } from '../../../model/errors.ts'
import { Alarm, type LeaderContext, type Proposal, Worker } from '../runtime/leader-context.ts'
import type { UndoQueues } from './queues.ts'

const routineMs = 15 * 60_000
/** Routine marks of this time share their entries of the log. */
const passMs = 60_000
/** Likewise for marks that are needed. */
const gatherMs = 50
const bucketsAtOnce = 16

export class KeptMarks {
  readonly #context: LeaderContext
  readonly #queues: UndoQueues
  readonly #isNeeded: () => boolean
  readonly #marker: Worker
  readonly #unmarker: Worker
  readonly #alarm: Alarm
  #isHurried = false
  /** A new leader does not know yet. */
  #mayBeBehind = true
  #restores = { seen: 1, done: 0 }

  constructor(context: LeaderContext, queues: UndoQueues, isNeeded: () => boolean) {
    this.#context = context
    this.#queues = queues
    this.#isNeeded = isNeeded
    this.#marker = new Worker(context, 'mark kept chunks', () => this.#markAll())
    this.#unmarker = new Worker(context, 'unmark restored chunks', () => this.#unmarkAll())
    this.#alarm = new Alarm(context, () => this.#marker.kick())
  }

  /** While this is true, live chunks may have fewer replicas than repair knows. */
  get hasRestored(): boolean {
    return this.#restores.done < this.#restores.seen
  }

  start(): void {
    this.#marker.kick()
    this.#unmarker.kick()
  }

  restored(): void {
    this.#restores.seen++
    this.#unmarker.kick()
  }

  queueChanged(): void {
    this.#mayBeBehind = true
    this.#alarm.setEarlier(this.#context.nowMs() + (this.#isNeeded() ? gatherMs : routineMs + passMs))
  }

  /** Call it when repair or the space may have changed. */
  check(): void {
    if (this.#mayBeBehind && this.#isNeeded()) this.hurry()
  }

  /** Repair is about to get work. */
  hurry(): void {
    if (!this.#mayBeBehind || this.#context.version < keptChunksVersion) return
    this.#isHurried = true
    this.#marker.kick()
  }

  /** Marks some versions that were removed before this wall time. False if none was left. */
  async step(beforeMs: number = Number.POSITIVE_INFINITY): Promise<boolean> {
    const context = this.#context
    if (context.version < keptChunksVersion) return false
    const queues = await this.#queues.read()
    const behind = [...queues].filter(([, queue]) => unmarkedFrom(queue) < queue.end)
    this.#mayBeBehind = behind.length > 0
    const due: number[] = []
    for (const [bucket, queue] of behind) {
      const removedMs = entryAt(context.points.records, bucket, unmarkedFrom(queue))?.removedMs ?? 0
      if (context.startOf(removedMs) < beforeMs && due.push(bucket) === bucketsAtOnce) break
    }
    await Promise.all(due.map((bucket) => this.#propose({ kind: 'markKept', bucket })))
    for (const bucket of due) this.#queues.changed(bucket)
    return due.length > 0
  }

  async #markAll(): Promise<void> {
    const context = this.#context
    if (context.version < keptChunksVersion) return
    for (;;) {
      this.#marker.progressed()
      const isUrgent = this.#isHurried || this.#isNeeded()
      if (!(await this.step(isUrgent ? undefined : context.env.clock.wallMs() - routineMs))) break
    }
    this.#isHurried = false
    if (this.#mayBeBehind) this.#alarm.setEarlier(context.nowMs() + passMs)
  }

  async #unmarkAll(): Promise<void> {
    const context = this.#context
    for (;;) {
      this.#unmarker.progressed()
      const { seen } = this.#restores
      const range = { ...keptKeys.allRestored(), limit: keptBatchMax }
      const due = context.version < keptChunksVersion ? [] : await context.queries.entries(range)
      if (due.length === 0) {
        this.#restores.done = seen
        return
      }
      await this.#propose({ kind: 'unmarkRestored', manifests: due.map(({ key }) => keptKeyParts.manifest(key)) })
    }
  }

  async #propose(command: Proposal): Promise<void> {
    const reply = await this.#context.propose(command)
    if (!reply.ok) throw new StoreError(reply.code, `change the marks of kept chunks: ${reply.message}`)
  }
}

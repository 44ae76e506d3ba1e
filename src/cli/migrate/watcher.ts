/** Shows the progress of the migration that a command waits for. */

import type { MigrationStatus } from '../../replication/migration/admin/status.ts'
import { type Surroundings, warn } from '../context.ts'
import { showName } from '../format.ts'
import { WorkReporter } from '../tasks/work.ts'
import { showProgress } from './text.ts'

/** Between two warnings. */
const logMs = 10_000
/** A replicator starts sooner, and so does the one that takes over from it. */
const waitingMs = 30_000

export class Watcher {
  readonly #surroundings: Pick<Surroundings, 'stderr'>
  #warned = { text: '', atMs: 0 }
  #heldMs = Date.now()
  readonly #reporter: WorkReporter

  constructor(surroundings: Pick<Surroundings, 'stderr'>, isJson = false) {
    this.#reporter = new WorkReporter(surroundings.stderr, isJson)
    this.#surroundings = surroundings
  }

  readonly show = (status: MigrationStatus): void => {
    const nowMs = Date.now()
    if (status.state !== 'waiting') this.#heldMs = nowMs
    if (status.state === 'broken') this.#warn(`${status.bucket}: ${status.error}; trying again`)
    if (nowMs - this.#heldMs > waitingMs) this.#warn('nothing runs the migration: start "holdfast replicator"')
    const { bucket: subject, done, total, secondsLeft } = status
    const amounts = { unit: 'bytes', done: done?.bytes ?? 0, total: total?.bytes ?? null, secondsLeft }
    this.#reporter.show({ work: 'migration', subject, ...amounts }, `${subject}  ${showProgress(status)}`)
  }

  /** Removes the line, so that the bucket's result can be printed. */
  end(): void {
    this.#reporter.end()
  }

  #warn(text: string): void {
    if (text === this.#warned.text || Date.now() - this.#warned.atMs < logMs) return
    this.#warned = { text, atMs: Date.now() }
    this.end()
    warn(this.#surroundings, showName(text))
  }
}

/** Shows the progress of the migration that a command waits for. */

import type { MigrationStatus } from '../../replication/migration/admin/status.ts'
import { type Surroundings, warn } from '../context.ts'
import { showName } from '../format.ts'
import { columnsDefault } from '../progress.ts'
import { showProgress } from './text.ts'

/** Between two lines in a log. A terminal gets one line that is redrawn. */
const logMs = 10_000
/** A replicator starts sooner, and so does the one that takes over from it. */
const waitingMs = 30_000

export class Watcher {
  readonly #surroundings: Pick<Surroundings, 'stderr'>
  #warned = { text: '', atMs: 0 }
  #loggedMs = Date.now()
  #heldMs = Date.now()
  #isDrawn = false

  constructor(surroundings: Pick<Surroundings, 'stderr'>) {
    this.#surroundings = surroundings
  }

  readonly show = (status: MigrationStatus): void => {
    const { stderr } = this.#surroundings
    const nowMs = Date.now()
    if (status.state !== 'waiting') this.#heldMs = nowMs
    if (status.state === 'broken') this.#warn(`${status.bucket}: ${status.error}; trying again`)
    if (nowMs - this.#heldMs > waitingMs) this.#warn('nothing runs the migration: start "holdfast replicator"')
    const line = `${status.bucket}  ${showProgress(status)}`
    if (stderr.isTTY === true) {
      stderr.write(`\r\x1b[2K${line.slice(0, (stderr.columns || columnsDefault) - 1)}`)
      this.#isDrawn = true
    } else if (nowMs - this.#loggedMs >= logMs) {
      stderr.write(`${line}\n`)
      this.#loggedMs = nowMs
    }
  }

  /** Removes the line, so that the bucket's result can be printed. */
  end(): void {
    if (this.#isDrawn) this.#surroundings.stderr.write('\r\x1b[2K')
    this.#isDrawn = false
  }

  #warn(text: string): void {
    if (text === this.#warned.text || Date.now() - this.#warned.atMs < logMs) return
    this.#warned = { text, atMs: Date.now() }
    this.end()
    warn(this.#surroundings, showName(text))
  }
}

/**
 * Appends audit lines to a file with mode 0600, as JSON with a time, and rotates it by size.
 *
 * Each batch opens the file by name, so another tool may move it away. Invariant: a slow or full disk never delays a
 * call. Lines beyond a bounded queue are dropped, and the next batch says how many.
 */

import { type FileHandle, open, rename } from 'node:fs/promises'
import { StoreError } from '../../model/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Log, LogFields } from '../../ports/log.ts'
import { systemCode } from '../../model/disks/file-errors.ts'
import { type Task, taskOf, type WithTasks } from '../../ports/tasks.ts'
import type { AuditSink } from './audit-log.ts'

export interface AuditFileLimits {
  readonly fileBytesMax: number
  /** Rotated files to keep: `PATH.1` is the newest. */
  readonly filesKept: number
  readonly queueLengthMax: number
}

const limitsDefault: AuditFileLimits = { fileBytesMax: 32 * 2 ** 20, filesKept: 4, queueLengthMax: 4 * 2 ** 20 }
const batchMs = 50
const warnEveryMs = 60_000

function openForAppend(path: string): Promise<FileHandle> {
  return open(path, 'a', 0o600)
}

/** Creates the file if it is missing. Throws USAGE if it cannot be written. */
export async function checkAuditFile(path: string): Promise<void> {
  try {
    await (await openForAppend(path)).close()
  } catch (error) {
    const reason = `cannot be written (${systemCode(error)}): give a file in an existing directory, or "-"`
    throw new StoreError('USAGE', `the audit log ${JSON.stringify(path)} ${reason}`, { cause: error })
  }
}

export class AuditFile implements AuditSink {
  readonly #clock: Clock
  readonly #task: Task
  readonly #log: Log
  readonly #path: string
  readonly #limits: AuditFileLimits
  #queue: string[] = []
  #queueLength = 0
  #dropped = 0
  #warnedMs = Number.NEGATIVE_INFINITY
  /** A failed write may have left half a line. */
  #hasFailed = false
  /** Set from the first queued line until its batch starts. */
  #timer: Timer | undefined
  #writing: Promise<void> = Promise.resolve()

  constructor(env: WithTasks & { readonly clock: Clock; readonly log: Log }, path: string, limits = limitsDefault) {
    this.#clock = env.clock
    this.#log = env.log
    this.#task = taskOf(env, 'write the audit log', { coveredBy: ['META_LOW_SPACE', 'META_CANNOT_WRITE'] })
    this.#path = path
    this.#limits = limits
  }

  write(fields: LogFields): void {
    if (this.#queueLength >= this.#limits.queueLengthMax) {
      this.#drop(1, 'the disk is too slow')
      return
    }
    const line = this.#line(fields)
    this.#queue.push(line)
    this.#queueLength += line.length
    // oxlint-disable-next-line typescript/no-floating-promises -- nothing awaits this callback
    this.#timer ??= this.#clock.after(batchMs, () => void this.flush())
  }

  flush(): Promise<void> {
    this.#writing = this.#writing.then(() => this.#writeBatch())
    return this.#writing
  }

  #line(fields: LogFields): string {
    return `${JSON.stringify({ time: new Date(this.#clock.wallMs()).toISOString(), ...fields })}\n`
  }

  #drop(lines: number, reason: string): void {
    this.#dropped += lines
    if (this.#clock.monotonicMs() - this.#warnedMs < warnEveryMs) return
    this.#warnedMs = this.#clock.monotonicMs()
    this.#log.warn('audit lines were dropped', { path: this.#path, lines: this.#dropped, reason })
  }

  async #writeBatch(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = undefined
    const lines = this.#queue
    const dropped = this.#dropped
    if (lines.length + dropped === 0) return
    this.#queue = []
    this.#queueLength = 0
    const notice = dropped === 0 ? '' : this.#line({ dropped })
    try {
      await this.#task.run(() => this.#append(lines.join('') + notice))
      this.#dropped -= dropped
      this.#hasFailed = false
    } catch (error) {
      this.#hasFailed = true
      this.#drop(lines.length, (error as Error).message)
    }
  }

  async #append(text: string): Promise<void> {
    const file = await openForAppend(this.#path)
    try {
      const stats = await file.stat()
      await file.appendFile(this.#hasFailed && stats.size > 0 ? `\n${text}` : text)
      if (!stats.isFile()) return
      await file.datasync()
      if (stats.size + Buffer.byteLength(text) >= this.#limits.fileBytesMax) await this.#rotate()
    } finally {
      await file.close()
    }
  }

  async #rotate(): Promise<void> {
    for (let number = this.#limits.filesKept; number >= 1; number--) {
      const from = number === 1 ? this.#path : `${this.#path}.${number - 1}`
      await rename(from, `${this.#path}.${number}`).catch((error: unknown) => {
        if (systemCode(error) !== 'ENOENT') throw error
      })
    }
  }
}

/**
 * The last-alive marker: a small file with the time at which this meta node last ran. After a power cut of the whole
 * cluster, it is the only record of when the outage began. A clean shutdown removes it.
 */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Files } from '../../ports/files.ts'
import { type Task, taskOf, type Tasks } from '../../ports/tasks.ts'

const name = 'last-sign'
/** Sets the precision of an outage's start time when no client was writing. */
const everyMs = 5000

type MarkerFiles = Pick<Files, 'read' | 'overwrite' | 'remove'>

/** Wall time at which the previous process last ran; 0 if there was none or it shut down cleanly. */
export async function readLastAlive(files: MarkerFiles): Promise<number> {
  const bytes = await files.read(name).catch(() => undefined)
  const atMs = bytes === undefined ? 0 : Number(fromUtf8(bytes))
  return Number.isSafeInteger(atMs) && atMs > 0 ? atMs : 0
}

/** Writes the marker periodically. Only a report depends on it, so the node survives a failure. */
export class LastAliveMarker {
  readonly #files: MarkerFiles
  readonly #clock: Clock
  readonly #task: Task
  #timer: Timer | undefined
  #writing: Promise<void> = Promise.resolve()
  #stopped = false

  constructor(files: MarkerFiles, clock: Clock, tasks?: Tasks) {
    this.#task = taskOf({ tasks }, 'record that the node runs', { coveredBy: ['META_LOW_SPACE'] })
    this.#files = files
    this.#clock = clock
  }

  start(): void {
    if (this.#stopped) return
    const bytes = utf8(String(Math.floor(this.#clock.wallMs())))
    this.#writing = this.#task.run(() => this.#files.overwrite(name, bytes)).catch(() => undefined)
    this.#timer = this.#clock.after(everyMs, () => this.start())
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.#timer?.cancel()
    await this.#writing
    await this.#files.remove(name).catch(() => undefined)
  }
}

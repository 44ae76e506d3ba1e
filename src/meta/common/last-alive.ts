/**
 * When this meta node last ran, kept in a small file while it runs.
 *
 * After a power cut of the whole cluster nobody is left who saw it happen: the nodes that come back find out from this file
 * since when they were gone. A node that is stopped in order removes it.
 */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Files } from '../../ports/files.ts'

const name = 'last-sign'
/** As exact as the beginning of an outage is known when nobody was writing. */
const everyMs = 5000

type SignFiles = Pick<Files, 'read' | 'overwrite' | 'remove'>

/** Wall time at which the process before this one last ran; 0 when there was none, or it was stopped in order. */
export async function readLastSign(files: SignFiles): Promise<number> {
  const bytes = await files.read(name).catch(() => undefined)
  const atMs = bytes === undefined ? 0 : Number(fromUtf8(bytes))
  return Number.isSafeInteger(atMs) && atMs > 0 ? atMs : 0
}

/** Writes the time now and then, from `start` to `stop`. Nothing depends on it but a report, so failures are left alone. */
export class LastSign {
  readonly #files: SignFiles
  readonly #clock: Clock
  #timer: Timer | undefined
  #writing: Promise<void> = Promise.resolve()
  #stopped = false

  constructor(files: SignFiles, clock: Clock) {
    this.#files = files
    this.#clock = clock
  }

  start(): void {
    if (this.#stopped) return
    const bytes = utf8(String(Math.floor(this.#clock.wallMs())))
    this.#writing = this.#files.overwrite(name, bytes).catch(() => undefined)
    this.#timer = this.#clock.after(everyMs, () => this.start())
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.#timer?.cancel()
    await this.#writing
    await this.#files.remove(name).catch(() => undefined)
  }
}

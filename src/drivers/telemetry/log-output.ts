/**
 * Writes log lines to a stream that may fail or stall: a full disk, a closed pipe, a reader that stops reading.
 *
 * Invariants: a write never throws, and its failure never ends the process. At most `backlogMax` characters and one line wait
 * in memory. Every line is either handed to the system or counted as dropped.
 */

import type { Writable } from 'node:stream'

export const backlogMax: number = 1024 * 1024

export interface LogStream extends Partial<Pick<Writable, 'listenerCount' | 'once'>> {
  readonly writableLength: number
  write(text: string, done: (error?: Error | null) => void): unknown
}

export class LogOutput {
  readonly #stream: LogStream
  readonly #notice: (lines: number) => string
  #dropped = 0
  /** Dropped lines that a notice has mentioned. */
  #reported = 0
  /** A full disk may have taken only the start of a line. */
  #mayBeMidLine = false

  /** `notice` makes the line that reports dropped lines when the stream works again. */
  constructor(stream: LogStream, notice: (lines: number) => string) {
    this.#stream = stream
    this.#notice = notice
  }

  /** Lines dropped so far. */
  get dropped(): number {
    return this.#dropped
  }

  write(text: string, lines = 1): void {
    if (this.#stream.writableLength >= backlogMax) this.#dropped += lines
    else this.#send(text, () => (this.#dropped += lines))
  }

  #send(line: string, onFailure: () => void): void {
    const text = this.#mayBeMidLine ? `\n${line}` : line
    this.#mayBeMidLine = false
    this.#stream.write(text, (error) => {
      if (error === null || error === undefined) {
        this.#report()
        return
      }
      // The 'error' event follows this callback, and would end a process that does not listen for it.
      if (this.#stream.listenerCount?.('error') === 0) this.#stream.once?.('error', () => undefined)
      this.#mayBeMidLine = true
      onFailure()
    })
  }

  #report(): void {
    const lines = this.#dropped - this.#reported
    if (lines === 0 || this.#stream.writableLength >= backlogMax / 2) return
    this.#reported += lines
    this.#send(this.#notice(lines), () => {
      this.#reported -= lines
    })
  }
}

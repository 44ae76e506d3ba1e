/** Appends log lines to a file from the thread pool, one write at a time. Node.js writes stderr to a file on the main thread. */

import { writeFile, writeFileSync } from 'node:fs'
import type { LogStream } from './log-output.ts'

type Done = (error?: Error | null) => void

const busy = new Set<BackgroundFile>()

function flushAtExit(): void {
  for (const file of busy) file.flushNow()
}

export class BackgroundFile implements LogStream {
  writableLength = 0
  readonly #fd: number
  #waiting: { readonly text: string; readonly done: Done }[] = []
  #writing: Promise<void> | undefined

  constructor(fd: number) {
    this.#fd = fd
  }

  write(text: string, done: Done): void {
    this.writableLength += text.length
    this.#waiting.push({ text, done })
    this.#writing ??= this.#drain()
  }

  async #drain(): Promise<void> {
    if (busy.size === 0) process.on('exit', flushAtExit)
    busy.add(this)
    while (this.#waiting.length > 0) {
      const lines = this.#waiting.splice(0)
      const text = lines.map((line) => line.text).join('')
      const error = await new Promise<Error | null>((resolve) => writeFile(this.#fd, text, resolve))
      this.writableLength -= text.length
      for (const { done } of lines) done(error)
    }
    this.#writing = undefined
    busy.delete(this)
    if (busy.size === 0) process.off('exit', flushAtExit)
  }

  async flush(): Promise<void> {
    await this.#writing
  }

  flushNow(): void {
    try {
      for (const { text } of this.#waiting.splice(0)) writeFileSync(this.#fd, text)
    } catch {
      // There is nowhere left to report it.
    }
  }
}

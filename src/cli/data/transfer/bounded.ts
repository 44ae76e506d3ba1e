/**
 * Helpers for processing any number of names in bounded memory: limited concurrency, and a list that spills to disk.
 */

import { randomUUID } from 'node:crypto'
import { closeSync, createReadStream, openSync, unlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { asStoreError, type StoreError } from '../../../model/errors.ts'

/** A signal for work that must finish even after Ctrl-C. */
export const uninterrupted: AbortSignal = new AbortController().signal

/** Runs `work` on every item, `atOnce` at a time; the first failure aborts the others and is thrown. */
export async function forEachBounded<T>(
  items: AsyncIterable<T> | Iterable<T>,
  atOnce: number,
  outer: AbortSignal,
  work: (item: T, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const controller = new AbortController()
  const onOuter = (): void => controller.abort(outer.reason)
  if (outer.aborted) onOuter()
  else outer.addEventListener('abort', onOuter, { once: true })
  let running = 0
  let onEnd = (): void => undefined
  const oneEnded = (): Promise<void> => new Promise((resolve) => (onEnd = resolve))
  const ended = (): void => {
    running--
    onEnd()
  }
  let failure: StoreError | undefined
  const fail = (error: unknown): void => {
    failure ??= asStoreError(error, 'transfer')
    controller.abort(failure)
  }
  try {
    for await (const item of items) {
      if (controller.signal.aborted) break
      work(item, controller.signal).then(ended, (error: unknown) => {
        fail(error)
        ended()
      })
      if (++running >= atOnce) await oneEnded()
    }
  } catch (error) {
    fail(error)
  }
  while (running > 0) await oneEnded()
  outer.removeEventListener('abort', onOuter)
  if (failure !== undefined) throw failure
  if (outer.aborted) throw asStoreError(outer.reason, 'transfer')
}

/** A list of JSON values that is filled first and read afterwards. Beyond `memoryMax` values it uses an unlinked file. */
export class Spool<T> {
  readonly #memoryMax: number
  #recent: T[] = []
  #fd: number | undefined
  length = 0

  constructor(memoryMax = 20_000) {
    this.#memoryMax = memoryMax
  }

  push(value: T): void {
    this.#recent.push(value)
    this.length++
    if (this.#recent.length < this.#memoryMax) return
    if (this.#fd === undefined) {
      const path = join(tmpdir(), `holdfast-${randomUUID()}`)
      this.#fd = openSync(path, 'wx+', 0o600)
      unlinkSync(path)
    }
    writeFileSync(this.#fd, this.#recent.map((one) => `${JSON.stringify(one)}\n`).join(''))
    this.#recent = []
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, void> {
    if (this.#fd !== undefined) {
      const stream = createReadStream('', { fd: this.#fd, start: 0, autoClose: false, encoding: 'utf8' })
      let rest = ''
      for await (const text of stream.iterator({ destroyOnReturn: false })) {
        const lines = (rest + String(text)).split('\n')
        rest = lines.pop() ?? ''
        for (const line of lines) yield JSON.parse(line) as T
      }
    }
    yield* this.#recent
  }

  close(): void {
    if (this.#fd !== undefined) closeSync(this.#fd)
    this.#fd = undefined
  }
}

/**
 * Merges repair reads that wait for one disk and lie close together. Repair follows the order in which chunks were
 * written, and a spinning disk needs longer to seek to a short chunk than to read it.
 *
 * No read is delayed in order to merge it, and the oldest one goes first. The caller verifies the bytes.
 */

import type { Semaphore } from '../../base/async/semaphore.ts'
import type { ExtentFile } from '../../ports/extents.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'

/** Reading across a gap of this size is faster than a seek. */
const gapBytesMax = 1024 * 1024

export interface Span {
  readonly file: ExtentFile
  readonly from: number
  readonly to: number
}

interface Waiting extends Span {
  readonly resolve: (bytes: Uint8Array | undefined) => void
}

interface MergeParts {
  /** A merged read takes two permits, like a whole chunk. */
  readonly bulk: Semaphore
  bytesMax(): number
  /** Resolves to fewer bytes if the file ends early. */
  read(span: Span): Promise<Uint8Array>
}

export class MergedReads {
  readonly #parts: MergeParts
  /** At most one for each open reader. */
  readonly #waiting = new Set<Waiting>()

  constructor(parts: MergeParts) {
    this.#parts = parts
  }

  /** Undefined after any failure. The cause may lie in another chunk, so the caller must then read by itself. */
  read(span: Span): Promise<Uint8Array | undefined> {
    return new Promise((resolve, reject) => {
      this.#serve({ resolve, ...span }).catch(reject)
    })
  }

  async #serve(first: Waiting): Promise<void> {
    this.#waiting.add(first)
    const release = await this.#parts.bulk.acquire(2)
    if (!this.#waiting.delete(first)) return release()
    const { span, reads } = this.#takeAround(first)
    const bytes = await this.#parts.read(span).catch(() => undefined)
    release()
    const whole = bytes?.length === span.to - span.from ? bytes : undefined
    if (whole === undefined || reads.length === 1) {
      for (const { resolve } of reads) resolve(whole)
      return
    }
    for (const { from, to, resolve } of reads) {
      // A copy, because each reader returns its buffer to the pool.
      const own = pieceMemory.take(to - from)
      own.set(whole.subarray(from - span.from, to - span.from))
      resolve(own)
    }
    pieceMemory.giveBack(whole)
  }

  #takeAround(first: Waiting): { span: Span; reads: Waiting[] } {
    const distance = ({ from }: Span): number => Math.abs(from - first.from)
    const others = [...this.#waiting].filter(({ file }) => file === first.file)
    const reads = [first]
    let span: Span = first
    for (const other of others.sort((a, b) => distance(a) - distance(b))) {
      const [from, to] = [Math.min(span.from, other.from), Math.max(span.to, other.to)]
      const gap = Math.max(other.from - span.to, span.from - other.to)
      if (gap > gapBytesMax || to - from > this.#parts.bytesMax()) continue
      span = { file: first.file, from, to }
      reads.push(other)
      this.#waiting.delete(other)
    }
    return { span, reads }
  }
}

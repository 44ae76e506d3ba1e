/**
 * Keeps LevelDB's snapshots away from its compactions.
 *
 * A compaction keeps an older version of a key only if an open snapshot predates the newer one. LevelDB 1.20 can then lose the
 * order of the two (docs/design/leveldb.md). The newer version reaches a compaction only when the write buffer is flushed.
 *
 * Invariant: every snapshot is released before a flush begins, and before a write that a flush may overtake or follow.
 */

import type { KvOperation } from '../../../ports/kv.ts'

/** The lengths, the tag and the skip list node of an entry. */
const entryOverheadBytes = 48
/** The buffer's allocator wastes up to a quarter of each block. */
const allocationFactor = 1.5
const emptyBufferBytes = 16 * 1024

/** An upper bound of the space that these writes take in LevelDB's write buffer. */
export function bufferBytesOf(operations: readonly KvOperation[]): number {
  let bytes = 0
  for (const one of operations)
    bytes += entryOverheadBytes + one.key.length + (one.type === 'put' ? one.value.length : 0)
  return Math.ceil(allocationFactor * bytes)
}

/** Releases a snapshot, at once or by the time its promise resolves. It never fails. */
type Release = () => Promise<unknown> | undefined

export class SnapshotGuard {
  /** The `bufferBytesOf` all writes that have returned. */
  writtenBytes = 0
  readonly #bufferBytes: number
  readonly #holders = new Set<Release>()
  #flushedBytes = 0
  #writingBytes = 0
  #writes = 0
  #flushes = 0

  constructor(bufferBytes: number) {
    this.#bufferBytes = bufferBytes
  }

  /** False while a write is in flight that may reach a table. */
  get allowsSnapshot(): boolean {
    return this.#writes === 0 || !this.#mayFlush
  }

  get #mayFlush(): boolean {
    const buffered = emptyBufferBytes + this.writtenBytes + this.#writingBytes - this.#flushedBytes
    return this.#flushes > 0 || buffered > this.#bufferBytes
  }

  /** Registers a snapshot that was allowed. Call the returned function when it is released. */
  hold(release: Release): () => void {
    this.#holders.add(release)
    return () => void this.#holders.delete(release)
  }

  async write(bytes: number, work: () => Promise<void>): Promise<void> {
    this.#writes++
    this.#writingBytes += bytes
    try {
      if (this.#mayFlush && this.#holders.size > 0) await this.#releaseAll()
      await work()
    } finally {
      this.#writes--
      this.#writingBytes -= bytes
      this.writtenBytes += bytes
    }
  }

  /** `isProven`: the buffer is certain to be flushed if `work` succeeds. */
  async flush(isProven: boolean, work: () => Promise<void>): Promise<void> {
    const { writtenBytes } = this
    this.#flushes++
    try {
      if (this.#holders.size > 0) await this.#releaseAll()
      await work()
      if (isProven) this.#flushedBytes = Math.max(this.#flushedBytes, writtenBytes)
    } finally {
      this.#flushes--
    }
  }

  #releaseAll(): Promise<unknown> {
    return Promise.all([...this.#holders].flatMap((release) => release() ?? []))
  }
}

/**
 * Reads applied entries from the Raft log. A machine's two journals ask for the same ones, so the last read is kept.
 * So are the newest entries: the log bypasses the page cache, and each put of a light load would cost a read from the drive.
 */

import { type Entry, entryBytes } from '../../core/raft/types.ts'
import type { RaftReplicator } from '../common/raft-replicator.ts'

const readBytes = 1024 * 1024
const newestBytesMax = 16 * 1024

export class RecentEntries {
  readonly #replicator: Pick<RaftReplicator, 'log'>
  #kept: Promise<readonly Entry[]> = Promise.resolve([])
  /** Without a gap. */
  readonly #newest: Entry[] = []
  #newestBytes = 0

  constructor(replicator: Pick<RaftReplicator, 'log'>) {
    this.#replicator = replicator
  }

  applied(entries: readonly Entry[]): void {
    const newest = this.#newest
    for (const entry of entries) {
      // The gap is that of a snapshot.
      if (newest.at(-1)?.index !== entry.index - 1) newest.length = this.#newestBytes = 0
      newest.push(entry)
      this.#newestBytes += entryBytes(entry)
      while (this.#newestBytes > newestBytesMax) this.#newestBytes -= entryBytes(newest.shift() as Entry)
    }
  }

  /** Entries from `first` up to at most `last`, as many as fit a message. Empty if the log no longer has `first`. */
  read(first: number, last: number): Promise<readonly Entry[]> {
    const start = this.#newest[0]?.index ?? Number.POSITIVE_INFINITY
    if (start <= first && first < start + this.#newest.length)
      return Promise.resolve(this.#newest.slice(first - start, last + 1 - start))
    const reading = this.#kept.then((kept) => this.#readAfter(kept, first, last))
    this.#kept = reading.catch(() => [])
    return reading
  }

  async #readAfter(kept: readonly Entry[], first: number, last: number): Promise<readonly Entry[]> {
    const start = kept[0]?.index ?? Number.POSITIVE_INFINITY
    const known = start <= first ? kept.slice(first - start, last + 1 - start) : []
    const bytesOf = (entries: readonly Entry[]): number => entries.reduce((sum, entry) => sum + entryBytes(entry), 0)
    const leftBytes = readBytes - bytesOf(known)
    const more = await this.#replicator.log().read(first + known.length, last, leftBytes)
    // A read gives at least one entry, which may fill a message by itself.
    return known.length > 0 && bytesOf(more) > leftBytes ? known : [...known, ...more]
  }
}

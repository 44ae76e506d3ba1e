/** Reads what is left of a damaged Raft log, and works out whether its end is known. Changes nothing. */

import { copyBytes } from '../../base/bytes.ts'
import { decodeConfig } from '../../core/raft/messages.ts'
import type { ConfigAt, Entry, HardState, SnapshotMark } from '../../core/raft/types.ts'
import { type NodeStores, readSegments } from '../../meta/wal/backend.ts'
import { markOf, type StoredEntry } from '../../meta/wal/format.ts'
import { decodeState, hasIntactBody, intactEntries, isNextLost } from '../../meta/wal/replay.ts'
import { type FoundFrame, framesOf } from '../../meta/wal/salvage.ts'
import type { FoundSegment } from '../../meta/wal/segments.ts'
import { endsAt, type FrameCopy } from '../../meta/wal/tail-copy.ts'

/** Beyond this, the oldest entries are dropped. Only a log that is kept for an absent member has more. */
const keptBytesMax = 128 * 1024 * 1024
/** What an entry takes in memory beside its payload. */
const overheadBytes = 300

export class LogRemains {
  /** By rising index, perhaps with gaps. */
  #entries: StoredEntry[] = []
  #bytes = 0
  #configs: ConfigAt[] = []
  #sequence = 0
  #segment = 0
  /** The newest base that was found. */
  base: SnapshotMark | undefined
  installing: SnapshotMark | undefined
  hardState: HardState = { term: 0, vote: '' }
  /** The last entry according to the newest frame. */
  lastIndex = 0
  /** The chain value of that entry. Undefined if a lost frame may have replaced it. */
  lastChain: number | undefined
  /** True if no frame can have followed the newest one. */
  isEndKnown = false

  /** The caller holds the lock of the log. */
  static read(stores: NodeStores): Promise<LogRemains> {
    return readSegments(stores, async (found, copies) => {
      const remains = new LogRemains()
      for await (const one of framesOf(found, copies)) if (hasIntactBody(one.frame, one.bytes)) remains.#take(one)
      remains.isEndKnown = remains.#provesEnd(found, copies.at(-1))
      return remains
    })
  }

  #take({ segment, frame, bytes }: FoundFrame): void {
    if (frame.sequence !== this.#sequence + 1) this.lastChain = undefined
    this.#sequence = frame.sequence
    this.#segment = segment
    this.hardState = frame.hard
    this.lastIndex = frame.last
    while ((this.#entries.at(-1)?.entry.index ?? -1) >= frame.first) this.#entries.pop()
    while ((this.#configs.at(-1)?.index ?? -1) >= frame.first) this.#configs.pop()
    if (frame.kind === 'entries') {
      for (const stored of intactEntries(frame, bytes)) this.#keep(stored)
      this.lastChain = frame.sum
    }
    const state = frame.kind === 'state' && decodeState(bytes.slice(frame.body, frame.body + frame.length), frame.sum)
    if (!state) return
    const base = markOf(state.base)
    this.base = base
    this.installing = state.installs ? markOf(state.install) : undefined
    this.lastChain = state.lastChain
    this.#configs = [base.config, ...this.#configs.filter(({ index }) => index > base.index)]
    this.#dropUpTo(base.index)
  }

  #keep(stored: StoredEntry): void {
    const entry = { ...stored.entry, payload: copyBytes(stored.entry.payload) }
    if (entry.type === 'config') this.#configs.push({ index: entry.index, config: decodeConfig(entry.payload) })
    this.#entries.push({ ...stored, entry })
    this.#bytes += entry.payload.length + overheadBytes
    if (this.#bytes > keptBytesMax) this.#dropUpTo(this.#entries[this.#entries.length >> 2]?.entry.index ?? 0)
  }

  #dropUpTo(index: number): void {
    this.#entries = this.#entries.filter(({ entry }) => entry.index > index)
    this.#bytes = this.#entries.reduce((sum, { entry }) => sum + entry.payload.length + overheadBytes, 0)
  }

  #provesEnd(found: readonly FoundSegment[], newest: FrameCopy | undefined): boolean {
    if (newest?.isOfThisBoot === true && endsAt(newest, this.#sequence)) return true
    const [own, next] = [0, 1].map((step) => found.find(({ number }) => number === this.#segment + step))
    return own?.seed !== undefined && own.missing + (next?.missing ?? 0) === 0 && !isNextLost(found, this.#segment)
  }

  /** The longest unbroken chain of entries that contains entry `index`, or else the one that begins right after it. */
  chainAround(index: number): StoredEntry[] {
    const entries = this.#entries
    const follows = (at: number): boolean => {
      const [before, stored] = [entries[at - 1], entries[at]]
      return (
        before !== undefined && stored?.previousChain === before.chain && stored.entry.index === before.entry.index + 1
      )
    }
    let first = entries.findIndex(({ entry }) => entry.index === index || entry.index === index + 1)
    if (first === -1) return []
    let end = first + 1
    while (follows(first)) first--
    while (follows(end)) end++
    return entries.slice(first, end)
  }

  entriesBetween(first: number, last: number): Entry[] {
    return this.#entries.flatMap(({ entry }) => (entry.index >= first && entry.index <= last ? [entry] : []))
  }

  /** The newest configuration up to `index` that was found. A lost entry may have changed it. */
  configAt(index: number): ConfigAt | undefined {
    return this.#configs.findLast((config) => config.index <= index)
  }
}

/**
 * Collects the intact entries of a damaged Raft log, for `meta recover` on the last copy of the metadata. Only entries
 * after the state's applied index are needed. They are kept up to the first gap or break in the hash chain.
 */

import type { ClusterConfig, ConfigAt, Entry } from '../../core/raft/types.ts'
import { decodeConfig } from '../../core/raft/messages.ts'
import { decodeEntry, recordLength, type StoredEntry } from './format.ts'
import { type Frame, segmentHeaderBytes } from './frames.ts'
import { contentOf, decodeState, framesFrom } from './replay.ts'
import type { FoundSegment } from './segments.ts'

export class Salvage {
  readonly #after: Pick<Entry, 'index' | 'term'>
  /** The entry that the state applied last, when the log still has it. */
  #before: StoredEntry | undefined
  #kept: StoredEntry[] = []
  #config: ConfigAt | undefined
  #term = 0
  #last = 0

  /** `after`: the entry that the state applied last. */
  constructor(after: Pick<Entry, 'index' | 'term'>) {
    this.#after = after
  }

  /** The salvaged entries after the applied index. */
  get entries(): readonly Entry[] {
    return this.#kept.map(({ entry }) => entry)
  }
  /** The newest configuration that was found. */
  get config(): ClusterConfig | undefined {
    return this.#config?.config
  }
  /** Highest term that was found. */
  get term(): number {
    return this.#term
  }
  /** Last entry that the log is known to have had. */
  get last(): number {
    return this.#last
  }

  /** Records that the log ended at `last`, in `term`, at this point of its history. */
  takeEnd(last: number, term: number): void {
    this.#last = last
    this.#term = Math.max(this.#term, term)
    this.#kept.length = Math.min(this.#kept.length, Math.max(0, last - this.#after.index))
  }

  takeConfig(found: ConfigAt): void {
    if (found.index >= (this.#config?.index ?? 0)) this.#config = found
  }

  takeEntry(stored: StoredEntry): void {
    const { entry, previousChain } = stored
    if (entry.type === 'config') this.takeConfig({ index: entry.index, config: decodeConfig(entry.payload) })
    const position = entry.index - this.#after.index - 1
    if (position === -1) this.#before = stored
    if (position < 0 || position > this.#kept.length) return
    this.#kept.length = position
    const before = position === 0 ? this.#before : this.#kept[position - 1]
    const term = before?.entry.term ?? this.#after.term
    // A deposed leader's entries may remain after the applied index.
    const follows = position > 0 || term === this.#after.term
    if (follows && entry.term >= term && (before?.chain ?? previousChain) === previousChain) this.#kept.push(stored)
  }
}

/** Reads every intact frame, skipping damage. */
export async function salvageSegments(found: readonly FoundSegment[], salvage: Salvage): Promise<void> {
  for (const segment of found) {
    if (segment.seed === undefined) continue
    const bytes = await contentOf(segment)
    for (const frame of framesFrom(bytes, segmentHeaderBytes, segment.seed)) {
      if (frame.kind === 'state') {
        const state = decodeState(bytes.slice(frame.body, frame.body + frame.length), frame.sum)
        if (state !== undefined) salvage.takeConfig({ index: state.base.configIndex, config: state.base.config })
      } else if (frame.kind === 'entries') {
        for (const stored of intactIn(frame, bytes)) salvage.takeEntry(stored)
      }
      salvage.takeEnd(frame.last, frame.hard.term)
    }
  }
}

/** The intact entries of a frame. A damaged entry is skipped by its length field. */
function* intactIn(frame: Frame, bytes: Uint8Array): Generator<StoredEntry> {
  const end = frame.body + frame.length
  for (let at = frame.body; at < end; ) {
    const length = recordLength(bytes, at, end)
    if (length === undefined) return
    const stored = decodeEntry(bytes.subarray(at, at + length))
    if (stored !== undefined) yield stored
    at += length
  }
}

/**
 * Collects the intact entries of a damaged Raft log, for `meta recover` on the last copy of the metadata. Only entries
 * after the state's applied index are needed. They are kept up to the first gap or break in the hash chain.
 */

import type { ClusterConfig, ConfigAt, Entry } from '../../core/raft/types.ts'
import { decodeConfig } from '../../core/raft/messages.ts'
import type { StoredEntry } from './format.ts'
import { type Frame, segmentHeaderBytes } from './frames.ts'
import { contentOf, decodeState, framesFrom, intactEntries } from './replay.ts'
import type { FoundSegment } from './segments.ts'
import type { FrameCopy } from './tail-copy.ts'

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

export interface FoundFrame {
  readonly segment: number
  readonly frame: Frame
  /** What the offsets of `frame` refer to. */
  readonly bytes: Uint8Array
}

/** Every frame with an intact header, in write order. A copy stands in for its original, which may be damaged. */
export async function* framesOf(
  found: readonly FoundSegment[],
  copies: readonly FrameCopy[],
): AsyncGenerator<FoundFrame> {
  const numbers = new Set([...found.map(({ number }) => number), ...copies.map(({ segment }) => segment)])
  let term = 0
  for (const segment of [...numbers].sort((a, b) => a - b)) {
    const frames = new Map<number, FoundFrame>()
    const stored = found.find(({ number }) => number === segment)
    if (stored?.seed !== undefined) {
      const bytes = await contentOf(stored)
      for (const frame of framesFrom(bytes, segmentHeaderBytes, stored.seed)) {
        frames.set(frame.sequence, { segment, frame, bytes })
      }
    }
    for (const copy of copies) {
      // A copy from an older term belongs to a log that a recovery has replaced.
      if (copy.segment === segment && copy.frame.hard.term >= term) frames.set(copy.frame.sequence, copy)
    }
    for (const one of [...frames.values()].sort((a, b) => a.frame.sequence - b.frame.sequence)) {
      term = one.frame.hard.term
      yield one
    }
  }
}

/** Reads every intact frame, skipping damage. */
export async function salvageSegments(
  found: readonly FoundSegment[],
  salvage: Salvage,
  copies: readonly FrameCopy[] = [],
): Promise<void> {
  for await (const { frame, bytes } of framesOf(found, copies)) {
    if (frame.kind === 'state') {
      const state = decodeState(bytes.slice(frame.body, frame.body + frame.length), frame.sum)
      if (state !== undefined) salvage.takeConfig({ index: state.base.configIndex, config: state.base.config })
    } else if (frame.kind === 'entries') {
      for (const stored of intactEntries(frame, bytes)) salvage.takeEntry(stored)
    }
    salvage.takeEnd(frame.last, frame.hard.term)
  }
}

/**
 * Reads the Raft log from its segments, verifying each frame against the previous one, until the chain breaks.
 *
 * If a frame after the break records that a missing frame was synced, data was lost and the node must not vote
 * (DATA_LOST). Otherwise the break is an unacknowledged torn write. Read-only: the result lists the sectors to erase.
 */

import { StoreError } from '../../model/errors.ts'
import { crc32c } from '../../base/crc32c.ts'
import { decode, SchemaError } from '../../base/schema.ts'
import { decodeConfig } from '../../core/raft/messages.ts'
import { type ConfigAt, entryBytes, type HardState } from '../../core/raft/types.ts'
import { decodeEntry, lostAdvice, recordLength, type StoredEntry } from './format.ts'
import { type Frame, type LogState, readFrameHeader, sectorBytes, segmentHeaderBytes, stateRecord } from './frames.ts'
import type { FoundSegment } from './segments.ts'
import { LogWindow } from './window.ts'

/** The log state rebuilt from the frames. */
export class Replay {
  window = new LogWindow(1)
  state: LogState | undefined
  hard: HardState = { term: 0, vote: '' }
  commit = 0
  watermark = 0
  /** Sequence and chain value of the last frame. */
  sequence = 0
  chain = 0
  termRuns: { first: number; term: number }[] = []
  configs: ConfigAt[] = []
  /** Chain value before the first entry of the window. */
  #startChain = 0

  /** Applies the next frame. If it is damaged or out of order, applies nothing and returns the reason. */
  take(frame: Frame, bytes: Uint8Array, segment: number): string | undefined {
    const begun = this.state !== undefined
    if (begun && (frame.sequence !== this.sequence + 1 || frame.previous !== this.chain)) {
      return 'it does not follow the one before'
    }
    if (frame.offset === segmentHeaderBytes && frame.kind !== 'state') return 'the segment does not begin with a state'
    const fault =
      frame.kind === 'state'
        ? this.#takeState(frame, bytes)
        : frame.kind === 'entries'
          ? this.#takeEntries(frame, bytes, segment)
          : undefined
    if (fault !== undefined) return fault
    this.hard = frame.hard
    this.commit = frame.commit
    this.watermark = frame.watermark
    this.sequence = frame.sequence
    this.chain = frame.chain
    return undefined
  }

  #takeState(frame: Frame, bytes: Uint8Array): string | undefined {
    const state = decodeState(bytes.slice(frame.body, frame.body + frame.length), frame.sum)
    if (state === undefined) return 'its state is damaged'
    const { base, lastChain } = state
    const continues = frame.last === this.window.last && lastChain === this.#chainAt(frame.last)
    if (this.state === undefined || !continues) {
      const replaced = base.index === frame.last && base.chain === lastChain
      if (this.state !== undefined && !replaced) return 'its state does not fit the log'
      this.window.reset(frame.last + 1)
      this.#startChain = lastChain
      this.termRuns = []
      this.configs = []
    }
    this.state = state
    return undefined
  }

  #chainAt(index: number): number | undefined {
    return index === this.window.first - 1 ? this.#startChain : this.window.chainAt(index)
  }

  #takeEntries(frame: Frame, bytes: Uint8Array, segment: number): string | undefined {
    const { first } = frame
    if (first <= (this.state?.base.index ?? 0) || first > this.window.last + 1)
      return 'its entries do not follow the log'
    const records = this.#records(frame, bytes)
    if (typeof records === 'string') return records
    if (first < this.window.first) {
      // The preceding entries were in a released segment. A later snapshot covers them.
      this.window.reset(first)
      this.#startChain = records[0]?.stored.previousChain ?? frame.sum
    } else {
      this.window.truncate(first)
    }
    while ((this.termRuns.at(-1)?.first ?? -1) >= first) this.termRuns.pop()
    while ((this.configs.at(-1)?.index ?? -1) >= first) this.configs.pop()
    for (const { stored, at } of records) {
      const { entry, chain } = stored
      if (this.termRuns.at(-1)?.term !== entry.term) this.termRuns.push({ first: entry.index, term: entry.term })
      if (entry.type === 'config') this.configs.push({ index: entry.index, config: decodeConfig(entry.payload) })
      this.window.push(chain, entryBytes(entry), segment, at)
    }
    return undefined
  }

  /** The entries of a frame, or the reason why one is invalid. */
  #records(frame: Frame, bytes: Uint8Array): { stored: StoredEntry; at: number }[] | string {
    const out: { stored: StoredEntry; at: number }[] = []
    const end = frame.body + frame.length
    let at = frame.body
    let chain = this.#chainAt(frame.first - 1)
    let term = this.termRuns.findLast((run) => run.first < frame.first)?.term ?? this.state?.base.term ?? 0
    for (let index = frame.first; index < frame.first + frame.count; index++) {
      const length = recordLength(bytes, at, end)
      const stored = length === undefined ? undefined : decodeEntry(bytes.subarray(at, at + length))
      if (length === undefined || stored === undefined || stored.entry.index !== index)
        return `entry ${index} is damaged`
      if (chain !== undefined && stored.previousChain !== chain) return `entry ${index} does not continue the chain`
      if (stored.entry.term < term) return `entry ${index} has an older term than the one before`
      out.push({ stored, at })
      chain = stored.chain
      term = stored.entry.term
      at += length
    }
    const whole = at === end && frame.last === frame.first + frame.count - 1
    return whole && (chain ?? frame.sum) === frame.sum ? out : 'its entries are corrupt'
  }
}

/** Decodes a state frame's body; undefined if it is damaged. */
export function decodeState(body: Uint8Array, sum: number): LogState | undefined {
  if (crc32c(body) !== sum) return undefined
  try {
    return decode(stateRecord, body)
  } catch (error) {
    if (error instanceof SchemaError) return undefined
    throw error
  }
}

/** The intact entries of a frame. A damaged entry is skipped by its length field. */
export function* intactEntries(frame: Frame, bytes: Uint8Array): Generator<StoredEntry> {
  const end = frame.body + frame.length
  for (let at = frame.body; at < end;) {
    const length = recordLength(bytes, at, end)
    if (length === undefined) return
    const stored = decodeEntry(bytes.subarray(at, at + length))
    if (stored !== undefined) yield stored
    at += length
  }
}

export function hasIntactBody(frame: Frame, bytes: Uint8Array): boolean {
  if (frame.kind !== 'entries') return crc32c(bytes, 0, frame.body, frame.body + frame.length) === frame.sum
  const entries = [...intactEntries(frame, bytes)]
  return entries.length === frame.count && (entries.at(-1)?.chain ?? frame.sum) === frame.sum
}

/** True if the file after segment `number` is missing or empty, although it was in use: its successor was prepared. */
export function isNextLost(found: readonly FoundSegment[], number: number): boolean {
  const size = found.find((one) => one.number === number + 1)?.file.size ?? 0
  return size === 0 && found.some((one) => one.number > number + 1 && one.seed !== undefined)
}

export interface Replayed {
  readonly replay: Replay
  /** How many of the found segments hold the log, and where it ends in the last of them. */
  readonly live: number
  readonly end: number
  /** Offsets in that segment, past the end, where a torn write left a frame. */
  readonly stale: readonly number[]
  /** Number of entries in the torn tail, as far as known. */
  readonly cut: number
}

/** Reads and verifies. Throws CORRUPT if there is no readable log, DATA_LOST if part of it is lost. */
export async function replaySegments(found: readonly FoundSegment[], newestCopy?: Frame): Promise<Replayed> {
  const replay = new Replay()
  let live = 0
  let end = segmentHeaderBytes
  let fault: string | undefined
  let behind: Frame[] = []
  let stale: number[] = []
  // Each file is read once, into the same buffer.
  const buffer = new Uint8Array(Math.max(0, ...found.map(({ file }) => file.size)))
  for (const [position, segment] of found.entries()) {
    const { seed } = segment
    if (seed === undefined) continue
    const mayContinue = position === live
    if (mayContinue && segment.missing > 0) throw cutOff(segment)
    const bytes = await contentOf(segment, buffer)
    const read = mayContinue ? readFrames(replay, bytes, seed, segment.number) : undefined
    fault ??= read?.fault
    if (read === undefined || read.end === segmentHeaderBytes) {
      behind.push(...framesFrom(bytes, segmentHeaderBytes, seed))
      continue
    }
    live++
    end = read.end
    behind = framesFrom(bytes, end, seed)
    stale = behind.map((frame) => frame.offset)
  }
  if (live === 0) throw new StoreError('CORRUPT', `open the raft log: its beginning is damaged${lostAdvice}`)
  // A copy from an older term belongs to a log that a recovery has replaced.
  const copied = newestCopy === undefined || newestCopy.hard.term < replay.hard.term ? [] : [newestCopy]
  const proofs = copied.map((frame) => ({ ...frame, synced: frame.sequence, watermark: frame.last }))
  refuseLoss(replay, [...behind, ...proofs], fault ?? 'the log ends there')
  const { number } = found[live - 1] as FoundSegment
  if (isNextLost(found, number)) {
    throw new StoreError('DATA_LOST', `open the raft log: segment ${number + 1} is missing or empty${lostAdvice}`)
  }
  settleBase(replay)
  const torn = behind.filter((frame) => frame.kind === 'entries' && frame.sequence > replay.sequence)
  return { replay, live, end, stale, cut: torn.reduce((sum, frame) => sum + frame.count, 0) }
}

/** A truncated segment counts as data loss: the missing part may have held the only proof of what was synced. */
function cutOff({ number, missing }: FoundSegment): StoreError {
  const what = `the last ${missing} bytes of segment ${number} are gone, and with them perhaps entries that were acknowledged`
  return new StoreError('DATA_LOST', `open the raft log: ${what}${lostAdvice}`)
}

export async function contentOf({ file }: FoundSegment, buffer = new Uint8Array(file.size)): Promise<Uint8Array> {
  const bytes = buffer.subarray(0, file.size)
  return bytes.subarray(0, await file.read(bytes, 0))
}

/** Replays frames until the chain breaks. Returns that offset, and the reason if a frame header is there. */
function readFrames(
  replay: Replay,
  bytes: Uint8Array,
  seed: number,
  segment: number,
): { end: number; fault: string | undefined } {
  let end = segmentHeaderBytes
  for (;;) {
    const frame = readFrameHeader(bytes, end, seed)
    if (frame === undefined) return { end, fault: undefined }
    const fault = replay.take(frame, bytes, segment)
    if (fault !== undefined) return { end, fault }
    end = frame.end
  }
}

/** Finds every intact frame header from `offset` on, skipping damage. */
export function framesFrom(bytes: Uint8Array, offset: number, seed: number): Frame[] {
  const out: Frame[] = []
  for (let at = offset; at < bytes.length; at += sectorBytes) {
    const frame = readFrameHeader(bytes, at, seed)
    if (frame !== undefined) out.push(frame)
  }
  return out
}

/** Throws if a frame past the end proves that synced frames are missing. */
function refuseLoss(replay: Replay, behind: readonly Frame[], fault: string): void {
  const proof = behind.find((frame) => frame.synced > replay.sequence)
  if (proof === undefined) return
  const last = replay.window.last
  const watermark = Math.max(...behind.map((frame) => frame.watermark))
  const what =
    watermark > last
      ? `entries ${last + 1} to ${watermark} were acknowledged and are gone`
      : `frame ${replay.sequence + 1} was on disk and is damaged`
  throw new StoreError('DATA_LOST', `open the raft log: ${what} (${fault})${lostAdvice}`)
}

/** Drops what the base covers. Throws when there is a hole between the base and the first entry. */
function settleBase(replay: Replay): void {
  const { window, state } = replay
  const base = state?.base.index ?? 0
  if (base < window.first - 1) {
    const lost = `entries ${base + 1} to ${window.first - 1} were acknowledged and are gone`
    throw new StoreError('DATA_LOST', `open the raft log: ${lost}${lostAdvice}`)
  }
  window.drop(base)
  replay.termRuns = replay.termRuns
    .filter((_, i, runs) => (runs[i + 1]?.first ?? window.last + 1) > base + 1)
    .map((run) => ({ ...run, first: Math.max(run.first, base + 1) }))
  replay.configs = replay.configs.filter((config) => config.index > base)
}

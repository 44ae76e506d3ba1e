/**
 * Decides which groups of the log are valid after a restart (docs/RULES.md, rule 7), given all intact group headers in
 * log order.
 *
 * Below the watermark, anything may have been acknowledged: every intact group is applied, and a gap is reported as
 * damage. From the watermark on, groups must form an unbroken chain with intact payloads. The first one that does not
 * ends the log. Intact groups after it were never acknowledged.
 */

import { equalBytes } from '../../base/bytes.ts'
import { type FoundGroup, groupEnd } from './group.ts'
import { comparePositions, firstGroupOffset, isBefore, laterOf, type Position } from './position.ts'

/** A gap below the watermark. Its records are lost, but their index entries stay. */
export interface Damage {
  readonly from: Position
  readonly to: Position
}

/** `apply`: durable, repeat its records. `check`: read its payload first, then `accept` it or stop. `stop`: log ends. */
export type Verdict = 'apply' | 'check' | 'stop'

export interface WalkStart {
  readonly from: Position
  /** Checksum of the last group before `from`; undefined when the index is being rebuilt and nothing is known. */
  readonly chain: Uint8Array | undefined
  /** The highest watermark of any valid header, or `from` if that is later. */
  readonly watermark: Position
}

export class RecoveryWalk {
  readonly #watermark: Position
  readonly #rebuilding: boolean
  #end: Position
  #chain: Uint8Array | undefined
  readonly damage: Damage[] = []

  constructor(start: WalkStart) {
    this.#end = start.from
    this.#chain = start.chain
    this.#rebuilding = start.chain === undefined
    this.#watermark = laterOf(start.watermark, start.from)
  }

  /** The current end of the valid log. Never before the watermark after `finish`. */
  get end(): Position {
    return this.#end
  }

  /** Checksum of the last accepted group, if any. */
  get chain(): Uint8Array | undefined {
    return this.#chain
  }

  /** Judges the next intact group. After `check`, the caller must call `accept` to include it. */
  judge(group: FoundGroup): Verdict {
    if (isBefore(group, this.#watermark)) {
      if (!this.#follows(group)) this.#noteBefore(group)
      this.accept(group)
      return 'apply'
    }
    this.finish()
    return this.#follows(group) ? 'check' : 'stop'
  }

  accept(group: FoundGroup): void {
    this.#end = groupEnd(group)
    this.#chain = group.checksum
  }

  /** Call after the last group below the watermark. A gap up to the watermark is damage and is never overwritten. */
  finish(): void {
    if (!isBefore(this.#end, this.#watermark)) return
    this.#note(this.#watermark)
    this.#end = this.#watermark
  }

  /** Records the gap before a group below the watermark that does not follow its predecessor. */
  #noteBefore(group: FoundGroup): void {
    if (!this.#rebuilding || group.extent === this.#end.extent) return this.#note(group)
    // In a rebuild, earlier extents may have been recycled. Only two gaps are certain: the end of an existing extent up
    // to `group.before`, and the start of the group's own extent.
    if (group.before.extent === this.#end.extent && isBefore(this.#end, group.before)) this.#note(group.before)
    const begin = { extent: group.extent, offset: firstGroupOffset }
    if (isBefore(begin, group)) this.damage.push({ from: begin, to: { extent: group.extent, offset: group.offset } })
  }

  #note(to: Position): void {
    if (this.#rebuilding && to.extent !== this.#end.extent) return
    this.damage.push({ from: this.#end, to: { extent: to.extent, offset: to.offset } })
  }

  #follows(group: FoundGroup): boolean {
    const adjacent = comparePositions(group, this.#end) === 0
    const nextExtent = group.extent > this.#end.extent && group.offset === firstGroupOffset
    if (this.#chain === undefined) return adjacent || nextExtent
    return (adjacent || nextExtent) && equalBytes(group.chain, this.#chain)
  }
}

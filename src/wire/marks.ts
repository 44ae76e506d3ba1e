/** Reads a mark (docs/RULES.md, history rules) from a message. */

import type { DatedMark } from '../model/history/mark.ts'
import { hexId, safeCounter } from './checks.ts'
import type { holdfast } from './messages.ts'

/** Throws INVALID_ARGUMENT. */
export function markOf(mark: holdfast.v1.HistoryMark | null | undefined): DatedMark | undefined {
  if (!mark) return undefined
  return {
    leadership: hexId(mark.leadership, 'mark.leadership'),
    index: safeCounter(mark.index, 'mark.index'),
    timeMs: safeCounter(mark.timeMs, 'mark.time_ms'),
  }
}

/**
 * The writes of a drill's load since some moment. A restore sets each key back to what the backup holds, and the journal
 * says which contents that may be, and which acknowledged writes are then lost. Times are on the monotonic clock.
 */

import type { Expected } from '../content.ts'

export interface Change {
  readonly name: string
  readonly to: Expected
  readonly startedMs: number
  /** Undefined if the write failed, which does not always mean that it had no effect. */
  readonly acknowledgedMs: number | undefined
}

/** The backup's snapshot was taken between these times. */
export interface Snapshot {
  readonly fromMs: number
  readonly toMs: number
}

/** A content that a key may have after the restore, and the acknowledged writes that came after it. */
export interface Outcome {
  readonly content: Expected
  readonly lost: readonly Change[]
}

export class Journal {
  /** The writes of one key never overlap. */
  readonly #keys = new Map<string, { readonly before: Expected; readonly changes: Change[] }>()

  /** `before`: the key's content before this change. */
  add(before: Expected, change: Change): void {
    const key = this.#keys.get(change.name) ?? { before, changes: [] }
    key.changes.push(change)
    this.#keys.set(change.name, key)
  }

  /** The newest first. Undefined if the key was not written. */
  outcomes(name: string, { fromMs, toMs }: Snapshot): Outcome[] | undefined {
    const key = this.#keys.get(name)
    if (key === undefined) return undefined
    const { before, changes } = key
    const certain = changes.findLastIndex(({ acknowledgedMs = Infinity }) => acknowledgedMs < fromMs)
    const possible = changes.findLastIndex(({ startedMs }) => startedMs <= toMs)
    const outcomes: Outcome[] = []
    for (let at = possible; at >= certain; at--) {
      const lost = changes.slice(at + 1).filter(({ acknowledgedMs }) => acknowledgedMs !== undefined)
      outcomes.push({ content: at < 0 ? before : changes[at]?.to, lost })
    }
    return outcomes
  }
}

/** Compares marks with the history of a state. All reads are point reads, so they also work on a store without a node. */

import { decode, uint } from '../../../base/schema.ts'
import { byUsefulness, type HistoryEvidence } from '../../../model/history/evidence.ts'
import type { Mark } from '../../../model/history/mark.ts'
import type { RecordReader } from '../objects/versions.ts'
import { keys } from '../schema/keys.ts'
import { appliedRecord, hexId } from '../schema/records.ts'
import { keyName, type StateReader } from '../view.ts'
import { historyKeys, type HoldRecord, holdRecord, otherRecord } from './schema.ts'

/** More evidence still holds deletes, and is given up with the rest. It is only not listed. */
const evidenceMax = 32

export function recordsOf(state: StateReader): RecordReader {
  return {
    get: (key, schema) => {
      const value = state.getSync(key, keyName(key))
      return value === undefined ? undefined : decode(schema, value)
    },
  }
}

/** The newest leadership, unless it has ended. */
export function openLeadership(records: RecordReader): string | undefined {
  const id = records.get(historyKeys.newest(), hexId)
  return id !== undefined && records.get(historyKeys.end(id), uint) === undefined ? id : undefined
}

/**
 * The newest point of the history. Undefined before the first leadership. The entries between two leaderships belong to
 * neither, so the index may be below the applied one.
 */
export function currentMark(records: RecordReader): Mark | undefined {
  const leadership = records.get(historyKeys.newest(), hexId)
  if (leadership === undefined) return undefined
  const index = records.get(historyKeys.end(leadership), uint) ?? records.get(keys.applied(), appliedRecord)?.index ?? 0
  return { leadership, index }
}

/** False if the mark is ahead of the state, or belongs to a history that has diverged from it. */
export function containsMark(records: RecordReader, { leadership, index }: Mark): boolean {
  const current = currentMark(records)
  const last = current?.leadership === leadership ? current.index : records.get(historyKeys.end(leadership), uint)
  return last !== undefined && index <= last
}

export function readHold(records: RecordReader): HoldRecord {
  return records.get(historyKeys.hold(), holdRecord) ?? { number: 0, evidence: [] }
}

/** Undefined if that history was never reported as far as `index`. */
export function recordedStanding(records: RecordReader, history: string, index = 0): 'later' | 'given-up' | undefined {
  const other = records.get(historyKeys.other(history), otherRecord)
  if (other === undefined || index > other.index) return undefined
  return other.hold < readHold(records).number ? 'given-up' : 'later'
}

/** True if the state lacks the mark, and an operator has abandoned its history. */
export function isGivenUp(records: RecordReader, mark: Mark): boolean {
  return !containsMark(records, mark) && recordedStanding(records, mark.leadership, mark.index) === 'given-up'
}

/** Keeps the newest evidence of each place. Returns `listed` itself if nothing changes. */
export function withEvidence(listed: readonly HistoryEvidence[], added: HistoryEvidence): readonly HistoryEvidence[] {
  const same = listed.find(
    (one) => one.kind === added.kind && one.machine === added.machine && one.place === added.place,
  )
  if (same !== undefined && same.index >= added.index) return listed
  const merged = [...listed.filter((one) => one !== same), added].sort(byUsefulness).slice(0, evidenceMax)
  return merged.includes(added) ? merged : listed
}

/**
 * Records leaderships, and the other histories that were reported.
 *
 * Invariant: a leadership ends with the last entry of its own term. A copy of the state fills the next indexes with other
 * entries than the original did, starting with the no-op of its next leader.
 */

import { uint } from '../../../base/schema.ts'
import type { HistoryEvidence } from '../../../model/history/evidence.ts'
import { putCluster } from '../cluster.ts'
import { hexId } from '../schema/records.ts'
import { type StateView, Transaction } from '../view.ts'
import { openLeadership, readHold, recordedStanding, withEvidence } from './read.ts'
import { historyKeys, holdRecord, otherRecord } from './schema.ts'

/** Call before each entry. It writes nothing below cluster version 5, where no leadership begins. */
export function endLeadershipBefore(view: StateView, term: number): void {
  const last = view.applied
  if (term === last.term) return
  const tx = new Transaction(view, last.index, last.term, 0)
  endLeadership(tx, last.index)
  tx.commit()
}

function endLeadership(tx: Transaction, lastIndex: number): void {
  const id = openLeadership(tx)
  if (id !== undefined) tx.put(historyKeys.end(id), uint, lastIndex)
}

export function beginLeadership(tx: Transaction, id: string): void {
  const before = tx.get(historyKeys.newest(), hexId)
  if (before === id) return
  // A copy of the state begins a leadership too, so it leases other ids than the original did (history rule 3).
  if (before !== undefined) tx.put(historyKeys.skip(), uint, Number.parseInt(id.slice(-4), 16))
  endLeadership(tx, tx.index - 1)
  tx.put(historyKeys.newest(), hexId, id)
}

export function noteOtherHistory(tx: Transaction, history: string, added: HistoryEvidence): void {
  if (recordedStanding(tx, history, added.index) === 'given-up') return
  const { number, evidence } = readHold(tx)
  const index = Math.max(added.index, tx.get(historyKeys.other(history), otherRecord)?.index ?? 0)
  tx.put(historyKeys.other(history), otherRecord, { hold: number, index })
  tx.put(historyKeys.hold(), holdRecord, { number, evidence: withEvidence(evidence, added) })
  if (!tx.cluster().deletesHeld) putCluster(tx, { ...tx.cluster(), deletesHeld: true })
}

/** Part of `resumeDeletes`. */
export function giveUpOtherHistories(tx: Transaction): void {
  const { number, evidence } = readHold(tx)
  if (evidence.length > 0) tx.put(historyKeys.hold(), holdRecord, { number: number + 1, evidence: [] })
}

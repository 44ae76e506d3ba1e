/**
 * Builds the summaries behind a replicated cursor, while other entries change the chunks (docs/RULES.md, scale rules).
 *
 * Invariant: each chunk is counted once. The leader's list of ids may be older than its entry. So a chunk that is
 * created ahead of the cursor is counted at once and marked, and the build skips it.
 */

import type { ChunkId } from '../../../model/ids.ts'
import { demand } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { type ChunkRecord, chunkRecord } from '../schema/records.ts'
import type { StripeId } from '../stripes/schema.ts'
import { keyName, noValue, type Transaction } from '../view.ts'
import {
  noSummaries,
  summariesKey,
  type SummariesRecord,
  summariesRecord,
  summaryKeyOf,
  summaryRange,
  summaryStepMax,
} from './schema.ts'
import { summarizeStripe } from './stripe-counts.ts'
import { summarizeChunk } from './summarize.ts'

function getState(tx: Transaction): SummariesRecord {
  return tx.getOr(summariesKey, summariesRecord, noSummaries)
}

function putState(tx: Transaction, state: SummariesRecord): void {
  if (state.phase !== getState(tx).phase) tx.effect({ kind: 'summaries' })
  tx.put(summariesKey, summariesRecord, state)
}

function aheadKey(id: ChunkId): Uint8Array {
  return summaryKeyOf('a', id)
}

/** Called after each write of a chunk record. */
export function chunkChanged(
  tx: Transaction,
  id: ChunkId,
  before: ChunkRecord | undefined,
  after: ChunkRecord | undefined,
): void {
  const { phase, cursor, end } = getState(tx)
  if (phase === 'clearing') return
  if (id >= cursor && id < end) {
    if (before === undefined) tx.put(aheadKey(id), noValue, true)
    else if (tx.get(aheadKey(id), noValue) === undefined) return
    else if (after === undefined) tx.del(aheadKey(id))
  }
  summarizeChunk(tx, id, before, after)
}

/** Called after each write of a stripe record. */
export function stripeChanged(tx: Transaction, id: StripeId): void {
  if (getState(tx).phase !== 'clearing') summarizeStripe(tx, id)
}

/** Has the leader build the summaries again, if there are any. */
export function voidSummaries(tx: Transaction): void {
  const { build } = getState(tx)
  if (build > 0) putState(tx, { ...noSummaries, build: build + 1 })
}

export function clearSummaries(tx: Transaction, command: Extract<Command, { kind: 'clearSummaries' }>): void {
  const { build, isLast } = command
  const isSummary = (name: string): boolean => name >= keyName(summaryRange.gte) && name < keyName(summaryRange.lt)
  demand(command.keys.length <= summaryStepMax, `one entry clears at most ${summaryStepMax} summaries`)
  demand(build > 0 && command.keys.map(keyName).every(isSummary), 'a build has a number and clears only summaries')
  const state = getState(tx)
  const isClearing = state.phase === 'clearing'
  if (build !== state.build + 1 && !(build === state.build && isClearing)) return
  for (const key of command.keys) tx.del(key)
  // Summaries that were still being updated may have gained keys since the leader listed them.
  if (!isLast || !isClearing) return putState(tx, { ...noSummaries, build })
  putState(tx, { ...noSummaries, build, phase: 'building', end: tx.cluster().nextChunk, total: tx.counters.chunks })
}

export function buildSummaries(tx: Transaction, command: Extract<Command, { kind: 'buildSummaries' }>): void {
  const { build, from, to, gaps } = command
  const state = getState(tx)
  if (state.phase !== 'building' || build !== state.build || from !== state.cursor) return
  demand(gaps.length <= summaryStepMax, `one entry counts at most ${summaryStepMax} chunks`)
  demand(from < to && to <= state.end, 'a step of the build ends after its cursor, and not after its end')
  let id = from
  for (const [i, gap] of gaps.entries()) {
    id += gap
    demand(id < to && (gap > 0 || i === 0), 'a step of the build lists rising ids of its range')
    const chunk = tx.get(keys.chunk(id), chunkRecord)
    if (tx.get(aheadKey(id), noValue) !== undefined) tx.del(aheadKey(id))
    else if (chunk !== undefined) summarizeChunk(tx, id, undefined, chunk)
  }
  putState(tx, { ...state, phase: to === state.end ? 'ready' : 'building', cursor: to, done: state.done + gaps.length })
}

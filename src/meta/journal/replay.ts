/**
 * Applies the batches of a journal to a state, offline (docs/RULES.md, history rule 6).
 *
 * Invariant: a batch changes the store only if it gives the digest that the journal recorded. The digest covers every write
 * since the cluster was created, so a match also proves that state and journal have the same history.
 */

import type { JournalBatch, JournalCheckpoint } from '../../core/backup/journal-format.ts'
import { applyEntry, applyNothing } from '../../core/meta/apply.ts'
import { decodeCommand } from '../../core/meta/schema/commands.ts'
import { readApplied, StateView } from '../../core/meta/view.ts'
import { decodeConfig } from '../../core/raft/messages.ts'
import type { Entry, SnapshotMark } from '../../core/raft/types.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { newestVersion } from '../../model/version.ts'
import type { Kv } from '../../ports/kv.ts'

/** One journal, as a replay sees it. */
export interface JournalSource {
  readonly startIndex: number
  readonly end: JournalCheckpoint
  /** The batches that end after `index`. Throws a StoreError at a gap, at damage, or if the disk fails. */
  batches(index: number): AsyncIterable<JournalBatch>
}

export interface Replayed {
  /** The last checkpoint that the state has reached. Undefined if no journal begins at it or continues it. */
  readonly reached: JournalCheckpoint | undefined
  /** Why the replay stopped before the end of a journal. One line for each. */
  readonly problems: readonly string[]
}

/** Applies those entries that follow the view's state. */
export function applyToView(view: StateView, entries: readonly Entry[]): void {
  for (const entry of entries) {
    if (entry.index !== view.applied.index + 1) continue
    if (entry.type === 'command') applyEntry(view, entry, decodeCommand(entry.payload))
    else applyNothing(view, entry)
  }
}

/** Throws CORRUPT unless the batch takes the view to its checkpoint. The view is of no use afterwards. */
export function applyBatch(view: StateView, { entries, end }: Omit<JournalBatch, 'start'>): void {
  if (end.version > newestVersion) {
    const problem = `the journal has cluster version ${end.version}, but this binary supports ${newestVersion}`
    throw new StoreError('INCOMPATIBLE_VERSION', `${problem}: use a newer one`)
  }
  const mismatch = (cause?: unknown): StoreError =>
    new StoreError('CORRUPT', `the journal does not give its recorded state at entry ${end.index}`, { cause })
  try {
    applyToView(view, entries)
  } catch (error) {
    // The commands of another history can break an assertion.
    throw isStoreError(error) ? error : mismatch(error)
  }
  const { index, term, digest } = view.applied
  if (index !== end.index || term !== end.term || digest !== end.digest) throw mismatch()
}

/** The views of the batches that continue the store, in order. The caller writes each before it asks for the next. */
async function* verified(
  kv: Kv,
  journal: JournalSource,
  lastIndex: number,
  onProblem: (line: string) => void,
): AsyncGenerator<readonly [StateView, JournalCheckpoint]> {
  try {
    for await (const batch of journal.batches(readApplied(kv).index - 1)) {
      if (batch.end.index > lastIndex) return
      const view = new StateView(kv, readApplied(kv))
      applyBatch(view, batch)
      yield [view, batch.end]
    }
  } catch (error) {
    if (!isStoreError(error) || error.code === 'INCOMPATIBLE_VERSION' || error.code === 'CANCELLED') throw error
    onProblem(error.message)
  }
}

/**
 * Takes the state as far as the journals reach, but not beyond `lastIndex`. Where one is damaged, another takes over.
 * Durable when it resolves. Rejects if `kv` fails, or with INCOMPATIBLE_VERSION.
 */
export async function replayJournals(
  kv: Kv,
  journals: readonly JournalSource[],
  lastIndex: number = Number.POSITIVE_INFINITY,
): Promise<Replayed> {
  let reached: JournalCheckpoint | undefined
  const problems = new Set<string>()
  for (let before = -1; readApplied(kv).index > before;) {
    before = readApplied(kv).index
    problems.clear()
    for (const journal of journals) {
      const { index } = readApplied(kv)
      if (journal.startIndex > index || journal.end.index < index + (reached === undefined ? 0 : 1)) continue
      for await (const [view, end] of verified(kv, journal, lastIndex, (line) => problems.add(line))) {
        await kv.batch(view.finish(), { sync: false })
        reached = end
      }
    }
  }
  await kv.flush()
  // `flush` may swallow its own failure; a synced write after it does not.
  await kv.batch(new StateView(kv, readApplied(kv)).finish(), { sync: true })
  return { reached, problems: [...problems] }
}

/** What a Raft log needs in order to begin after the checkpoint. */
export function snapshotMarkOf({ index, term, configIndex, config }: JournalCheckpoint): SnapshotMark {
  return { index, term, config: { index: configIndex, config: decodeConfig(config) } }
}

/**
 * Replaces a damaged Raft log by one that has its intact entries around the state's index.
 *
 * Invariant: the new log is stored whole in one file before the old one is touched, and the node does not start while
 * that file exists. So a crash loses no entry, and leaves no partial log in use.
 */

import { bytes, list, struct, text, uint } from '../../base/schema.ts'
import type { AppliedRecord } from '../../core/meta/schema/records.ts'
import type { ConfigAt, Entry, HardState, SnapshotMark } from '../../core/raft/types.ts'
import type { Identity } from '../../meta/common/identity.ts'
import { newLogFile } from '../../meta/common/repair-files.ts'
import { beginLog, type NodeStores, segmentsName } from '../../meta/wal/backend.ts'
import { decodeEntry, encodeEntry, installRecord, markOf, seal, unseal } from '../../meta/wal/format.ts'
import type { LogBackend } from '../../meta/wal/types.ts'
import { StoreError } from '../../model/errors.ts'
import type { LogRemains } from './log-remains.ts'
import { setAside } from './set-aside.ts'

export interface NewLog {
  readonly base: SnapshotMark
  readonly entries: readonly Entry[]
  readonly hardState: HardState
  readonly commit: number
  readonly lastIndex: number
  /** The configuration at its end. */
  readonly config: ConfigAt
  /** False if a lost entry may have changed it. */
  readonly isConfigKnown: boolean
  /** True if it ends where the old log ended. */
  readonly isComplete: boolean
}

const newLogRecord = struct({
  clusterIncarnation: uint,
  base: installRecord,
  hardState: struct({ term: uint, vote: text }),
  commit: uint,
  entries: list(bytes),
})

/**
 * Keeps applied entries too, because they connect a backup with the end of the log. `otherConfig` is the newest
 * configuration that is known from outside the log.
 */
export function planLog(remains: LogRemains, applied: AppliedRecord, otherConfig: ConfigAt): NewLog {
  const configAt = (index: number): ConfigAt => {
    const found = remains.configAt(index)
    if (found !== undefined && (found.index >= otherConfig.index || otherConfig.index > index)) return found
    return { ...otherConfig, index: Math.min(index, otherConfig.index) }
  }
  const markAt = ({ index, term }: Pick<Entry, 'index' | 'term'>): SnapshotMark => {
    return { index, term, config: configAt(index) }
  }
  const found = remains.chainAround(applied.index)
  // A lost frame may have replaced these entries of a deposed leader.
  const isStale = found.some(({ entry: { index, term } }) =>
    index === applied.index ? term !== applied.term : index > applied.index && term < applied.term,
  )
  const chain = isStale ? [] : found
  const first = chain[0]?.entry
  const isFromBase = remains.base !== undefined && remains.base.index === (first?.index ?? applied.index + 1) - 1
  const start = first !== undefined && first.index <= applied.index ? first : applied
  const base = (isFromBase ? remains.base : undefined) ?? markAt(start)
  const entries = chain.flatMap(({ entry }) => (entry.index > base.index ? [entry] : []))
  const last = entries.at(-1) ?? base
  const endsAlike = last.index === applied.index || chain.at(-1)?.chain === remains.lastChain
  const isComplete = remains.isEndKnown && last.index === remains.lastIndex && endsAlike
  const config = configAt(last.index)
  return {
    base,
    entries,
    hardState: remains.hardState.term >= last.term ? remains.hardState : { term: last.term, vote: '' },
    commit: applied.index,
    lastIndex: last.index,
    config,
    isConfigKnown: isComplete && (isFromBase || (remains.configAt(last.index)?.index ?? -1) >= base.index),
    isComplete,
  }
}

/** Resolves to the end of a message that says where the old log is. */
export async function replaceLog(
  stores: NodeStores,
  backend: LogBackend,
  identity: Identity,
  { base, entries, hardState, commit }: NewLog,
): Promise<string> {
  const record = {
    clusterIncarnation: identity.clusterIncarnation,
    base: { ...base, configIndex: base.config.index, config: base.config.config },
    hardState,
    commit,
    entries: entries.map((entry) => encodeEntry(entry, 0).value),
  }
  await stores.files.write(newLogFile, seal(newLogRecord, record))
  const kept = await setAside(stores, segmentsName)
  await finishNewLog(stores, backend, identity)
  return kept
}

/** Writes the log that `replaceLog` has stored, if there is one. */
export async function finishNewLog(stores: NodeStores, backend: LogBackend, identity: Identity): Promise<void> {
  const stored = await stores.files.read(newLogFile)
  if (stored === undefined) return
  const record = unseal(newLogRecord, stored)
  if (record === undefined) throw new StoreError('CORRUPT', `${newLogFile} is damaged`)
  // Otherwise the operator has recovered the directory since.
  if (record.clusterIncarnation === identity.clusterIncarnation) {
    const entries = record.entries.flatMap((value) => decodeEntry(value)?.entry ?? [])
    const store = await beginLog(backend, markOf(record.base))
    await store.append(undefined, entries, record.hardState, record.commit)
    await store.closeWatermark(record.commit)
  }
  await stores.files.remove(newLogFile)
}

/**
 * Loads the Raft core's startup state. Creates the log of a newly formed node, or verifies the existing log and hard
 * state and resolves an interrupted snapshot install. Checks fail rather than repair, because a node that starts with
 * less than it acknowledged could vote or lead unsafely.
 */

import { StoreError } from '../../model/errors.ts'
import { termMax } from '../../model/fence.ts'
import { encodeConfig } from '../../core/raft/messages.ts'
import type { HardState, RaftOptions } from '../../core/raft/types.ts'
import type { Formation } from '../peers/formation.ts'
import { HardStateSlots } from '../wal/hard-state.ts'
import { type Identity, type LogFormat, logFormats } from '../common/identity.ts'
import { lostAdvice } from '../wal/format.ts'
import { logName, migrateLog, type NodeStores, openBackend } from '../wal/backend.ts'
import type { LogBackend, RaftLog, RecoveredLog } from '../wal/types.ts'

type Formed = Pick<Formation, 'identity' | 'markReady'>

export interface Booted {
  readonly store: RaftLog
  readonly slots: HardStateSlots
  readonly start: Pick<
    RaftOptions,
    'hardState' | 'base' | 'termRuns' | 'lastIndex' | 'configs' | 'tail' | 'commit' | 'applied'
  >
  /** Entries of a torn tail that were cut off at this start. */
  readonly cut: number
  /** The log was moved into segment files at this start. */
  readonly moved: boolean
}

/**
 * Opens log and hard state, and closes the log again on failure. `durableIndex` is the state machine's. A witness
 * passes undefined, and all its committed entries count as applied. `format` is the backend for a new log. An existing
 * log is only ever migrated from LevelDB to segments.
 */
export async function bootRaft(
  stores: NodeStores,
  formation: Formed,
  durableIndex: number | undefined,
  cacheBytes: number,
  format: LogFormat,
): Promise<Booted> {
  const { identity } = formation
  if (identity === undefined || identity.clusterId === '') throw lost('the node was not formed')
  const stored = identity.ready ? (identity.log as LogFormat) : format
  let backend = await openBackend(stores, stored)
  try {
    const slots = await prepare(stores, formation, identity, backend, stored)
    let opened = await openVerified(backend, slots, durableIndex, cacheBytes)
    const moved = stored === logFormats.level && format === logFormats.segments
    if (moved) {
      backend = await migrateLog(stores, backend, opened, () => formation.markReady(format))
      opened = await openVerified(backend, slots, durableIndex, cacheBytes)
    }
    if (moved || stored === logFormats.segments) await stores.kv.destroy(logName)
    const { store, recovered, hardState } = opened
    const { base, termRuns, lastIndex, configs, tail, cut } = recovered
    const second = recovered.hardState
    // A crash fell between writing the two copies. Sync the second before sending anything: a slot may yet be lost.
    if (second.term !== hardState.term || second.vote !== hardState.vote) {
      await store.note(hardState, recovered.commit, true)
    }
    // Entry 1 is the same on every member by construction, so it is committed from the start.
    const commit = Math.max(recovered.commit, durableIndex ?? 0, base.index, Math.min(1, lastIndex))
    const applied = durableIndex ?? commit
    const start = { hardState, base, termRuns, lastIndex, configs, tail, commit, applied }
    return { store, slots, start, cut, moved }
  } catch (error) {
    await backend.close()
    throw error
  }
}

/** Opens as `openLog` does, and checks log and hard state against each other. */
export async function openVerified(
  backend: LogBackend,
  slots: HardStateSlots,
  durableIndex: number | undefined,
  cacheBytes: number,
): Promise<{ store: RaftLog; recovered: RecoveredLog; hardState: HardState }> {
  const hardState = slots.value
  if (hardState === undefined) throw lost('the term and vote of this node are missing')
  const opened = await openLog(backend, durableIndex, cacheBytes)
  checkHard(opened.recovered, hardState)
  return { ...opened, hardState }
}

/** Opens the log, resolves an interrupted snapshot install, and checks log and state against each other. */
export async function openLog(
  backend: LogBackend,
  durableIndex: number | undefined,
  cacheBytes: number,
): Promise<{ store: RaftLog; recovered: RecoveredLog }> {
  let opened = await backend.open(cacheBytes)
  const { installing } = opened.recovered
  if (installing !== undefined) {
    // A witness has no state to replace, so its install is always completed.
    await settleInstall(opened, installing, durableIndex ?? installing.index)
    opened = await backend.open(cacheBytes)
  }
  const { recovered } = opened
  checkState(recovered, durableIndex ?? Math.max(recovered.base.index, recovered.commit))
  return opened
}

/** Creates log and hard state on the first start. On later starts, checks that the log exists. */
async function prepare(
  stores: NodeStores,
  formation: Formed,
  identity: Identity,
  backend: LogBackend,
  format: LogFormat,
): Promise<HardStateSlots> {
  const slots = await HardStateSlots.open(stores.files, identity)
  if (identity.ready) {
    if (await backend.isEmpty()) throw lost('the raft log of this node is missing')
    return slots
  }
  // Overwrite what an earlier attempt left. No message was sent based on it.
  const { config, joined } = identity
  const first = { index: 1, term: 1, type: 'config', payload: encodeConfig(config) } as const
  await backend.create(config, joined ? undefined : first)
  if (slots.value === undefined) await slots.save({ term: joined ? 0 : 1, vote: '' })
  await formation.markReady(format)
  return slots
}

/** Finishes an interrupted snapshot install if the state machine was already replaced, and otherwise cancels it. */
async function settleInstall(
  opened: { store: RaftLog; recovered: RecoveredLog },
  mark: NonNullable<RecoveredLog['installing']>,
  appliedIndex: number,
): Promise<void> {
  const { store, recovered } = opened
  if (appliedIndex < mark.index) {
    await store.cancelInstall()
    return
  }
  const { base, termRuns, lastIndex } = recovered
  const run = termRuns.findLast((item) => item.first <= mark.index)
  const inLog = mark.index > base.index && mark.index <= lastIndex
  await store.finishInstall(mark, inLog && run?.term === mark.term)
}

function checkHard(recovered: RecoveredLog, hard: HardState): void {
  const second = recovered.hardState
  const ahead =
    second.term > hard.term || (second.term === hard.term && second.vote !== '' && second.vote !== hard.vote)
  if (hard.term > termMax) throw lost(`the hard state has the impossible term ${hard.term}`)
  if (ahead) throw lost(`the log has term ${second.term}, but the hard state only term ${hard.term}`)
  const lastTerm = recovered.termRuns.at(-1)?.term ?? recovered.base.term
  if (lastTerm > hard.term) throw lost(`the log ends in term ${lastTerm}, but the hard state has term ${hard.term}`)
}

function checkState(recovered: RecoveredLog, appliedIndex: number): void {
  if (recovered.commit > recovered.lastIndex) {
    throw lost(`entries ${recovered.lastIndex + 1} to ${recovered.commit} were committed and are gone from the log`)
  }
  if (appliedIndex > recovered.lastIndex) {
    throw lost(`the state is at entry ${appliedIndex} and the log ends at ${recovered.lastIndex}`)
  }
  if (appliedIndex < recovered.base.index) {
    throw lost(`the state is at entry ${appliedIndex} and the log begins after ${recovered.base.index}`)
  }
}

function lost(why: string): StoreError {
  return new StoreError('DATA_LOST', `open raft: ${why}${lostAdvice}`)
}

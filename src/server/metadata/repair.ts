/**
 * Checks the directory of a stopped meta node, and derives each damaged part from the others.
 *
 * Invariants: a member that may have lost acknowledged entries never votes again if a majority can exist without a member
 * that has them. A member that may have forgotten a vote leaves that term. The only member holds deletes after a loss.
 */

import { fromUtf8, utf8 } from '../../base/bytes.ts'
import type { AppliedRecord } from '../../core/meta/schema/records.ts'
import type { ClusterConfig, ConfigAt, HardState } from '../../core/raft/types.ts'
import { type Identity, logFormats, readIdentity, writeIdentity } from '../../meta/common/identity.ts'
import { divergedFile, lossFile } from '../../meta/common/repair-files.ts'
import { snapshotMarkOf } from '../../meta/journal/replay.ts'
import { recoverMeta } from '../../meta/recovery/recover.ts'
import { rebuildIdentity } from '../../meta/recovery/recover-damaged.ts'
import { type NodeStores, openBackend } from '../../meta/wal/backend.ts'
import { HardStateSlots } from '../../meta/wal/hard-state.ts'
import type { LogBackend, RaftLog, RecoveredLog } from '../../meta/wal/types.ts'
import { StoreError } from '../../model/errors.ts'
import { metaIdentityName } from '../../model/identity-names.ts'
import { findJournals } from '../journal/stored.ts'
import { LogRemains } from './log-remains.ts'
import { finishNewLog, type NewLog, planLog, replaceLog } from './repair-log.ts'
import { inspectState, type LogSuffix, orDamage, repairState, type StateContext } from './repair-state.ts'
import { applyCommitted, type CommittedLog } from './wrong-state.ts'

/** A forgotten vote is one write ahead of what is known. That write can only have skipped the elections that it missed. */
const skippedTerms = 4096

export interface RepairContext extends StateContext {
  /** The members of the cluster, as the machine last heard. */
  readonly memberIds: readonly string[]
}

interface OpenLog {
  readonly store: RaftLog
  readonly recovered: RecoveredLog
}

/** Undefined in an empty directory. Rejects with CORRUPT if it cannot be rebuilt. */
export async function repairIdentity(
  stores: NodeStores,
  report: (line: string) => void,
): Promise<Identity | undefined> {
  const doing = 'read the identity'
  const stored = await orDamage(readIdentity(stores.files, doing))
  if (typeof stored !== 'string') return stored
  const rebuilt = await orDamage(rebuildIdentity(stores, doing))
  if (typeof rebuilt === 'string') throw new StoreError('CORRUPT', stored)
  // The founders are not known any more, and a member that has joined names none.
  const identity = { ...rebuilt, joined: rebuilt.config.members.length > 1 }
  const damaged = await stores.files.read(metaIdentityName)
  if (damaged !== undefined) await stores.files.write(`${metaIdentityName}.damaged`, damaged)
  await writeIdentity(stores.files, identity)
  report(`${metaIdentityName} was damaged or missing, and is rebuilt from the hard state and the Raft log`)
  return identity
}

/** Resolves to the last index of the log. Rejects with CORRUPT or DATA_LOST if the node must not start on this directory. */
export async function repairDirectory(context: RepairContext): Promise<number> {
  const { stores, identity, report } = context
  const diverged = await stores.files.read(divergedFile)
  // Its backups may have the same fault.
  if (diverged !== undefined && Number(fromUtf8(diverged)) === identity.clusterIncarnation)
    throw new StoreError('CORRUPT', 'its state differs from that of the other members, which agree')
  const backend = await openBackend(stores, logFormats.segments)
  try {
    await finishNewLog(stores, backend, identity)
    const state = await inspectState(stores)
    let log = await orDamage(backend.open(0))
    if (typeof log !== 'string' && log.recovered.rewritten !== undefined)
      report('the end of the Raft log was damaged, and is rebuilt from its second copy')
    if (typeof log !== 'string') log = shortfallOf(log.recovered, state) ?? log
    if (typeof log === 'string') log = await repairLog(context, backend, state, log)
    else await matchState(context, log, state)
    await repairHardState(context, log.recovered.hardState, false)
    return log.recovered.lastIndex
  } finally {
    await backend.close()
  }
}

function shortfallOf(
  { lastIndex, commit, installing }: RecoveredLog,
  state: AppliedRecord | string,
): string | undefined {
  const applied = typeof state === 'string' || state.index === installing?.index ? 0 : state.index
  const needed = Math.max(applied, commit)
  return needed > lastIndex ? `it ends at entry ${lastIndex}, but entry ${needed} was committed` : undefined
}

/** The state if the log continues it, else a new one, else the description of its damage. */
async function stateFor(
  context: RepairContext,
  log: LogSuffix,
  state: AppliedRecord | string,
): Promise<AppliedRecord | string> {
  if (typeof state !== 'string' && state.index >= log.base.index) return state
  const damage = typeof state === 'string' ? state : `it lacks the entries ${state.index + 1} to ${log.base.index}`
  return (
    (await repairState(context, log, damage)) ?? `the state cannot be rebuilt from a backup on the disks (${damage})`
  )
}

async function matchState(context: RepairContext, log: OpenLog, state: AppliedRecord | string): Promise<void> {
  const { store, recovered } = log
  const read: LogSuffix['read'] = (first, last) => store.read(first, last, Number.POSITIVE_INFINITY)
  const applied = await stateFor(context, { ...recovered, read }, state)
  if (typeof applied === 'string') throw new StoreError('DATA_LOST', applied)
  const { members } = (recovered.configs.at(-1) ?? recovered.base.config).config
  const isAlone = members.length === 1 && members[0]?.id === context.identity.node && recovered.installing === undefined
  const committed: CommittedLog = { ...recovered, read, isAlone, readSome: (...range) => store.read(...range) }
  // The node checks its master key before it applies anything, so it cannot start from a state of any age.
  const applying = applyCommitted(context, committed, applied)
  // The older tables are verified only as they are read.
  const outcome = applied === state ? await orDamage(applying) : await applying
  if (typeof outcome === 'string') await matchState(context, log, outcome)
  else if (outcome !== undefined) throw outcome
}

function suffixOf(remains: LogRemains): LogSuffix {
  const { base, lastIndex, installing } = remains
  const index = (remains.chainAround(lastIndex)[0]?.entry.index ?? lastIndex + 1) - 1
  const read: LogSuffix['read'] = async (first, last) => remains.entriesBetween(first, last)
  return { base: base?.index === index ? base : { index, term: undefined }, lastIndex, installing, read }
}

async function repairLog(
  context: RepairContext,
  backend: LogBackend,
  state: AppliedRecord | string,
  damage: string,
): Promise<OpenLog> {
  const { stores, identity, report } = context
  const remains = await LogRemains.read(stores)
  const best = remains.lastIndex === 0 ? state : await stateFor(context, suffixOf(remains), state)
  const applied = typeof best === 'string' ? state : best
  if (typeof applied === 'string') throw new StoreError('DATA_LOST', `${damage}, and ${applied}`)
  const log = planLog(remains, applied, await configOutsideLog(context, applied))
  // An empty state would create a new cluster over the old data.
  if ((applied.index === 0 && !log.isComplete) || !mayVoteWith(log, context)) throw new StoreError('DATA_LOST', damage)
  const isAlone = log.config.config.members.length === 1
  if (!log.isComplete && isAlone) await stores.files.write(lossFile, utf8(String(identity.clusterIncarnation)))
  // A running leader counts the lost entries as stored here, until its term ends.
  if (!log.isComplete) await repairHardState(context, log.hardState, true)
  const kept = await replaceLog(stores, backend, identity, log)
  const rest = isAlone ? '' : '. The other member has any later entries'
  const extent = log.isComplete ? 'with all its entries' : `up to entry ${log.lastIndex}${rest}`
  report(`the Raft log was damaged (${damage}), and is rebuilt ${extent}${kept}`)
  return await backend.open(0)
}

/** From the journals, or else from the time at which this member joined. */
async function configOutsideLog({ disks, identity }: RepairContext, applied: AppliedRecord): Promise<ConfigAt> {
  const [newest] = (await findJournals(disks, identity.clusterId))
    .map(({ end }) => end)
    .filter((end) => end.incarnation === identity.clusterIncarnation && end.configIndex <= applied.index)
    .sort((a, b) => b.configIndex - a.configIndex)
  return newest === undefined ? { index: 0, config: identity.config } : snapshotMarkOf(newest).config
}

/**
 * Of two full members, both have every committed entry and both must vote. So one of them may lose entries. A witness
 * could not give them back.
 */
function mayVoteWith({ config: { config }, isConfigKnown, isComplete }: NewLog, { memberIds }: RepairContext): boolean {
  const isPairOrAlone = config.members.length <= 2 && config.members.every(({ role }) => role === 'voter')
  return (isConfigKnown || hasVoters(config, memberIds)) && (isComplete || isPairOrAlone)
}

function hasVoters({ members, outgoing }: ClusterConfig, ids: readonly string[]): boolean {
  const isListed = members.every(({ id, role }) => (role === 'voter' || role === 'witness') && ids.includes(id))
  return isListed && outgoing.length === 0 && members.length === ids.length
}

/** `second` is the log's copy, which may lack the last vote. */
async function repairHardState(context: RepairContext, second: HardState, leavesTerm: boolean): Promise<void> {
  const slots = await HardStateSlots.open(context.stores.files, context.identity, true)
  const { term, vote } = slots.value ?? { term: -1, vote: '' }
  const isBehind = second.term > term || (second.term === term && second.vote !== '' && second.vote !== vote)
  const isDamaged = isBehind || slots.hasLostSlot
  if (!isDamaged && !leavesTerm) return
  await slots.replace({ term: Math.max(term, second.term) + skippedTerms, vote: '' })
  if (isDamaged) context.report('the hard state was damaged, and is rebuilt from the Raft log')
}

/** After a possible loss, begins a new cluster incarnation, which holds deletes and skips the ids that may be in use. */
export async function recoverAfterLoss({ stores, identity }: RepairContext, onLoss: () => void): Promise<void> {
  const stored = await stores.files.read(lossFile)
  if (stored === undefined) return
  const isDone = identity.recoveryTerm === 0 && identity.clusterIncarnation > Number(fromUtf8(stored) || Number.NaN)
  if (!isDone) await recoverMeta(stores)
  onLoss()
  await stores.files.remove(lossFile)
}

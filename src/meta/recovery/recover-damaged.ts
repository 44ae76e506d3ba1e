/**
 * `meta recover --drop-damaged`: handles a damaged log or identity in the last copy of the metadata. The state holds
 * everything applied, so a new log can start after it. The old log's intact later entries are applied first, so that a
 * repeated recovery no longer needs the damaged log.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { AppliedRecord } from '../../core/meta/schema/records.ts'
import { isWitness } from '../../core/raft/membership/membership.ts'
import type { ClusterConfig, Entry } from '../../core/raft/types.ts'
import { metaIdentityName } from '../../model/identity-names.ts'
import { withoutLostAdvice } from '../wal/format.ts'
import { slotOwner } from '../wal/hard-state.ts'
import { type Identity, type LogFormat, logFormats, newIdentity } from '../common/identity.ts'
import { beginLog, type NodeStores, openBackend } from '../wal/backend.ts'
import { Salvage } from '../wal/salvage.ts'
import type { LogBackend, RaftLog, RecoveredLog } from '../wal/types.ts'
import { createMachine, pointerFile } from '../state/machine.ts'
import { openLog } from '../raft/boot.ts'
import { toApplied } from '../raft/pipelines.ts'

/** Entries applied per batch. */
const groupEntries = 1024

/** A survivor's log, as recovery sees it. */
export interface SurvivorLog {
  readonly recovered: RecoveredLog
  /** Describes the damaged part that is dropped, if any. */
  readonly damage: string | undefined
  /** Returns the log to write to, after replacing a damaged one. `copy` is where the damaged log is kept. */
  readonly renew: () => Promise<{ readonly store: RaftLog; readonly copy: string | undefined }>
}

/** True for errors that mean damaged or missing files. */
export function isDamage(error: unknown): error is StoreError {
  return isStoreError(error) && (error.code === 'CORRUPT' || error.code === 'DATA_LOST')
}

/** The error message without its advice to remove the member, which would destroy the last copy. */
export function findingOf({ message }: StoreError): string {
  return withoutLostAdvice(message)
}

/** Opens the log of a state at `applied`. A damaged log is refused unless `dropDamaged` is set. */
export async function openSurvivorLog(
  stores: NodeStores,
  backend: LogBackend,
  identity: Identity,
  applied: AppliedRecord,
  dropDamaged: boolean,
): Promise<SurvivorLog> {
  try {
    const { store, recovered } = await openLog(backend, applied.index, 0)
    return { recovered, damage: undefined, renew: () => Promise.resolve({ store, copy: undefined }) }
  } catch (error) {
    if (!dropDamaged || !isDamage(error)) throw error
    const salvage = new Salvage(applied)
    await backend.salvage(salvage)
    const { entries } = salvage
    const { index, term } = entries.at(-1) ?? applied
    const base = { index, term, config: { index, config: salvage.config ?? identity.config } }
    const hardState = { term: Math.max(term, salvage.term), vote: '' }
    const nothing = { baseChain: 0, commit: 0, termRuns: [], configs: [], tail: [], installing: undefined, cut: 0 }
    return {
      recovered: { ...nothing, hardState, base, lastIndex: index },
      damage: `${findingOf(error)}: ${keptOf(applied.index, index, salvage.last)}`,
      renew: async () => {
        await applyEntries(stores, async (first) => {
          const at = entries.findIndex((entry) => entry.index === first)
          return at === -1 ? [] : entries.slice(at, at + groupEntries)
        })
        const copy = await backend.setAside()
        return { store: await beginLog(backend, base), copy }
      },
    }
  }
}

function keptOf(applied: number, kept: number, last: number): string {
  const intact = kept > applied ? `, and those up to ${kept} are intact` : ''
  const lost = last > kept ? `entries ${kept + 1} to ${last} are lost` : `any entries after ${kept} are lost`
  return `the state has all entries up to ${applied}${intact}; ${lost}`
}

/** Durably applies the entries that `from` returns, until it returns none. */
export async function applyEntries(
  stores: NodeStores,
  from: (first: number) => Promise<readonly Entry[]>,
): Promise<void> {
  const machine = createMachine(stores)
  await machine.open()
  try {
    for (;;) {
      const entries = await from(machine.appliedIndex() + 1)
      if (entries.length === 0) break
      await machine.apply(entries.map(toApplied))
    }
    // Taking a snapshot waits for the flush.
    await (await machine.snapshotQueries()).close()
  } finally {
    await machine.close()
  }
}

/** The newest readable configuration in the log. Does not need the state. */
export async function newestConfig(stores: NodeStores, log: LogFormat): Promise<ClusterConfig | undefined> {
  const salvage = new Salvage({ index: Number.POSITIVE_INFINITY, term: 0 })
  const backend = await openBackend(stores, log)
  try {
    await backend.salvage(salvage)
  } finally {
    await backend.close()
  }
  return salvage.config
}

/** Call when the pointer file is missing or damaged. Throws CONDITION_FAILED if a store from a snapshot exists. */
export async function refuseUnnamedState({ kv }: NodeStores, doing: string): Promise<void> {
  const names = ((await kv.list?.()) ?? []).filter((name) => /^state-[1-9]\d*$/.test(name))
  const [first] = names
  if (first === undefined) return
  const which =
    names.length === 1 ? first : `${names.join(' or ')} (copy the directory first: the other one is removed)`
  const remedy = `write its name there, as with "printf ${first} > ${pointerFile}", and run this again`
  throw new StoreError(
    'CONDITION_FAILED',
    `${doing}: file ${pointerFile} is missing or damaged, and the state is in ${which}: ${remedy}`,
  )
}

/**
 * Rebuilds a damaged or missing identity: incarnations from the hard state, the node id from the log's configuration.
 * Recovery resets the other fields anyway. Throws CORRUPT if either source is unreadable.
 */
export async function rebuildIdentity(stores: NodeStores, doing: string): Promise<Identity> {
  const owner = await slotOwner(stores.files)
  const inSegments = (await (await stores.segments()).list()).length > 0
  const log: LogFormat = inSegments ? logFormats.segments : logFormats.level
  const config = await newestConfig(stores, log)
  const self = config?.members.find(({ incarnation }) => incarnation === owner?.incarnation)
  if (owner === undefined || config === undefined || self === undefined) {
    throw new StoreError(
      'CORRUPT',
      `${doing}: ${metaIdentityName} is damaged or missing, and it cannot be rebuilt from the hard state and log: restore a backup`,
    )
  }
  return { ...newIdentity(self.id, owner.incarnation, isWitness(self.role)), ...owner, config, ready: true, log }
}

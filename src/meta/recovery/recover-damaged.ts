/**
 * What `meta recover --drop-damaged` makes do with when log or identity of the last copy of the metadata are damaged.
 *
 * The state holds everything that was carried out, so a log can begin anew behind it. What is intact of the old log after that
 * is carried out first: from then on the state has it, and a recovery that is repeated needs the damaged log no more.
 */

import { isStoreError, StoreError } from '../../model/errors.ts'
import type { AppliedRecord } from '../../core/meta/schema/records.ts'
import { isWitness } from '../../core/raft/membership/membership.ts'
import type { ClusterConfig, Entry } from '../../core/raft/types.ts'
import { metaIdentityName } from '../../model/identity-names.ts'
import { slotOwner } from '../wal/hard-state.ts'
import { type Identity, type LogFormat, logFormats, newIdentity } from '../common/identity.ts'
import { beginLog, type NodeStores, openPlace } from '../wal/backend.ts'
import { Salvage } from '../wal/salvage.ts'
import type { LogPlace, RaftLog, RecoveredLog } from '../wal/types.ts'
import { createMachine, pointerFile } from '../state/machine.ts'
import { openLog } from '../raft/boot.ts'
import { toApplied } from '../raft/pipelines.ts'

/** Entries that are carried out at a time. */
const groupEntries = 1024

/** The log of a survivor, as its recovery goes on with it. */
export interface SurvivorLog {
  readonly recovered: RecoveredLog
  /** What is damaged and given up; undefined when nothing is. */
  readonly damage: string | undefined
  /** The log to write to. A damaged one is replaced before it resolves; `copy` is where it is kept. */
  readonly renew: () => Promise<{ readonly store: RaftLog; readonly copy: string | undefined }>
}

/** True when a part of a directory is damaged, of which another may know the same. */
export function isDamage(error: unknown): error is StoreError {
  return isStoreError(error) && (error.code === 'CORRUPT' || error.code === 'DATA_LOST')
}

/** What an error found, without its advice to remove the member: that would end the last copy. */
export function findingOf({ message }: StoreError): string {
  return message.split(': remove this')[0] as string
}

/** Opens the log behind a state at `applied`. A damaged one is refused unless `dropDamaged`. */
export async function openSurvivorLog(
  stores: NodeStores,
  place: LogPlace,
  identity: Identity,
  applied: AppliedRecord,
  dropDamaged: boolean,
): Promise<SurvivorLog> {
  try {
    const { store, recovered } = await openLog(place, applied.index, 0)
    return { recovered, damage: undefined, renew: () => Promise.resolve({ store, copy: undefined }) }
  } catch (error) {
    if (!dropDamaged || !isDamage(error)) throw error
    const salvage = new Salvage(applied)
    await place.salvage(salvage)
    const { entries } = salvage
    const { index, term } = entries.at(-1) ?? applied
    const base = { index, term, config: { index, config: salvage.config ?? identity.config } }
    const hardState = { term: Math.max(term, salvage.term), vote: '' }
    const nothing = { baseChain: 0, commit: 0, termRuns: [], configs: [], tail: [], installing: undefined, cut: 0 }
    return {
      recovered: { ...nothing, hardState, base, lastIndex: index },
      damage: `${findingOf(error)}: ${keptOf(applied.index, index, salvage.last)}`,
      renew: async () => {
        await carryOut(stores, async (first) => {
          const at = entries.findIndex((entry) => entry.index === first)
          return at === -1 ? [] : entries.slice(at, at + groupEntries)
        })
        const copy = await place.setAside()
        return { store: await beginLog(place, base), copy }
      },
    }
  }
}

function keptOf(applied: number, kept: number, last: number): string {
  const intact = kept > applied ? `, and those up to ${kept} are intact` : ''
  const lost =
    last > kept
      ? `entries ${kept + 1} to ${last} are lost`
      : `whatever came after entry ${kept} is lost, if anything did`
  return `the state has all entries up to ${applied}${intact}; ${lost}`
}

/** Brings the state forward, by what `from` gives of the entries from `first` on, until there are none; on disk when it resolves. */
export async function carryOut(stores: NodeStores, from: (first: number) => Promise<readonly Entry[]>): Promise<void> {
  const machine = createMachine(stores)
  await machine.open()
  try {
    for (;;) {
      const entries = await from(machine.appliedIndex() + 1)
      if (entries.length === 0) break
      await machine.apply(entries.map(toApplied))
    }
    // An image waits until all of it is written.
    await (await machine.snapshotQueries()).close()
  } finally {
    await machine.close()
  }
}

/** The newest configuration that can be read of the log, whatever the state is like. */
export async function newestConfig(stores: NodeStores, log: LogFormat): Promise<ClusterConfig | undefined> {
  const salvage = new Salvage({ index: Number.POSITIVE_INFINITY, term: 0 })
  const place = await openPlace(stores, log)
  try {
    await place.salvage(salvage)
  } finally {
    await place.close()
  }
  return salvage.config
}

/** Throws CONDITION_FAILED when there are states that came by snapshots: to be called when the file that names one of them says nothing. */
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
 * The identity that a damaged or missing file had. The slots of the hard state say whose the directory is, the configuration in the log
 * knows the name of that member; what else there was ends with the recovery. Throws CORRUPT when one of the two is silent.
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
      `${doing}: ${metaIdentityName} is damaged or missing, and hard state and log do not say any more whose the directory is: restore a backup`,
    )
  }
  return { ...newIdentity(self.id, owner.incarnation, isWitness(self.role)), ...owner, config, ready: true, log }
}

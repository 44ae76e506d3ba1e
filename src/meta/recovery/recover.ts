/**
 * `holdfast meta recover`: makes a new cluster of one member from the directory of one survivor, when the majority of the
 * old one is gone for good (docs/RULES.md, rule 2). Offline: the stores' locks refuse a node that runs.
 *
 * Everything intact in the survivor's log is kept, whether or not it is known to have been committed; what only the lost
 * members had is lost, and nothing that they may have given out is given out again (id-gap.ts). The cluster's incarnation rises,
 * so that nothing of the old members is heard or believed again, and the term rises, so that no entry of the new cluster can
 * be mistaken for one of theirs.
 * Order, each step durable before the next, and the whole repeatable after a crash anywhere: the intent with term, index and
 * incarnation in the identity; in the state, that it was recovered; of a damaged log, if that is allowed, what is intact of it in
 * the state, then the log out of the way, then a new one that begins behind the state; the rest of the log in the state, then state
 * and log far beyond it; the hard-state slot of the new term and incarnation; a configuration entry with this member alone, in
 * the log; the identity of the new incarnation. A node refuses to start between the first and the last. The slots may be damaged
 * or behind: the new term is above all that is known, and the new incarnation above all terms.
 */

import { emptyBytes, toHex } from '../../base/bytes.ts'
import { decode, encode } from '../../base/schema.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { StoreError } from '../../model/errors.ts'
import { incarnationMax } from '../../model/fence.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { KvMended } from '../../ports/kv.ts'
import { type AppliedRecord, clusterRecord, type NodeRecord } from '../../core/meta/schema/records.ts'
import { encodeConfig } from '../../core/raft/messages.ts'
import type { ClusterConfig, ConfigAt, Entry, Member, MemberRole, SnapshotMark } from '../../core/raft/types.ts'
import { metaIdentityName } from '../../model/identity-names.ts'
import { HardStateSlots, slotOwner } from '../wal/hard-state.ts'
import { type Identity, type LogFormat, noRecovery, readIdentity, writeIdentity } from '../common/identity.ts'
import { clusterLost, type Leap, leapAhead, leapOver, recoveryLeap } from './id-gap.ts'
import { type NodeStores, openPlace } from '../wal/backend.ts'
import type { RaftLog, RecoveredLog } from '../wal/types.ts'
import { createMachine, currentState } from '../state/machine.ts'
import {
  carryOut,
  findingOf,
  isDamage,
  newestConfig,
  openSurvivorLog,
  rebuildIdentity,
  refuseUnnamedState,
  type SurvivorLog,
} from './recover-damaged.ts'
import { mendedFile, mendState } from '../state/corruption-check.ts'

/** A process that is paused or busy `does not answer`: it is there, and would go on. */
export type Presence = 'runs' | 'does not answer'

/** What of the cluster is at an address; undefined: nothing. */
export type PresenceAt = (address: string, clusterId: string) => Promise<Presence | undefined>

export interface RecoverOptions {
  /** The node whose directory it must be. */
  readonly expect?: NodeId
  /** Where the node will be reached; what the cluster knew when absent. */
  readonly addresses?: readonly string[]
  /** Looks for the other members; absent: nobody does. */
  readonly presenceAt?: PresenceAt
  /** Called with the addresses of the storage nodes and the id of their cluster before anything is written; may refuse by throwing. */
  readonly checkStorage?: (addresses: readonly string[], clusterId: string) => Promise<void>
  /** Goes on without what is damaged of log and identity. (Of the state: `mendMeta`, before.) */
  readonly dropDamaged?: boolean
}

/** What a directory holds, for an operator who has to choose among survivors: the higher (lastTerm, lastIndex) has more. */
export interface SurvivorReport {
  readonly node: NodeId
  readonly clusterId: string
  /** Incarnation of the cluster, before a recovery or as it made it. */
  readonly clusterIncarnation: number
  readonly term: number
  /** Last entry of the old cluster that is there, and its term. */
  readonly lastIndex: number
  readonly lastTerm: number
  /** Entries up to here are known to have been committed; later ones are kept too, and may be news to clients. */
  readonly committedIndex: number
  /** Last entry that the state on disk holds; later ones are applied at the next start. */
  readonly appliedIndex: number
  /** Part this member had in the old cluster: of a learner or a removed member less is known to be complete. */
  readonly role: MemberRole | 'removed'
  /** The other members of the old cluster, to be left behind. Whatever they acknowledged after `lastIndex` is lost. */
  readonly membersLost: readonly NodeId[]
  /** What is damaged beside the state and was, or would be, given up: a line each. */
  readonly damaged: readonly string[]
  /** Where that is kept as it was. */
  readonly copies: readonly string[]
}

/** Everything verified that is in a directory; the log is open. */
interface Survivor {
  readonly identity: Identity
  readonly slots: HardStateSlots
  /** The identity file as it is, when it is damaged; nothing when it is missing. */
  readonly badIdentity: Uint8Array | undefined
  readonly log: SurvivorLog
  /** The incarnation of the cluster that the recovery makes, and what it leaves out. */
  readonly clusterIncarnation: number
  readonly leap: Leap
  /** Where the entry of the recovery goes. */
  readonly index: number
  /** An earlier attempt has written term, index and incarnation down. */
  readonly isBegun: boolean
  readonly appliedIndex: number
  /** Addresses of the storage nodes. */
  readonly storage: readonly string[]
  readonly hardTerm: number
}

/** What recovery would start from. Changes nothing but a torn tail and a lock that does not open; rejects as `recoverMeta` does. */
export function inspectMeta(stores: NodeStores, options: RecoverOptions = {}): Promise<SurvivorReport> {
  return withSurvivor(stores, options, async (survivor) => {
    const { identity, hardTerm } = survivor
    return reportOf(survivor, identity.clusterIncarnation, hardTerm, [])
  })
}

/**
 * Recovers the directory behind `stores`. Rejects with LOCKED when its node runs, CONDITION_FAILED when there is nothing
 * to recover or another member runs, DATA_LOST or CORRUPT when log or state are damaged. May be repeated until it resolves; once it has, doing it
 * again starts yet another incarnation.
 */
export function recoverMeta(stores: NodeStores, options: RecoverOptions = {}): Promise<SurvivorReport> {
  return withSurvivor(stores, options, async (survivor) => {
    const { identity, slots, log, index, clusterIncarnation } = survivor
    const term = identity.recoveryTerm > 0 ? identity.recoveryTerm : survivor.hardTerm + 1
    if (options.presenceAt !== undefined)
      await refuseBeside(options.presenceAt, identity, configBefore(log.recovered, index).config.members)
    await options.checkStorage?.(survivor.storage, identity.clusterId)
    const copies = await keepIdentity(stores, survivor)
    const intent = { recoveryTerm: term, recoveryIndex: index, recoveryIncarnation: clusterIncarnation }
    if (!survivor.isBegun) await writeIdentity(stores.files, { ...identity, ...intent })
    await stores.files.remove(mendedFile)
    await markRecovered(stores)
    const { store, copy } = await log.renew()
    await takeAhead(stores, store, survivor.leap, {
      index: index - 1,
      term: termBefore(log.recovered, index),
      config: configBefore(log.recovered, index),
    })
    await slots.save({ term, vote: '' })
    const config = alone(survivor, options)
    await appendConfig(store, { index, term, type: 'config', payload: encodeConfig(config) })
    const nothing = { joined: false, joinIndex: 0, ...noRecovery }
    await writeIdentity(stores.files, { ...identity, clusterIncarnation, config, ...nothing })
    return reportOf(survivor, clusterIncarnation, term, copy === undefined ? copies : [...copies, copy])
  })
}

/**
 * Has the state say that it was recovered, before anything more is applied to it: records may be lost, and entries that the log still
 * has must bear that (core/meta/refuse.ts). The incarnation that the recovery makes is higher, and comes by an entry.
 */
async function markRecovered(stores: NodeStores): Promise<void> {
  const kv = await stores.kv.open(await currentState(stores))
  try {
    const stored = kv.getSync(keys.cluster())
    const cluster = stored === undefined ? undefined : decode(clusterRecord, stored)
    if (cluster?.incarnation !== 1) return
    const value = encode(clusterRecord, { ...cluster, incarnation: 2 })
    await kv.batch([{ type: 'put', key: keys.cluster(), value }], { sync: true })
  } finally {
    await kv.close()
  }
}

/** Bytes of the log that are carried out at a time. */
const groupBytes = 1024 * 1024

/**
 * Takes state and log ahead by `leap`, to `mark`. The log is told of it as of an image that is installed, so that whoever opens it after a crash
 * goes on from where the state is. It begins behind the state then: members that come later copy that, with what was written into it
 * offline.
 */
async function takeAhead(stores: NodeStores, store: RaftLog, leap: Leap, mark: SnapshotMark): Promise<void> {
  if (store.baseIndex === mark.index) return
  const { lastIndex } = store
  await carryOut(stores, async (first) => (first > lastIndex ? [] : await store.read(first, lastIndex, groupBytes)))
  await store.beginInstall(mark)
  const kv = await stores.kv.open(await currentState(stores))
  try {
    await leapAhead(kv, leap)
  } finally {
    await kv.close()
  }
  await store.finishInstall(mark, false)
}

/** Keeps a damaged identity beside the one that takes its place; where. */
async function keepIdentity({ files }: NodeStores, { badIdentity }: Survivor): Promise<string[]> {
  if (badIdentity === undefined || badIdentity.length === 0) return []
  const name = `${metaIdentityName}.damaged`
  await files.write(name, badIdentity)
  return [name]
}

/**
 * Refuses while another member of the cluster is there: storage nodes obey the recovered cluster as soon as they hear of it, and
 * a majority that runs after all would be without them.
 */
async function refuseBeside(
  presenceAt: PresenceAt,
  { node, clusterId }: Identity,
  members: readonly Member[],
): Promise<void> {
  const others = members.filter(({ id }) => id !== node)
  const found = await Promise.all(
    others.map(async ({ id, addresses }) => {
      const present = await Promise.all(addresses.map((address) => presenceAt(address, clusterId)))
      const how = present.find((one) => one !== undefined)
      return how === undefined ? [] : [`${id} ${how}`]
    }),
  )
  if (found.flat().length === 0) return
  throw new StoreError(
    'CONDITION_FAILED',
    `${doing}: other members are still there (${found.flat().join(', ')}): start ${node} as it is, or end them first if no majority can be had`,
  )
}

/**
 * The incarnation that a recovery makes after `before`, by a random step: two recoveries from the same state, by mistake or because
 * the first was lost too, make different ones. Storage nodes obey the higher one alone, and each gives out numbers of its own (id-gap.ts).
 * It is above 2, with which the state is marked meanwhile. All steps being the highest, there is room for 31 recoveries; 64 on average.
 */
export function drawIncarnation(entropy: Entropy, before: number): number {
  const next = before + 2 + Number.parseInt(toHex(entropy.bytes(2)), 16)
  if (next <= incarnationMax) return next
  throw new StoreError('CONDITION_FAILED', 'recover the metadata: it was recovered too often: make a new cluster')
}

/**
 * Before a recovery from a survivor whose state is damaged: gives up the records that cannot be read, so that it opens; `dry` only says
 * which, and what is damaged beside them. Other records may then name some that are gone, which apply expects of a recovered cluster (core/meta/refuse.ts).
 */
export async function mendMeta(stores: NodeStores, options: RecoverOptions, dry: boolean): Promise<KvMended> {
  const { identity } = await survivorIdentity(stores, options)
  // Who is refused its recovery later starts the node as it is, which a mended state would not bear.
  if (!dry && options.presenceAt !== undefined) {
    const { members } = (await newestConfig(stores, identity.log as LogFormat)) ?? identity.config
    await refuseBeside(options.presenceAt, identity, members)
  }
  const mended = await mendState(stores, await currentState(stores), dry)
  if (!dry || mended.lost.length === 0) return mended
  return { ...mended, lost: [...mended.lost, ...(await faultOfLog(stores, identity))] }
}

/** What of the log does not open, when the state that it goes with does not either. */
async function faultOfLog(stores: NodeStores, { log }: Identity): Promise<string[]> {
  const place = await openPlace(stores, log as LogFormat)
  try {
    await place.open(0)
    return []
  } catch (error) {
    if (!isDamage(error)) throw error
    return [`${findingOf(error)}: what came after the state is lost, unless it is intact`]
  } finally {
    await place.close()
  }
}

const doing = 'recover the metadata'

async function survivorIdentity(
  stores: NodeStores,
  options: RecoverOptions,
): Promise<Pick<Survivor, 'identity' | 'badIdentity'>> {
  const refuse = (why: string): StoreError => new StoreError('CONDITION_FAILED', `${doing}: ${why}`)
  let badIdentity: Uint8Array | undefined
  const identity = await readIdentity(stores.files, doing).catch(async (error: unknown) => {
    if (options.dropDamaged !== true || !isDamage(error)) throw error
    badIdentity = (await stores.files.read(metaIdentityName)) ?? emptyBytes
    return rebuildIdentity(stores, doing)
  })
  if (identity === undefined || !identity.ready)
    throw refuse('the directory holds no member of a cluster: give another')
  if (identity.witness) throw refuse('a witness holds no data: use the directory of a full member')
  if (options.expect !== undefined && options.expect !== identity.node) {
    throw refuse(`the directory belongs to node ${identity.node}, not ${options.expect}: give its own`)
  }
  await currentState(stores).catch(async (error: unknown) => {
    if (isDamage(error)) await refuseUnnamedState(stores, doing)
    throw error
  })
  return { identity, badIdentity }
}

async function withSurvivor<T>(
  stores: NodeStores,
  options: RecoverOptions,
  work: (survivor: Survivor) => Promise<T>,
): Promise<T> {
  const { dropDamaged = false } = options
  try {
    const { identity, badIdentity } = await survivorIdentity(stores, options)
    const place = await openPlace(stores, identity.log as LogFormat)
    try {
      const clusterIncarnation = await incarnationToMake(stores, identity)
      const slots = await HardStateSlots.open(stores.files, { ...identity, clusterIncarnation }, true)
      const { applied, storage } = await lookAtState(stores)
      const log = await openSurvivorLog(stores, place, identity, applied, dropDamaged)
      const { recovered, damage } = log
      const leap = leapOver(recoveryLeap, clusterIncarnation - identity.clusterIncarnation)
      // One that a program began before 0.2.0 was released leapt less, or not at all: it begins anew.
      const isBegun = identity.recoveryIncarnation > 0 && damage === undefined
      const index = isBegun ? identity.recoveryIndex : recovered.lastIndex + leap.entries + 1
      const lastTerm = termBefore(recovered, recovered.lastIndex + 1)
      const hardTerm = Math.max(slots.value?.term ?? 0, recovered.hardState.term, lastTerm)
      const ahead = { clusterIncarnation, leap, index, isBegun }
      return await work({ identity, badIdentity, slots, log, ...ahead, appliedIndex: applied.index, storage, hardTerm })
    } finally {
      await place.close()
    }
  } catch (error) {
    throw dropDamaged || !isDamage(error) ? error : offerDrop(error)
  }
}

/** The incarnation that the recovery of this directory makes: the same again when it was begun. */
async function incarnationToMake({ files, entropy }: NodeStores, identity: Identity): Promise<number> {
  if (identity.recoveryIncarnation > 0) return identity.recoveryIncarnation
  // One that did not finish, and is not known any more, may have left a higher one there.
  const left = (await slotOwner(files))?.clusterIncarnation ?? 1
  return drawIncarnation(entropy, Math.max(identity.clusterIncarnation, left))
}

/** What is damaged may be the last copy: then the usual advice, to begin with an empty directory, would end it. */
function offerDrop(error: StoreError): StoreError {
  const advice = 'use another survivor or a backup; without either, --drop-damaged shows what can be kept of this one'
  return new StoreError(error.code, `${findingOf(error)}: ${advice}`, { cause: error })
}

function reportOf(
  survivor: Survivor,
  clusterIncarnation: number,
  term: number,
  copies: readonly string[],
): SurvivorReport {
  const { identity, badIdentity, log, index, leap, appliedIndex } = survivor
  const { recovered, damage } = log
  const { node, clusterId } = identity
  const { members } = configBefore(recovered, index).config
  const lastIndex = index - 1 - leap.entries
  const lost =
    badIdentity === undefined ? [] : [`${metaIdentityName}: hard state and log say the same, nothing is lost`]
  return {
    node,
    clusterId,
    clusterIncarnation,
    term,
    lastIndex,
    lastTerm: termBefore(recovered, index),
    committedIndex: Math.min(lastIndex, Math.max(recovered.commit, appliedIndex)),
    appliedIndex: Math.min(lastIndex, appliedIndex),
    role: members.find((member) => member.id === node)?.role ?? 'removed',
    membersLost: members.map((member) => member.id).filter((id) => id !== node),
    damaged: damage === undefined ? lost : [...lost, damage],
    copies,
  }
}

/** Where a storage node of the cluster is. One that was removed may serve another cluster there by now. */
export function placesOf({ mode, addresses }: Pick<NodeRecord, 'mode' | 'addresses'>): readonly string[] {
  return mode === 'decommissioned' ? [] : addresses
}

/** Opens the state as a start does, which verifies it, and closes it again. */
async function lookAtState(
  stores: NodeStores,
): Promise<Pick<Survivor, 'storage'> & { readonly applied: AppliedRecord }> {
  const machine = createMachine(stores)
  await machine.open()
  try {
    if (machine.appliedIndex() === 0) await refuseUnnamedState(stores, doing)
    const { queries } = machine
    const nodes = await queries.nodes()
    // The first command founds the cluster: whatever else is in a state, its record has to be.
    const isFounded = nodes.length > 0 || (await queries.buckets('', 1)).length > 0
    if (isFounded && (await queries.cluster()) === undefined) throw clusterLost()
    return { applied: machine.applied(), storage: nodes.flatMap(({ record }) => placesOf(record)) }
  } finally {
    await machine.close()
  }
}

/** Term of the last entry before `index`. */
function termBefore({ termRuns, base }: RecoveredLog, index: number): number {
  return termRuns.findLast((run) => run.first < index)?.term ?? base.term
}

/** The configuration in force before the recovery's own entry. */
function configBefore(recovered: RecoveredLog, index: number): ConfigAt {
  return recovered.configs.findLast((item) => item.index < index) ?? recovered.base.config
}

/** The configuration with the survivor and nobody else. */
function alone({ identity, log, index }: Survivor, options: RecoverOptions): ClusterConfig {
  const { node: id, incarnation } = identity
  const known = configBefore(log.recovered, index).config.members.find((member) => member.id === id)?.addresses
  const addresses = options.addresses ?? known ?? []
  return { members: [{ id, incarnation, addresses, role: 'voter' }], outgoing: [] }
}

/** Writes the entry unless an earlier attempt has, and has the watermark vouch for it. */
export async function appendConfig(store: RaftLog, entry: Entry): Promise<void> {
  if (store.lastIndex < entry.index) {
    await store.append(undefined, [entry], { term: entry.term, vote: '' }, entry.index)
  }
  await store.closeWatermark(entry.index)
}

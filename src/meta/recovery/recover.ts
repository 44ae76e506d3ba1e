/**
 * `holdfast meta recover`: turns one survivor's directory into a single-member cluster after the majority is
 * permanently lost (docs/RULES.md, rule 2). It runs offline; the store locks exclude a running node.
 *
 * Every intact log entry is kept, committed or not. Entries that only the lost members had are gone, but their ids are
 * never reused (id-gap.ts). A new cluster incarnation fences the old members, and a new term separates new entries from
 * theirs. The hard state may be damaged or stale: the new term exceeds all known terms, and incarnations outrank terms.
 *
 * Each step is durable before the next. After a crash the command can be repeated; until then the node will not start.
 * 1. Write the intent (term, index, incarnation) to the identity, and mark the state as recovered.
 * 2. If the log is damaged and may be dropped: apply its intact entries, move it aside, and start a new log.
 * 3. Apply the rest of the log, then advance state and log by the id gap.
 * 4. Write the new hard state, a configuration entry with only this member, and the final identity.
 */

import { emptyBytes, toHex } from '../../base/bytes.ts'
import { decode, encode } from '../../base/schema.ts'
import type { AccessRecord } from '../../core/meta/schema/access-records.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { StoreError } from '../../model/errors.ts'
import { incarnationMax } from '../../model/fence.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { KvRepairResult } from '../../ports/kv.ts'
import { type AppliedRecord, clusterRecord, type NodeRecord } from '../../core/meta/schema/records.ts'
import { encodeConfig } from '../../core/raft/messages.ts'
import type { ClusterConfig, ConfigAt, Entry, Member, MemberRole, SnapshotMark } from '../../core/raft/types.ts'
import { metaIdentityName } from '../../model/identity-names.ts'
import { HardStateSlots, slotOwner } from '../wal/hard-state.ts'
import { type Identity, type LogFormat, noRecovery, readIdentity, writeIdentity } from '../common/identity.ts'
import { clusterLost, type IdGap, applyIdGap, idGapFor, recoveryIdGap } from './id-gap.ts'
import { type NodeStores, openBackend } from '../wal/backend.ts'
import type { RaftLog, RecoveredLog } from '../wal/types.ts'
import { createMachine, currentState } from '../state/machine.ts'
import {
  applyEntries,
  findingOf,
  isDamage,
  newestConfig,
  openSurvivorLog,
  rebuildIdentity,
  refuseUnnamedState,
  type SurvivorLog,
} from './recover-damaged.ts'
import { refuseCorruptState, repairedMarkerFile, repairState } from '../state/corruption-check.ts'

/** `does not answer`: the process exists but is paused or busy, and may resume. */
export type Presence = 'runs' | 'does not answer' | 'answers and requires a certificate'

/** Probes an address for a member of the cluster. Undefined if there is none. */
export type PresenceAt = (address: string, clusterId: string) => Promise<Presence | undefined>

export interface RecoverOptions {
  /** The node whose directory it must be. */
  readonly expect?: NodeId
  /** The node's new addresses. Defaults to those in the configuration. */
  readonly addresses?: readonly string[]
  /** Probes the other members. If absent, they are not checked. */
  readonly presenceAt?: PresenceAt
  /** Called with the storage nodes' addresses and the cluster id before any write. May throw to refuse. */
  readonly checkStorage?: (addresses: readonly string[], clusterId: string) => Promise<void>
  /** Called with the state's security settings before any write. May throw to refuse. */
  readonly checkAccess?: (access: AccessRecord) => void
  /** Drops the damaged parts of log and identity. For a damaged state, call `repairMeta` first. */
  readonly dropDamaged?: boolean
}

/** Describes a directory, so that an operator can choose the survivor with the highest (lastTerm, lastIndex). */
export interface SurvivorReport {
  readonly node: NodeId
  readonly clusterId: string
  /** The cluster incarnation: the old one when inspecting, the new one after a recovery. */
  readonly clusterIncarnation: number
  readonly term: number
  /** Last entry of the old cluster that is there, and its term. */
  readonly lastIndex: number
  readonly lastTerm: number
  /** Last index known to be committed. Later entries are kept too, although clients may not expect them. */
  readonly committedIndex: number
  /** Last entry that the state on disk holds; later ones are applied at the next start. */
  readonly appliedIndex: number
  /** This member's role in the old cluster. A learner or removed member is more likely to lack entries. */
  readonly role: MemberRole | 'removed'
  /** The other members of the old cluster, to be left behind. Whatever they acknowledged after `lastIndex` is lost. */
  readonly membersLost: readonly NodeId[]
  /** One line for each damaged part, other than the state, that was or would be dropped. */
  readonly damaged: readonly string[]
  /** Where the damaged originals are kept. */
  readonly copies: readonly string[]
}

/** The verified contents of a directory, with the log open. */
interface Survivor {
  readonly identity: Identity
  readonly slots: HardStateSlots
  /** The contents of a damaged identity file; empty if the file is missing. */
  readonly badIdentity: Uint8Array | undefined
  readonly log: SurvivorLog
  /** The new cluster incarnation, and its id gap. */
  readonly clusterIncarnation: number
  readonly gap: IdGap
  /** Index of the recovery's configuration entry. */
  readonly index: number
  /** An earlier attempt already stored term, index and incarnation. */
  readonly isBegun: boolean
  readonly appliedIndex: number
  /** Addresses of the storage nodes. */
  readonly storage: readonly string[]
  readonly hardTerm: number
}

/** Dry run of `recoverMeta`. It only cuts off a torn tail and recreates a damaged lock store. */
export function inspectMeta(stores: NodeStores, options: RecoverOptions = {}): Promise<SurvivorReport> {
  return withSurvivor(stores, options, async (survivor) => {
    const { identity, hardTerm } = survivor
    return reportOf(survivor, identity.clusterIncarnation, hardTerm, [])
  })
}

/**
 * Recovers the directory. Rejects with LOCKED if its node is running, CONDITION_FAILED if there is nothing to recover
 * or another member is running, and DATA_LOST or CORRUPT if log or state are damaged. Safe to retry until it resolves.
 * A call after that creates another incarnation.
 */
export function recoverMeta(stores: NodeStores, options: RecoverOptions = {}): Promise<SurvivorReport> {
  return withSurvivor(stores, options, async (survivor) => {
    const { identity, slots, log, index, clusterIncarnation } = survivor
    const term = identity.recoveryTerm > 0 ? identity.recoveryTerm : survivor.hardTerm + 1
    if (options.presenceAt !== undefined)
      await refuseIfMembersAlive(options.presenceAt, identity, configBefore(log.recovered, index).config.members)
    await options.checkStorage?.(survivor.storage, identity.clusterId)
    const copies = await keepIdentity(stores, survivor)
    const intent = { recoveryTerm: term, recoveryIndex: index, recoveryIncarnation: clusterIncarnation }
    if (!survivor.isBegun) await writeIdentity(stores.files, { ...identity, ...intent })
    await stores.files.remove(repairedMarkerFile)
    await markRecovered(stores)
    const { store, copy } = await log.renew()
    await advanceByGap(stores, store, survivor.gap, {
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
 * Marks the state as recovered before more entries are applied, so that they tolerate lost records
 * (core/meta/refuse.ts). A later entry sets the real, higher incarnation.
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

/** Bytes of entries applied per batch. */
const groupBytes = 1024 * 1024

/**
 * Advances state and log by the id gap, to `mark`. The log treats this as a snapshot install, which makes it
 * crash-safe. The log then starts after the state, so new members receive the offline changes in a snapshot.
 */
async function advanceByGap(stores: NodeStores, store: RaftLog, gap: IdGap, mark: SnapshotMark): Promise<void> {
  if (store.baseIndex === mark.index) return
  const { lastIndex } = store
  await applyEntries(stores, async (first) => (first > lastIndex ? [] : await store.read(first, lastIndex, groupBytes)))
  await store.beginInstall(mark)
  const kv = await stores.kv.open(await currentState(stores))
  try {
    await applyIdGap(kv, gap)
  } finally {
    await kv.close()
  }
  await store.finishInstall(mark, false)
}

/** Saves a copy of a damaged identity file and returns its name. */
async function keepIdentity({ files }: NodeStores, { badIdentity }: Survivor): Promise<string[]> {
  if (badIdentity === undefined || badIdentity.length === 0) return []
  const name = `${metaIdentityName}.damaged`
  await files.write(name, badIdentity)
  return [name]
}

/**
 * Refuses while another member is alive. Storage nodes follow the recovered cluster as soon as they see it, so a
 * majority that survived after all would lose them.
 */
async function refuseIfMembersAlive(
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
    `${doing}: other members are still there (${found.flat().join(', ')}): start ${node} as it is, or stop them first if a majority cannot be restored`,
  )
}

/**
 * Picks the next cluster incarnation by a random step, so that two recoveries from the same state differ. Storage nodes
 * follow only the higher one, and each allocates its own ids (id-gap.ts). The result is above 2, the value that
 * `markRecovered` uses. There is room for 31 recoveries at worst, and 64 on average.
 */
export function drawIncarnation(entropy: Entropy, before: number): number {
  const next = before + 2 + Number.parseInt(toHex(entropy.bytes(2)), 16)
  if (next <= incarnationMax) return next
  throw new StoreError('CONDITION_FAILED', 'recover the metadata: it was recovered too often: make a new cluster')
}

/**
 * Before recovering from a damaged state: drops its unreadable records, so that it opens. `dry` only lists them and any
 * log damage. Apply tolerates the resulting dangling references in a recovered cluster (core/meta/refuse.ts).
 */
export async function repairMeta(stores: NodeStores, options: RecoverOptions, dry: boolean): Promise<KvRepairResult> {
  const { identity } = await survivorIdentity(stores, options)
  // Check now: if recovery is refused later, the operator must be able to start the node with its state unchanged.
  if (!dry && options.presenceAt !== undefined) {
    const { members } = (await newestConfig(stores, identity.log as LogFormat)) ?? identity.config
    await refuseIfMembersAlive(options.presenceAt, identity, members)
  }
  const repaired = await repairState(stores, await currentState(stores), dry)
  if (!dry || repaired.lost.length === 0) return repaired
  return { ...repaired, lost: [...repaired.lost, ...(await faultOfLog(stores, identity))] }
}

/** Describes damage to the log, for when the state does not open either. */
async function faultOfLog(stores: NodeStores, { log }: Identity): Promise<string[]> {
  const backend = await openBackend(stores, log as LogFormat)
  try {
    await backend.open(0)
    return []
  } catch (error) {
    if (!isDamage(error)) throw error
    return [`${findingOf(error)}: entries not yet applied to the state are lost unless they are intact`]
  } finally {
    await backend.close()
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
    throw refuse('the directory holds no member of a cluster: use another directory')
  if (identity.witness) throw refuse('a witness holds no data: use the directory of a full member')
  if (options.expect !== undefined && options.expect !== identity.node) {
    throw refuse(
      `the directory belongs to node ${identity.node}, not ${options.expect}: use the directory of that node`,
    )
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
    const backend = await openBackend(stores, identity.log as LogFormat)
    try {
      const clusterIncarnation = await incarnationToMake(stores, identity)
      const slots = await HardStateSlots.open(stores.files, { ...identity, clusterIncarnation }, true)
      const { applied, storage, access } = await inspectState(stores)
      options.checkAccess?.(access)
      const log = await openSurvivorLog(stores, backend, identity, applied, dropDamaged)
      const { recovered, damage } = log
      const gap = idGapFor(recoveryIdGap, clusterIncarnation - identity.clusterIncarnation)
      // A recovery begun by a version before the 0.2.0 release used a smaller gap or none, so it starts over.
      const isBegun = identity.recoveryIncarnation > 0 && damage === undefined
      const index = isBegun ? identity.recoveryIndex : recovered.lastIndex + gap.entries + 1
      const lastTerm = termBefore(recovered, recovered.lastIndex + 1)
      const hardTerm = Math.max(slots.value?.term ?? 0, recovered.hardState.term, lastTerm)
      const ahead = { clusterIncarnation, gap: gap, index, isBegun }
      return await work({ identity, badIdentity, slots, log, ...ahead, appliedIndex: applied.index, storage, hardTerm })
    } finally {
      await backend.close()
    }
  } catch (error) {
    throw dropDamaged || !isDamage(error) ? error : offerDrop(error)
  }
}

/** The new cluster incarnation. A resumed recovery keeps the one it stored. */
async function incarnationToMake({ files, entropy }: NodeStores, identity: Identity): Promise<number> {
  if (identity.recoveryIncarnation > 0) return identity.recoveryIncarnation
  // An unfinished recovery whose intent was lost may have left a higher incarnation in the hard state.
  const left = (await slotOwner(files))?.clusterIncarnation ?? 1
  return drawIncarnation(entropy, Math.max(identity.clusterIncarnation, left))
}

/** Replaces the usual advice to start with an empty directory, which could destroy the last copy. */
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
  const { identity, badIdentity, log, index, gap, appliedIndex } = survivor
  const { recovered, damage } = log
  const { node, clusterId } = identity
  const { members } = configBefore(recovered, index).config
  const lastIndex = index - 1 - gap.entries
  const lost =
    badIdentity === undefined
      ? []
      : [`${metaIdentityName}: can be rebuilt from the hard state and log, nothing is lost`]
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

/** A storage node's addresses. None for a removed node, which may serve another cluster by now. */
export function storageAddressesOf({ mode, addresses }: Pick<NodeRecord, 'mode' | 'addresses'>): readonly string[] {
  return mode === 'decommissioned' ? [] : addresses
}

/** Opens the state as a start does, which verifies it, and closes it again. */
async function inspectState(
  stores: NodeStores,
): Promise<Pick<Survivor, 'storage'> & { readonly applied: AppliedRecord; readonly access: AccessRecord }> {
  // This is the last copy, so the operator must learn of all its damage now.
  await refuseCorruptState(stores, await currentState(stores), Number.POSITIVE_INFINITY)
  const machine = createMachine(stores)
  await machine.open()
  try {
    if (machine.appliedIndex() === 0) await refuseUnnamedState(stores, doing)
    const { queries } = machine
    const nodes = await queries.nodes()
    // The first command creates the cluster record, so any non-empty state must have it.
    const isFounded = nodes.length > 0 || (await queries.buckets('', 1)).length > 0
    if (isFounded && (await queries.cluster()) === undefined) throw clusterLost()
    const storage = nodes.flatMap(({ record }) => storageAddressesOf(record))
    return { applied: machine.applied(), storage, access: machine.points.access() }
  } finally {
    await machine.close()
  }
}

/** The security settings of a recovered directory. Its state now includes the entries that only the log had. */
export async function recoveredAccess(stores: NodeStores): Promise<AccessRecord> {
  return (await inspectState(stores)).access
}

/** Term of the last entry before `index`. */
function termBefore({ termRuns, base }: RecoveredLog, index: number): number {
  return termRuns.findLast((run) => run.first < index)?.term ?? base.term
}

/** The configuration that was active before the recovery's entry. */
function configBefore(recovered: RecoveredLog, index: number): ConfigAt {
  return recovered.configs.findLast((item) => item.index < index) ?? recovered.base.config
}

/** The configuration with only the survivor. */
function alone({ identity, log, index }: Survivor, options: RecoverOptions): ClusterConfig {
  const { node: id, incarnation } = identity
  const known = configBefore(log.recovered, index).config.members.find((member) => member.id === id)?.addresses
  const addresses = options.addresses ?? known ?? []
  return { members: [{ id, incarnation, addresses, role: 'voter' }], outgoing: [] }
}

/** Appends the entry, unless an earlier attempt did, and advances the watermark over it. */
export async function appendConfig(store: RaftLog, entry: Entry): Promise<void> {
  if (store.lastIndex < entry.index) {
    await store.append(undefined, [entry], { term: entry.term, vote: '' }, entry.index)
  }
  await store.closeWatermark(entry.index)
}

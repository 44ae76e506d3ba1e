/**
 * Wires up a running replicator: log, core, transport, pipelines, snapshots, members. host.ts starts and stops them.
 */

import { utf8 } from '../../base/bytes.ts'
import { reportMachine } from '../../model/disks/machine.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import type { MetaConfig } from '../../config/types.ts'
import type { Message } from '../../core/raft/messages.ts'
import { idleHeartbeatTicks } from '../../core/raft/idle.ts'
import { isWitness } from '../../core/raft/membership/membership.ts'
import { Raft } from '../../core/raft/raft.ts'
import type { ClusterConfig, Entry, Member, RaftLimits } from '../../core/raft/types.ts'
import type { Formation } from '../peers/formation.ts'
import { type Identity, type LogFormat, logFormats } from '../common/identity.ts'
import { divergedFile } from '../common/repair-files.ts'
import type { LinkIdentity } from '../peers/link-identity.ts'
import type { NodeStores } from '../wal/backend.ts'
import type { RaftLog } from '../wal/types.ts'
import type { PeerInfo } from '../peers/peer-table.ts'
import { bootRaft } from './boot.ts'
import { Contact } from './contact.ts'
import { type Checkpoint, Digests } from './digests.ts'
import { Pipelines } from './pipelines.ts'
import { Members } from './members.ts'
import type { SpaceWatch } from './free-space.ts'
import { reportedIndex, retainedAfter } from '../../core/raft/log/retention.ts'
import { Snapshots } from './snapshots.ts'
import { Transport } from '../peers/transport.ts'
import type { AppliedReply, StateMachine } from '../common/types.ts'
import { WitnessMachine } from '../state/witness-machine.ts'
import { PeerHistories } from '../peers/peer-histories.ts'

/** The parts that exist only while the node runs. */
export interface Running {
  readonly core: Raft
  readonly store: RaftLog
  readonly transport: Transport
  readonly self: LinkIdentity
  readonly pipelines: Pipelines
  readonly snapshots: Snapshots
  readonly members: Members
  readonly contact: Contact
  readonly digests: Digests
  readonly histories: PeerHistories | undefined
  /** Looks up `id` in the active configuration. */
  memberOf(id: NodeId): Member | undefined
  /** All members but this node. */
  others(): NodeId[]
  /** Voters that hold the full state. */
  fullMembers(): NodeId[]
}

export interface LaunchHost {
  readonly env: Env
  readonly stores: NodeStores
  readonly machine: StateMachine | undefined
  readonly config: MetaConfig
  readonly limits: RaftLimits
  readonly formation: Formation
  readonly signal: AbortSignal
  version(): number
  news(): PeerInfo
  readonly space: Pick<SpaceWatch, 'spareBytes'>
  /** The last entry of each reader of the log that is no member. */
  readers(firstBase: number): readonly number[]
  notLeader(): StoreError
  use(step: (core: Raft) => void): void
  pump(): void
  receive(messages: readonly Message[]): void
  applied(entries: readonly Entry[], results: readonly AppliedReply[]): void
  /** True after a fatal error. */
  failed(): boolean
  /** True after a fatal error or a stop. */
  stopped(): boolean
  fatal(error: unknown): Error
}

/** Opens the log of a formed node and creates the parts, without starting them. */
export async function launch(host: LaunchHost): Promise<Running> {
  const { env, stores, config, limits, formation } = host
  const identity = formedIdentity(formation)
  const { witness } = config
  const durable = witness ? undefined : host.machine?.durableIndex()
  if (durable === undefined && !witness) throw new StoreError('INTERNAL', 'start raft: a full member has a state')
  const format = logFormat(host, identity)
  const { store, slots, start, cut, moved } = await bootRaft(stores, formation, durable, limits.cacheBytes, format)
  if (moved) env.log.info('moved the raft log into segment files', { last: start.lastIndex })
  if (cut > 0) env.log.warn('cut a torn tail off the raft log', { entries: cut, last: start.lastIndex })
  const machine = witness || host.machine === undefined ? new WitnessMachine(start.applied) : host.machine
  machine.onFailure((error) => host.fatal(error))
  const { electionTicks, electionSpreadTicks, heartbeatTicks, leaseReads } = config.raft
  const seed = Math.floor(env.entropy.unit() * 0x1_0000_0000)
  const idleTicks = idleHeartbeatTicks(heartbeatTicks, electionTicks)
  const times = { electionTicks, electionSpreadTicks, heartbeatTicks, idleHeartbeatTicks: idleTicks, leaseReads }
  const newest = start.configs.at(-1)?.config ?? start.base.config.config
  const own = newest.members.find((member) => member.id === config.id)
  const others = newest.members.flatMap(({ id, addresses }) => {
    const address = config.peers.find((peer) => peer.id === id)?.address ?? addresses[0]
    // A directory on its first start cannot have a running copy.
    return id === config.id || address === undefined || !identity.ready ? [] : [{ id, address }]
  })
  await formation.checkAlone(own?.addresses ?? [], others).catch(async (error: unknown) => {
    await store.close()
    throw error
  })
  const clusterVersion = Math.max(host.version(), isPlain(newest) ? 1 : 2)
  const { incarnation } = identity
  const core = new Raft({ ...start, ...times, id: config.id, incarnation, limits, seed, clusterVersion })
  return join(host, identity, { core, store, slots, machine, firstBase: start.base.index })
}

function formedIdentity(formation: Formation): Identity {
  const { identity } = formation
  if (identity === undefined || identity.clusterId === '') throw new StoreError('INTERNAL', 'start raft: not formed')
  return identity
}

/**
 * Chooses the log backend. LevelDB is used while a downgrade to Holdfast 0.1 must stay possible: at cluster version 1,
 * unless every member reported support for version 2 at formation.
 */
function logFormat({ version, formation }: LaunchHost, identity: Identity): LogFormat {
  const noDowngrade = version() >= 2 || identity.witness || identity.joined
  return noDowngrade || (!identity.ready && formation.allSupport(2)) ? logFormats.segments : logFormats.level
}

/** True if all members are voters, which is all that cluster version 1 supports. */
function isPlain(config: ClusterConfig): boolean {
  return config.outgoing.length === 0 && config.members.every((member) => member.role === 'voter')
}

type Opened = Pick<Running, 'core' | 'store'> &
  Pick<Awaited<ReturnType<typeof bootRaft>>, 'slots'> & { readonly machine: StateMachine; readonly firstBase: number }

function join(host: LaunchHost, identity: Identity, opened: Opened): Running {
  const { env, config, limits, signal } = host
  const { core, store, slots, machine } = opened
  const { node, incarnation, clusterId, clusterIncarnation } = identity
  const self: LinkIdentity = { node, incarnation, clusterId, clusterIncarnation }
  const digests = new Digests()
  const membersNow = (): readonly Member[] => core.config.config.members
  const memberOf = (id: NodeId): Member | undefined => membersNow().find((member) => member.id === id)
  const others = (): NodeId[] => membersNow().flatMap((member) => (member.id === node ? [] : [member.id]))
  const fullMembers = (): NodeId[] => membersNow().flatMap((member) => (member.role === 'voter' ? [member.id] : []))
  // Prefer the configured address: the operator chose it for traffic between meta nodes.
  const addressesOf = (id: NodeId): readonly string[] => {
    const configured = config.peers.filter((peer) => peer.id === id).map((peer) => peer.address)
    return [...new Set([...configured, ...(memberOf(id)?.addresses ?? [])])]
  }
  const checkDivergence = (): void => stopIfDiverged(host, { self, digests, pipelines, fullMembers })
  const histories = historiesOf(env, opened)
  const transport = new Transport(env, self, config.advertise, {
    location: { machine: reportMachine(config), zone: config.zone, filesystem: config.filesystem },
    histories,
    incarnationOf: (id) => memberOf(id)?.incarnation,
    isWitness: (id) => isWitness(memberOf(id)?.role ?? 'voter'),
    addressesOf,
    configIndex: () => core.config.index,
    version: host.version,
    news: () => {
      const { versionMax, lowSpace, logFault, diedMs } = host.news()
      const storedIndex = reportedIndex(Math.min(core.log.commit, core.log.durable), limits)
      const { installing } = snapshots
      return { versionMax, lowSpace, logFault, diedMs, checkpoint: digests.newest, storedIndex, installing }
    },
    onMessages: (messages) => host.receive(messages),
    onUnreachable: (id) => host.use((raft) => raft.unreachable(id)),
    onLost: (id) => host.use((raft) => raft.leaderLost(id)),
    onCheckpoint: (id, checkpoint: Checkpoint) => {
      digests.heard(id, checkpoint)
      checkDivergence()
    },
  })
  const shared = { env, machine, core, store, use: host.use, pump: host.pump }
  const pipelines = new Pipelines({
    ...shared,
    slots,
    transport,
    limits,
    tickMs: config.raft.tickMs,
    installing: () => snapshots.installing,
    lowSpace: () => host.news().lowSpace,
    snapshotsReached: () => snapshots.reached,
    retainedAfter: () => retainedOf(host, opened, transport),
    checkpoint: (index, digest) => {
      if (config.witness) return
      digests.reached(index, digest)
      checkDivergence()
    },
    applied: host.applied,
    failed: host.failed,
    fatal: host.fatal,
  })
  const snapshots: Snapshots = new Snapshots({
    ...shared,
    self,
    signal,
    addressOf: (id) => transport.addressOf(id),
    sharesHistory: (id) => transport.sharesHistory(id),
    isInstalling: (id) => transport.reachable(id) && transport.infoOf(id)?.installing === true,
    onMachine: (task) => pipelines.onMachine(task),
    progress: () => pipelines.progress(),
    replaced: () => digests.replaced(),
    failed: host.stopped,
    fatal: host.fatal,
  })
  const heard = {
    reachable: (id: NodeId) => transport.reachable(id),
    lowSpace: (id: NodeId) => transport.infoOf(id)?.lowSpace === true,
    reportedFault: (id: NodeId) => (id === node ? host.news() : transport.infoOf(id))?.logFault,
    heardVersion: (id: NodeId, versionMax: number) => transport.heardVersion(id, versionMax),
  }
  const { use, notLeader, version } = host
  const members = new Members({ env, machine, core, self, config, use, notLeader, version, ...heard })
  const contact = contactOf(host, identity, { core, transport, members })
  const parts = { core, store, transport, self, pipelines, snapshots, members, contact, digests, histories }
  return { ...parts, memberOf, others, fullMembers }
}

/** A witness never leads, and its own snapshots are empty. */
function retainedOf(
  { config, limits, space, readers: others }: LaunchHost,
  { core, store: log, machine, firstBase }: Opened,
  transport: Transport,
): number {
  if (config.witness) return log.lastIndex
  const members = core.config.config.members.filter(({ id, role }) => id !== config.id && !isWitness(role))
  // A member that was not heard since this node's start may need all that the log had then.
  const stored = members.map(({ id }) => transport.infoOf(id)?.storedIndex ?? firstBase)
  const readers = [...stored, ...others(firstBase)]
  return retainedAfter({ log, readers, stateBytes: machine.storedBytes?.() ?? 0, spareBytes: space.spareBytes }, limits)
}

function contactOf(
  host: LaunchHost,
  identity: Identity,
  parts: Pick<Running, 'core' | 'transport' | 'members'>,
): Contact {
  const { env, config, formation } = host
  const { core, transport, members } = parts
  return new Contact({
    env,
    core,
    config,
    identity,
    joinIndex: () => formation.identity?.joinIndex ?? 0,
    addressesOf: (id) => transport.addressesOf(id),
    hello: (peer) => formation.hello(peer),
    versionOf: (id) => transport.infoOf(id)?.versionMax ?? 0,
    heardVersion: (id, versionMax) => transport.heardVersion(id, versionMax),
    move: (id, addresses) => members.move(id, addresses),
    fatal: host.fatal,
  })
}

function historiesOf({ log }: Env, { core, machine }: Opened): PeerHistories | undefined {
  if (machine.history === undefined) return undefined
  return new PeerHistories({
    state: machine.history,
    log,
    appliedIndex: () => machine.appliedIndex(),
    aloneSince: () => {
      const { config, index } = core.config
      return config.members.filter(({ role }) => role !== 'learner').length === 1 ? index : undefined
    },
    leaderLastIndex: () => (core.view.role === 'leader' ? core.log.lastIndex : undefined),
  })
}

function stopIfDiverged(
  host: LaunchHost,
  parts: Pick<Running, 'self' | 'digests' | 'pipelines' | 'fullMembers'>,
): void {
  const { node, clusterIncarnation } = parts.self
  const outvoted = parts.digests.outvoted(parts.fullMembers())
  if (outvoted === undefined || host.stopped()) return
  parts.pipelines.run(() => host.stores.files.write(divergedFile, utf8(String(clusterIncarnation))))
  host.fatal(divergedError(node, outvoted.index, outvoted.by))
}

function divergedError(node: NodeId, index: number, by: readonly NodeId[]): StoreError {
  return new StoreError(
    'CORRUPT',
    `meta node ${node}: its state differs at entry ${index} from that of ${by.join(', ')}, which agree: it stops, and holdfast server replaces it. For a separate meta node: remove this member and add it again with an empty directory`,
  )
}

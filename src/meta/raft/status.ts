/** The status and metrics of the replicator and its peers, derived from the core. */

import type { MetaConfig } from '../../config/types.ts'
import { reportMachine } from '../../model/disks/machine.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Raft } from '../../core/raft/raft.ts'
import type { Member, MemberRole } from '../../core/raft/types.ts'
import type { Sample } from '../../ports/metrics.ts'
import type { PeerInfo } from '../peers/peer-table.ts'
import type { PeerStatus, ReplicatorStatus } from '../common/types.ts'
import type { LogFault } from '../../model/members/log-faults.ts'

export interface StatusSource {
  readonly core: Raft
  readonly config: MetaConfig
  /** This node's own version, space and crash time. */
  readonly own: PeerInfo
  /** True if the peer accepted our current stream and was heard from recently. */
  reachable(id: NodeId): boolean
  logFaultOf(id: NodeId): LogFault | undefined
  snapshotBytesOf(id: NodeId): number | undefined
  infoOf(id: NodeId): PeerInfo | undefined
  readonly diverged: readonly NodeId[]
  /** Where callers are sent while no leader is known. */
  readonly redirect: readonly string[]
}

export function statusOf(source: StatusSource): ReplicatorStatus {
  const { core, config, own, diverged } = source
  const { id } = config
  const { role, term, commit, applied, leader, solo } = core.view
  // Use this node's advertised addresses, because those in the configuration may be stale.
  const addressesOf = (member: Member): readonly string[] => (member.id === id ? config.advertise : member.addresses)
  const { members } = core.config.config
  const peers = members.map((member): PeerStatus => {
    const news = member.id === id ? own : source.infoOf(member.id)
    const location =
      member.id === id
        ? { machine: reportMachine(config), zone: config.zone, filesystem: config.filesystem }
        : news?.location
    return {
      id: member.id,
      addresses: addressesOf(member),
      role: member.id === leader ? 'leader' : shownRole(member.role),
      reachable: member.id === id || source.reachable(member.id),
      logFault: source.logFaultOf(member.id),
      match: core.matchOf(member.id),
      snapshotBytes: source.snapshotBytesOf(member.id),
      versionMax: news?.versionMax ?? 0,
      lowSpace: news?.lowSpace ?? false,
      machine: location?.machine,
      zone: location?.zone,
      filesystem: location?.filesystem,
    }
  })
  const leading = members.find((member) => member.id === leader)
  return {
    id,
    role: role === 'pre-candidate' ? 'candidate' : role,
    term,
    commit,
    storedCommit: Math.min(commit, core.log.durable),
    applied,
    lastEntry: { index: core.log.lastIndex, term: core.log.lastTerm },
    leader: leader === '' ? undefined : leader,
    leaderAddresses: leading === undefined ? source.redirect : addressesOf(leading),
    peers,
    solo,
    diverged,
  }
}

/** A member that is being removed still replicates. */
function shownRole(role: MemberRole): PeerStatus['role'] {
  if (role === 'learner') return 'learner'
  return role === 'witness' || role === 'leaving-witness' ? 'witness' : 'follower'
}

/** Raft gauges. Only the leader reports those about peers. */
export function raftSamples({ id, role, term, commit, applied, peers, solo, diverged }: ReplicatorStatus): Sample[] {
  const own: Sample[] = [
    { name: 'holdfast_raft_term', value: term },
    { name: 'holdfast_raft_is_leader', value: role === 'leader' ? 1 : 0 },
    { name: 'holdfast_raft_commit_index', value: commit },
    { name: 'holdfast_raft_applied_index', value: applied },
    { name: 'holdfast_raft_log_writable', value: peers.some((peer) => peer.id === id && peer.logFault) ? 0 : 1 },
  ]
  if (role !== 'leader') return own
  const others = peers.filter((peer) => peer.id !== id)
  return [
    ...own,
    { name: 'holdfast_raft_one_copy', value: solo ? 1 : 0 },
    { name: 'holdfast_raft_diverged_peers', value: diverged.length },
    ...others.flatMap((peer): Sample[] => [
      { name: 'holdfast_raft_peer_reachable', value: peer.reachable ? 1 : 0, labels: { peer: peer.id } },
      { name: 'holdfast_raft_peer_lag_entries', value: Math.max(0, commit - peer.match), labels: { peer: peer.id } },
    ]),
  ]
}

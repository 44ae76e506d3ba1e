/** The interface of raft/host.ts. */

import type { ConfigAt } from '../../core/raft/types.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import type { NetServer } from '../../ports/net.ts'
import type { Running } from '../raft/assemble.ts'
import type { ReportSecurity } from '../raft/service.ts'
import type { Replicator } from './types.ts'

/** The replicator and what only its composition root needs of it. */
export interface RaftReplicator extends Replicator {
  /** Registers the Raft service. Call before `start`, which needs its peers to reach it. */
  bind(server: NetServer, report?: ReportSecurity): void
  /** The best known address of a member; empty when there is none. */
  addressOf(id: NodeId): string
  /** The cluster this node belongs to; undefined until it was formed. Set once `start` has resolved. */
  clusterId(): ClusterId | undefined
  /** What a peer's wall clock shows now; undefined unless it was heard from recently. */
  wallMsOf(id: NodeId): number | undefined
  /** Adds a handler that a leader calls every 20 ticks. It shares Raft's timer, so an idle node wakes no more often. */
  onHousekeeping(handler: () => void): void
  /** Called on every node when its Raft configuration has changed, committed or not. */
  onMembers(handler: () => void): void
  /** The stored log, of which only applied entries may be read. Throws unless the node serves. */
  log(): Pick<Running['store'], 'baseIndex' | 'read'>
  /** Set it to keep the log for readers: it gives the last entry of each. `firstBase` is the log's base at the node's start. */
  logReaders: (firstBase: number) => readonly number[]
  /** The configuration in force at an index. Undefined if the log does not have it, as during a snapshot install. */
  configAt(index: number): ConfigAt | undefined
}

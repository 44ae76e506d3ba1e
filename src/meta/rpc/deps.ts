/** The types that all handlers of the Meta service share: their signatures and their dependencies. */

import type { HealthFinding } from '../../model/health-codes.ts'
import type { Env } from '../../ports/env.ts'
import type { UsageMeter } from '../../telemetry/usage-meter.ts'
import type { metaCalls } from '../../wire/methods.ts'
import type { AlertStatus } from '../../model/alerts/sync.ts'
import type { ClusterSecurity } from '../security/cluster-security.ts'
import type { Caller } from './callers.ts'
import type { Control } from '../control/control.ts'
import type { MachineRequests } from '../enrollment/requests.ts'
import type { ReleaseReports } from '../releases/reports.ts'
import type { Handover } from '../handover/handover.ts'
import type { MetaMachine } from '../state/machine.ts'
import type { DiskLookup } from './data/reads.ts'
import type { Replicator } from '../common/types.ts'
import type { ClusterTime } from '../time/cluster-time.ts'
import type { KeyRotation } from '../keys/rotation.ts'
import type { EndpointSources } from '../endpoint/stored.ts'

/** A call's position in its client session. */
export interface Ticket {
  readonly session: string
  readonly sequence: number
  readonly lowest: number
}

/** `ticket` is set when the call belongs to a client session. `caller` tells whether the client still waits. */
export type Handler<Request, Reply> = (request: Request, ticket: Ticket | undefined, caller: Caller) => Promise<Reply>

type Table = typeof metaCalls

/** One handler for each row of the call table. */
export type MetaCalls = {
  [Name in keyof Table]: Handler<ReturnType<Table[Name]['decodeRequest']>, Parameters<Table[Name]['encodeReply']>[0]>
}

export interface HandlerDeps {
  readonly env: Pick<Env, 'clock' | 'metrics' | 'hasher' | 'security'> & Partial<Pick<Env, 'net'>>
  readonly machine: Pick<
    MetaMachine,
    'queries' | 'snapshotQueries' | 'lists' | 'points' | 'applied' | 'cluster' | 'dryRunCommit' | 'peek'
  >
  readonly replicator: Pick<
    Replicator,
    | 'propose'
    | 'barrier'
    | 'isCurrent'
    | 'status'
    | 'refusesGrowth'
    | 'addMember'
    | 'removeMember'
    | 'proveLogs'
    | 'transfer'
    | 'clusterIncarnation'
  >
  readonly control: Pick<Control, 'current' | 'leader' | 'loadedLeader' | 'isLoaded' | keyof DiskLookup> &
    Partial<Pick<Control, 'stalls'>>
  /** Absent where the handlers run without a node. */
  readonly security?: Pick<ClusterSecurity, 'refresh' | 'overview' | 'findings'>
  /** Absent where the handlers run without a node. */
  readonly time?: ClusterTime
  /** Absent where the handlers run without a node. */
  readonly alerts?: AlertStatus
  /** Absent where the handlers run without a node. */
  readonly witnesses?: { notices(): HealthFinding[] }
  readonly endpointReports?: EndpointSources['endpointReports']
  /** Absent where the handlers run without a node. */
  readonly handover?: Pick<Handover, 'searches' | 'notices'>
  /** Absent where the handlers run without a node, and in a simulated one. */
  readonly meter?: Pick<UsageMeter, 'add' | 'flush'> | undefined
  /** Absent where the handlers run without a node. */
  readonly rotation?: KeyRotation
  /** Absent where the handlers run without a node. */
  readonly machineRequests?: Pick<MachineRequests, 'ask'>
  /** Absent where the handlers run without a node. */
  readonly releases?: ReleaseReports
  /** The value of `--min-zones`. */
  readonly minZones: number
}

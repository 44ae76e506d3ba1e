/** The machines of a cluster that is run by `holdfast server`: their roles, ports, limits and assignments. */

import type { NodeRole } from '../access/security.ts'
import { addressOf } from '../address.ts'
import type { NodeId } from '../ids.ts'
import type { EndpointSetting } from '../endpoint/setting.ts'

/** The cluster version that adds machine records, tokens and the replicated CA. */
export const enrollmentVersion = 4
/** The cluster version from which a new machine can get several storage nodes. */
export const storageCountVersion = 5
/** The cluster version that adds the machine role `witness`. */
export const witnessMachineVersion = 7
/** It prints the other steps of the join. */
export const witnessCommand = 'holdfast token create --role witness'

/**
 * A `storage` machine runs only storage nodes. A `server` machine also runs a gateway, and may become a member.
 * A `witness` machine runs only a Raft witness, and only while it has a member.
 */
export const machineRoles = ['server', 'storage', 'witness'] as const
export type MachineRole = (typeof machineRoles)[number]

export const memberStates = ['joining', 'member'] as const
export type MemberState = (typeof memberStates)[number]

const dayMs = 86_400_000

export const enrollmentLimits = {
  machinesMax: 1024,
  storageIdsMax: 64,
  /** For a machine with empty disks. Firewalls are set up for this many ports. */
  newStorageIdsMax: 8,
  s3NamesMax: 16,
  tokensMax: 256,
  tokenMsDefault: dayMs,
  tokenMsMax: 3650 * dayMs,
  certificateMsDefault: 365 * dayMs,
  /** Nodes look for new certificates every 2 s. */
  certificateMsMin: 10_000,
  certificateMsMax: 3650 * dayMs,
} as const

/** A machine's storage nodes listen from its first port plus this. Its meta node listens on the first port. */
export const storagePortOffset = 10

/** The certificates of meta nodes and gateways name these too. */
export const loopbackHosts = ['localhost', '127.0.0.1', '::1'] as const

/** The start of a certificate for a clock that was set back. Other clocks may be a little further behind. */
export function backdatedMs(clockMs: number): number {
  return Math.max(0, clockMs - 15 * 60_000)
}

export interface MachineNode {
  readonly role: NodeRole
  readonly id: NodeId
}

interface AssignedMember {
  readonly id: NodeId
  readonly address: string
}

/** What the cluster wants a machine to run. */
export interface Assignment {
  readonly clusterId: string
  readonly name: string
  readonly role: MachineRole
  /** The advertised host, without brackets. */
  readonly host: string
  /** The first port. */
  readonly port: number
  readonly zone: string
  /** Without the nodes that were removed. */
  readonly storageIds: readonly NodeId[]
  readonly gatewayId?: NodeId
  /** Absent unless the machine must run a meta node. */
  readonly member?: { readonly id: NodeId; readonly state: MemberState }
  /** The meta members that hold the metadata. Clients call only these. */
  readonly members: readonly AssignedMember[]
  /** The members that only vote. Absent if there is none. */
  readonly witnesses?: readonly AssignedMember[]
  /** Why the cluster does not use this witness. */
  readonly spareReason?: string
  /** A server on the host of this witness. */
  readonly sharesHostWith?: string
  /** Absent on a storage machine, without a setting, and while the setting is suspended. */
  readonly endpoint?: EndpointSetting
  /** The server takes BUCKET.NAME under its names. */
  readonly virtualHost?: true
}

/** The member list can lag behind a move of this machine's own member. */
export function memberAddresses({ members, member, host, port }: Assignment): string[] {
  return members.map(({ id, address }) => (id === member?.id ? addressOf(host, port) : address))
}

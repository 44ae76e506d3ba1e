/** The types of `store.admin.machines`. */

import type { MachineMemberState, MachineState } from '../../model/enrollment/machine-states.ts'
import type { MachineRole } from '../../model/enrollment/machines.ts'
import type { CallLimits } from '../api/call-limits.ts'

export interface Machine {
  readonly name: string
  /** Null if it does not run `holdfast server`, and is known only from its nodes. */
  readonly role: MachineRole | null
  /** Its host and first port. Without a role, the address of one of its nodes. */
  readonly address: string
  readonly zone: string
  readonly state: MachineState
  /** Its meta nodes. */
  readonly members: readonly { readonly id: string; readonly state: MachineMemberState }[]
  /** The ids of its storage nodes. */
  readonly nodes: readonly string[]
  readonly disks: number
  readonly failedDisks: number
  /** Of the filesystems of its working disks. */
  readonly capacityBytes: number
  readonly usedBytes: number
}

export interface MachineList {
  /** Sorted by name. */
  readonly machines: readonly Machine[]
  /** The number of meta members that the leader aims for. Null where it does not choose them. */
  readonly memberCount: number | null
}

export interface MachineDirected {
  /** Its storage nodes. */
  readonly nodes: readonly string[]
  /** The meta node that took over the leadership from it, if one did. */
  readonly leader: string | null
  /** Set by `maintain` for a witness, which has a maintenance without storage nodes. */
  readonly isWitness?: true
  /** Set by `maintain` for one of two servers with a witness: the other one, which takes puts alone meanwhile. */
  readonly writesAlone?: string
}

export interface MaintainMachineOptions extends CallLimits {
  /** Default 30 minutes, at most 7 days. */
  readonly forMs?: number | undefined
  /** Proceeds even if data, puts or the quorum would not survive a stop of the machine. */
  readonly force?: boolean | undefined
}

export interface RemoveMachineOptions extends CallLimits {
  /** Accepts less redundancy, and the loss of last replicas on a machine that is down when the call begins. */
  readonly force?: boolean | undefined
  /** Called with a description whenever the removal waits for something else. */
  readonly onWait?: ((waitsFor: string) => void) | undefined
}

export interface MachineRemoved {
  readonly role: Machine['role']
  /** Chunks that had no other replica. Only `force` allows any. */
  readonly lostChunks: number
  /** The reply to a forced removal was lost, so more chunks may be lost than are counted here. */
  readonly isLossUnknown?: true
}

/** A call rejects with NOT_FOUND for an unknown name. A refusal is CONDITION_FAILED, with the reason and the way out. */
export interface MachinesAdmin {
  list(options?: CallLimits): Promise<MachineList>
  /** Puts its storage nodes in maintenance and moves the leadership away. No member is replaced meanwhile. */
  maintain(name: string, options?: MaintainMachineOptions): Promise<MachineDirected>
  /** What a stop of the machine would do now, such as stopping the cluster. `maintain` refuses unless this is empty. */
  stopHarms(name: string, options?: CallLimits): Promise<string[]>
  /** Ends a maintenance or an unfinished removal. */
  activate(name: string, options?: CallLimits): Promise<MachineDirected>
  /**
   * Removes its nodes and its record, and revokes its certificates. A running machine is drained first, so there is no
   * default timeout; without a role it is refused. After an interruption the machine keeps draining, and another call continues.
   */
  remove(name: string, options?: RemoveMachineOptions): Promise<MachineRemoved>
  /** Sets the number of meta members to 3 or 5. The leader then adds or removes them in the background. */
  setMemberCount(count: number, options?: CallLimits): Promise<MachineList>
}

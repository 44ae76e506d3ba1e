/** The record and the commands for choosing meta members and for removing machines. They exist from cluster version 4. */

import { utf8 } from '../../../base/bytes.ts'
import { bool, bytes, list, oneOf, struct, text, type TypeOf, uint } from '../../../base/schema.ts'
import { memberStates } from '../../../model/enrollment/machines.ts'

export const membershipKey: Uint8Array = utf8('1p')

const planFields = {
  /** The wanted number of voters. */
  count: uint,
  /** Members that are removed once enough others vote. */
  retiring: list(text),
}

export const membershipRecord = struct({
  ...planFields,
  /** The names of the machines that an operator is removing. */
  leaving: list(text),
})
export type MembershipRecord = TypeOf<typeof membershipRecord>

export const membershipDefault: MembershipRecord = { count: 3, retiring: [], leaving: [] }

const now = { nowMs: uint }

export const memberCommands = {
  /** Changes the member of the machine with this key from `fromId` to `id`. Empty texts are absent values. */
  setMember: {
    tag: 340,
    body: struct({ ...now, publicKey: bytes, fromId: text, id: text, state: oneOf(memberStates), replaces: text }),
  },
  setMemberPlan: { tag: 341, body: struct({ ...now, ...planFields }) },
  setLeaving: { tag: 342, body: struct({ ...now, publicKey: bytes, isLeaving: bool }) },
  /** Removes its storage nodes and its record. Ignored if no machine has the key. */
  removeMachine: { tag: 343, body: struct({ ...now, publicKey: bytes }) },
  /** From cluster version 7. 0 ends the maintenance. */
  maintainWitness: { tag: 1850, body: struct({ ...now, publicKey: bytes, untilMs: uint }) },
}

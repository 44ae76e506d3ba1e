/** Keeps the revocation of a machine's certificate from stopping the cluster. */

import { machineOfNode } from '../../core/meta/machines/read.ts'
import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import type { ClusterFacts } from '../../core/machines/choose-members.ts'
import type { MachineNode } from '../../model/enrollment/machines.ts'
import { StoreError } from '../../model/errors.ts'
import { majority } from '../../model/limits.ts'

/**
 * Any revocation stops the machine's meta node while it still counts as a voter, so the others must be a majority of
 * all. `isSolo`: the other server lacks the newest entries, so the witness would not elect it. Throws CONDITION_FAILED.
 */
export function checkQuorumSurvives(
  machines: readonly MachineRecord[],
  members: ClusterFacts['members'],
  node: MachineNode,
  isSolo = false,
): void {
  const machine = machineOfNode(machines, node)
  const voters = members.filter(({ role }) => role !== 'learner')
  const others = voters.filter(({ id }) => id !== machine?.member?.id)
  if (machine === undefined || others.length === voters.length) return
  // The leader may not have noticed yet that an earlier revocation has stopped a member.
  const isStopping = (id: string): boolean =>
    machines.some(({ member, isRevoked, lostMember }) => member?.id === id && (isRevoked || lostMember))
  const down = others.filter(({ id, downMs }) => downMs !== undefined || isStopping(id)).map(({ id }) => id)
  const hasMajority = others.length - down.length >= majority(voters.length)
  if (hasMajority && !isSolo) return
  const advice = hasMajority
    ? 'wait until both servers have the newest metadata'
    : others.length < majority(voters.length)
      ? 'join server machines until there are three meta members'
      : `bring back or remove ${down.join(', ')} first`
  const problem = `that stops the meta node of machine ${machine.name}, and the cluster would lose its quorum`
  const doing = `revoke the certificates of ${node.role} node ${node.id}`
  throw new StoreError('CONDITION_FAILED', `not done: ${doing}: ${problem}: ${advice}`)
}

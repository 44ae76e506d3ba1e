/**
 * Removes a dead machine whose nodes ran as separate processes, as `meta remove`, `gateway forget` and `node remove`
 * would. It has no record, so the storage nodes that give it its name go last.
 */

import { securityVersion } from '../../../model/access/security.ts'
import { majority } from '../../../model/limits.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { MachineView } from './machine-list.ts'
import { checkLoss, type Consent, isUndecided, type MachineParts, refusal, undecided } from './machine-checks.ts'
import { canAppend } from '../../../model/members/log-faults.ts'

export async function removeSeparateNodes(
  parts: MachineParts,
  { name, nodes, members, gateways }: MachineView,
  consent: Consent,
): Promise<holdfast.v1.RemoveMachineReply.$Properties> {
  const { context, nodeAdmin } = parts
  const { replicator } = context
  const listed = parts.gateways.list()
  const isAwaited = gateways.some(
    ({ id, state }) => state !== 'running' && listed.some((one) => one.id === id && one.state === 'up'),
  )
  if (isAwaited || isUndecided(parts, nodes)) return { waitsFor: undecided }
  const isGatewayUp = gateways.some(({ state }) => state === 'running')
  if (nodes.some(({ health }) => health !== 'down') || members.some(({ reachable }) => reachable) || isGatewayUp) {
    const steps =
      'run "holdfast node drain ID" for its storage nodes and "holdfast meta remove ID" for its meta node, and stop its processes'
    throw refusal(name, `it runs, but not under "holdfast server": first ${steps}`)
  }
  const { lost } = await nodeAdmin.impact(nodes, 'remove')
  checkLoss(name, lost, consent)
  if (members.length > 0) await replicator.proveLogs?.()
  const rest = replicator
    .status()
    .peers.filter(({ id, role }) => role !== 'learner' && !members.some((one) => one.id === id))
  if (rest.filter(canAppend).length < majority(rest.length)) {
    throw refusal(name, 'the meta nodes would lose their quorum: bring the others back first')
  }
  const revokes = (context.env.security?.mode() ?? 'off') !== 'off' && context.version >= securityVersion
  for (const { id } of members) {
    // Nothing would name the node to a call that is repeated after its removal.
    if (revokes) await parts.members.propose({ kind: 'revokeCertificate', role: 'meta', node: id })
    await parts.members.changing.run(() => replicator.removeMember(id))
  }
  for (const { id } of gateways) await parts.gateways.forget(id)
  for (const { id } of nodes) await nodeAdmin.setMode(id, 'remove')
  context.log.info('machine removed', { machine: name })
  return { lostChunks: lost }
}

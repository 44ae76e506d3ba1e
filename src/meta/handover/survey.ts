/** Measures how well the leader and the other members could lead. All of them probe the storage nodes at the same time. */

import type { MemberFitness } from '../../core/health/handover.ts'
import { isStoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { majority } from '../../model/limits.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import { raftMethods, storageMethods } from '../../wire/methods.ts'
import type { LeaderParts, Searches } from './searches.ts'
import { canAppend } from '../../model/members/log-faults.ts'

const surveyMs = 500
const addressesMax = 8
/** A larger cluster is judged by this many of its nodes. */
const nodesMax = 256

type SurveyedNode = Pick<holdfast.v1.SurveyedNode, 'id' | 'addresses'>

export function surveyedNodes({ control }: LeaderParts): SurveyedNode[] {
  return [...(control.current?.topology.nodes.values() ?? [])]
    .filter(({ record }) => record.mode !== 'decommissioned')
    .slice(0, nodesMax)
    .map(({ id, record }) => ({ id, addresses: [...record.addresses] }))
}

/** The nodes that answer at one of their addresses. */
export async function probeNodes({ net }: Env, nodes: readonly SurveyedNode[]): Promise<NodeId[]> {
  const reached = new Set<NodeId>()
  const probe = async (id: NodeId, address: string): Promise<void> => {
    try {
      if ((await net.call(address, storageMethods.identify, {}, { timeoutMs: surveyMs })).node === id) reached.add(id)
    } catch (error) {
      // An older node does not know the call.
      if (isStoreError(error) && error.code === 'INCOMPATIBLE_VERSION') reached.add(id)
    }
  }
  await Promise.all(nodes.flatMap(({ id, addresses }) => addresses.slice(0, addressesMax).map((one) => probe(id, one))))
  return [...reached]
}

/** A member's side. It waits the whole time, so that the storage nodes' calls and the leader's commit index arrive. */
export async function answerSurvey(
  env: Env,
  { replicator }: LeaderParts,
  searches: Searches,
  nodes: readonly SurveyedNode[],
): Promise<holdfast.v1.SurveyReply.$Properties> {
  const waited = new Promise<void>((resolve) => env.clock.after(surveyMs, resolve))
  const reached = await probeNodes(env, nodes.slice(0, nodesMax))
  await waited
  const { applied, peers } = replicator.status()
  const voters = peers.filter(({ role }) => role !== 'learner')
  const hasQuorum = voters.filter(canAppend).length >= majority(voters.length)
  return { ...searches.summary(), reached, applied, hasQuorum, lacksSpace: replicator.refusesGrowth() }
}

/** The leader's side. Witnesses and learners are not asked. Members that are silent or too old are left out. */
export async function surveyMembers(
  { net }: Env,
  { replicator, control }: LeaderParts,
  nodes: SurveyedNode[],
): Promise<MemberFitness[]> {
  const { id: from, commit, peers, diverged } = replicator.status()
  const known = new Set(nodes.map(({ id }) => id))
  const ask = async (id: NodeId): Promise<MemberFitness[]> => {
    const reply = await net
      .call(replicator.addressOf(id), raftMethods.survey, { from, nodes }, { timeoutMs: 3 * surveyMs })
      .catch(() => undefined)
    if (reply === undefined) return []
    const { reached, cutOff, trustedHosts, userHosts, lacksSpace, hasQuorum, handoverAgesMs } = reply
    const heard = reply.heard.filter((node) => known.has(node))
    const isStalled = reply.applied < commit
    return [{ id, heard, reached, cutOff, trustedHosts, userHosts, isStalled, lacksSpace, hasQuorum, handoverAgesMs }]
  }
  const voters = peers.filter((peer) => peer.role === 'follower' && canAppend(peer) && !diverged.includes(peer.id))
  if (voters.length > 0) control.current?.sessions.announceSurvey()
  return (await Promise.all(voters.map(({ id }) => ask(id)))).flat()
}

/** Begins and ends the maintenance of all nodes of a machine. */

import { readMembership } from '../../../core/meta/members/execute.ts'
import { StoreError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import { majority } from '../../../model/limits.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { PeerStatus } from '../../common/types.ts'
import { survivorWithout } from '../alone/pair.ts'
import { maintenanceDefaultMs } from '../placement/node-actions.ts'
import { chunksText, type MachineParts } from './machine-checks.ts'
import { findMachine, isInMaintenance, type MachineView, machineViews } from './machine-list.ts'
import { canAppend, logFaults } from '../../../model/members/log-faults.ts'

type Reply = holdfast.v1.DirectMachineReply.$Properties

interface Stop {
  readonly view: MachineView
  readonly views: readonly MachineView[]
  /** The members of the machines that stay in service. */
  readonly others: readonly PeerStatus[]
  readonly harms: string[]
}

/** Throws NOT_FOUND. With `force`, it looks for no harm. */
async function judgeStop(parts: MachineParts, name: string, force: boolean): Promise<Stop> {
  const target = findMachine(machineViews(parts), name)
  const ofData = force ? [] : await dataHarms(parts, target)
  // The proof comes last, because the check of the data can take minutes.
  if (target.members.length > 0) await parts.context.replicator.proveLogs?.()
  const views = machineViews(parts)
  const view = findMachine(views, name)
  const others = views.filter((one) => one !== view && !isInMaintenance(one)).flatMap(({ members }) => members)
  return { view, views, others, harms: force ? [] : [...ofData, ...quorumHarms(parts, view, others)] }
}

/** The check of `maintainMachine` alone. Throws NOT_FOUND. */
export async function checkMachineStop(parts: MachineParts, name: string): Promise<Reply> {
  const { view, harms } = await parts.nodeAdmin.exclusively(() => judgeStop(parts, name, false))
  return { nodes: view.nodes.map(({ id }) => id), harms }
}

/**
 * Throws NOT_FOUND, CONDITION_FAILED if a stop of the machine would do harm and is not forced, or TIMEOUT if the
 * leadership stays on it.
 */
export async function maintainMachine(
  parts: MachineParts,
  name: string,
  forMs: number,
  force: boolean,
): Promise<Reply> {
  const { nodeAdmin, context, topology } = parts
  const { nodes, members, isWitness, successors } = await nodeAdmin.exclusively(async () => {
    const { view, views, others, harms } = await judgeStop(parts, name, force)
    if (harms.length > 0) {
      const advice =
        faultAdvice(views.filter((one) => one !== view)) ??
        'wait for repair or for other machines, add a machine, or give --yes'
      throw new StoreError('CONDITION_FAILED', `not done: maintain ${name}: without it, ${harms.join('; ')}: ${advice}`)
    }
    for (const { id } of view.nodes) await nodeAdmin.setMode(id, 'maintenance', forMs)
    await maintainWitness(parts, view, context.env.clock.wallMs() + (forMs || maintenanceDefaultMs))
    const leads = view.members.some(({ role }) => role === 'leader')
    const able = others.filter((peer) => leads && peer.role === 'follower' && canAppend(peer))
    const nodes = view.nodes.map(({ id }) => id)
    return {
      nodes,
      members: view.members,
      isWitness: view.witness !== undefined,
      successors: able.sort((a, b) => b.match - a.match),
    }
  })
  const survivor = survivorWithout(topology.pair, topology.members, nodes)
  const writesAlone = survivor !== undefined && nodeAdmin.putsRefusedWithout(nodes) === '' ? survivor : ''
  const [successor] = successors
  const leader = successor === undefined ? '' : await context.replicator.transfer(successor.id)
  if (!members.some(({ id }) => id === leader)) return { nodes, leader, isWitness, writesAlone }
  throw new StoreError('TIMEOUT', `maintain ${name}: its meta node ${leader} won the election: try again`, {
    outcome: 'definite',
  })
}

/** Otherwise a server could stop too, while the witness still runs. */
async function maintainWitness({ members }: MachineParts, { record }: MachineView, untilMs: number): Promise<void> {
  if (record?.role === 'witness')
    await members.propose({ kind: 'maintainWitness', publicKey: record.publicKey, untilMs })
}

/** What clients would lose during a short stop of a machine of a healthy cluster. Throws NOT_FOUND. */
export async function restartHarms(parts: MachineParts, name: string): Promise<string[]> {
  const views = machineViews(parts)
  const view = findMachine(views, name)
  const others = views.flatMap((one) => (one === view || one.witness?.isInMaintenance ? [] : one.members))
  const ofQuorum = quorumHarms(parts, view, others)
  if (ofQuorum.length > 0 || view.nodes.length === 0) return ofQuorum
  const { lost, putsRefused } = await parts.nodeAdmin.impact(view.nodes, 'maintenance')
  return [
    lost > 0 && `${chunksText(lost)} could not be read`,
    putsRefused !== '' && `new objects would be refused (${putsRefused})`,
  ].filter((harm) => harm !== false)
}

function faultAdvice(others: readonly MachineView[]): string | undefined {
  const faults = others.flatMap(({ name, members }) =>
    members.flatMap(({ id, logFault }) =>
      logFault ? `meta ${id} on machine ${name} does not count, because ${logFaults[logFault]}` : [],
    ),
  )
  return faults.length === 0 ? undefined : `${faults.join('; ')}: repair that first`
}

async function dataHarms({ nodeAdmin }: MachineParts, { nodes }: MachineView): Promise<string[]> {
  if (nodes.length === 0) return []
  const { lost, belowFloor, fewerZones, lessSpread, putsRefused } = await nodeAdmin.impact(nodes, 'maintenance')
  return [
    lost > 0 && `${chunksText(lost)} would have no replica`,
    belowFloor > lost && `${chunksText(belowFloor - lost)} would be below their minimum replicas`,
    fewerZones > 0 && `${chunksText(fewerZones)} would be in fewer zones than --min-zones requires`,
    lessSpread > 0 && `${chunksText(lessSpread)} would be on one machine only`,
    putsRefused !== '' && `new objects would be refused (${putsRefused})`,
  ].filter((harm) => harm !== false)
}

/** `others`: the members of the machines that stay in service. */
function quorumHarms({ context }: MachineParts, { members }: MachineView, others: readonly PeerStatus[]): string[] {
  const votes = ({ role }: PeerStatus): boolean => role !== 'learner'
  const { peers, solo } = context.replicator.status()
  const needed = majority(peers.filter(votes).length)
  const left = others.filter((peer) => votes(peer) && canAppend(peer)).length
  if (!members.some(votes)) return []
  if (left >= needed) {
    const isNeeded = solo && members.some(({ role }) => role === 'leader' || role === 'witness')
    return isNeeded ? ['the cluster would stop, because the other server lacks the newest metadata'] : []
  }
  return [`the cluster would stop, because ${left} of the ${needed} meta nodes that it needs would run`]
}

/** Ends a maintenance, a drain or an unfinished removal. Throws NOT_FOUND. */
export function activateMachine(parts: MachineParts, name: string): Promise<Reply> {
  const { nodeAdmin, context } = parts
  return nodeAdmin.exclusively(async () => {
    const view = findMachine(machineViews(parts), name)
    const { record, nodes } = view
    await maintainWitness(parts, view, 0)
    const ids: NodeId[] = nodes.map(({ id }) => id)
    for (const id of ids) await nodeAdmin.setMode(id, 'activate')
    if (record !== undefined && readMembership(context.points.records).leaving.includes(name)) {
      await parts.members.propose({ kind: 'setLeaving', publicKey: record.publicKey, isLeaving: false })
    }
    return { nodes: ids }
  })
}

/**
 * Removes a machine. Each call checks everything again and does what is possible now, so the caller repeats it until it
 * is done, and may stop at any time.
 *
 * A running machine is first marked as leaving and drained, and the member controller moves its member. Then the member
 * leaves the Raft configuration, and one entry removes the storage nodes and the record and revokes the certificates.
 * Invariants: a refusal changes nothing. No `force` gives up the quorum or a last replica. Only `acceptLoss` gives up
 * last replicas, and never those on a running machine.
 */

import {
  candidatesOf,
  choosesMembers,
  type ClusterFacts,
  type MemberFacts,
  spareOf,
} from '../../../core/machines/choose-members.ts'
import type { MachineRecord } from '../../../core/meta/machines/schema.ts'
import { readMembership } from '../../../core/meta/members/execute.ts'
import { StoreError } from '../../../model/errors.ts'
import { shortList } from '../../../model/short-list.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { NodeView } from '../nodes/views.ts'
import type { Impact } from '../placement/node-actions.ts'
import { notLeader } from '../runtime/leader-context.ts'
import {
  checkLoss,
  chunksText,
  type Consent,
  isUndecided,
  type MachineParts,
  refusal,
  undecided,
} from './machine-checks.ts'
import { findMachine, machineViews } from './machine-list.ts'
import { removeSeparateNodes } from './separate-removal.ts'

/** True if `rest` are two running full members, and a witness machine that does not vote could join them. */
function canWitnessJoin({ machines, members }: ClusterFacts, rest: readonly MemberFacts[]): boolean {
  const isPair = rest.length === 2 && rest.every(({ role, downMs }) => role === 'voter' && downMs === undefined)
  const spares = machines.filter(({ isWitness, member }) => isWitness && !members.some(({ id }) => id === member?.id))
  return isPair && spares.some(({ isEligible, isLeaving }) => isEligible && !isLeaving)
}

function moving(leftBytes: number): string {
  const left = leftBytes > 0 ? `: ${Math.ceil(leftBytes / 2 ** 20)} MiB left` : ''
  return `its replicas move to the other machines${left}`
}

interface RemovalRequest extends Consent {
  readonly name: string
  /** 0: whichever machine has the name. */
  readonly joinedMs: number
  /** Those that the machine has attached. */
  readonly volumes: readonly string[]
}

/** What one part of the machine means for its removal. */
interface Verdict {
  /** Consequences that need `force`. */
  readonly harms: readonly string[]
  readonly waitsFor?: string | undefined
}

/** Throws NOT_FOUND, CONDITION_FAILED, or NOT_LEADER after it has moved the leadership off the machine. */
export function removeMachine(
  parts: MachineParts,
  { name, joinedMs, volumes, ...consent }: RemovalRequest,
): Promise<holdfast.v1.RemoveMachineReply.$Properties> {
  return parts.nodeAdmin.exclusively(() => {
    const views = machineViews(parts)
    const view = findMachine(views, name)
    if (joinedMs !== 0 && joinedMs !== view.record?.joinedMs) {
      throw new StoreError('NOT_FOUND', `machine ${name} was removed, and another has joined under its name`)
    }
    if (!views.some((other) => other !== view && other.nodes.length > 0)) {
      throw refusal(name, 'no other machine has storage: join one first')
    }
    if (view.record === undefined) return removeSeparateNodes(parts, view, consent)
    // The removal revokes the certificate of their gateway. On a machine that is down, --yes would also accept a loss.
    if (volumes.length > 0 && !consent.force && view.nodes.some(({ health }) => health === 'up')) {
      const advice = 'migrate or stop their users and detach them, or give --yes'
      throw refusal(name, `its attached volumes would hang (${shortList(volumes)}): ${advice}`)
    }
    return new Removal(parts, view.record, view.nodes, consent).advance()
  })
}

class Removal {
  readonly #parts: MachineParts
  readonly #consent: Consent
  readonly #record: MachineRecord
  readonly #nodes: readonly NodeView[]

  constructor(parts: MachineParts, record: MachineRecord, nodes: readonly NodeView[], consent: Consent) {
    this.#parts = parts
    this.#consent = consent
    this.#record = record
    this.#nodes = nodes.filter(({ id }) => record.storageIds.includes(id))
  }

  async advance(): Promise<holdfast.v1.RemoveMachineReply.$Properties> {
    const { nodeAdmin, members } = this.#parts
    const { name, role, joinedMs } = this.#record
    if (isUndecided(this.#parts, this.#nodes)) return { role, joinedMs, waitsFor: undecided }
    const isRunning = this.#nodes.some(({ health }) => health !== 'down')
    if (isRunning && members.awaitsWitness) return { role, joinedMs, waitsFor: 'the witness has not reported yet' }
    if (isRunning && this.#isMoving()) {
      const disks = this.#nodes
        .flatMap(({ record }) => record.disks)
        .map((disk) => this.#parts.topology.disks.get(disk))
      return { role, joinedMs, waitsFor: moving(disks.reduce((sum, disk) => sum + (disk?.liveBytes ?? 0), 0)) }
    }
    const impact = await nodeAdmin.impact(this.#nodes, isRunning ? 'drain' : 'remove')
    return members.changing.run(async () => {
      const data: Verdict = isRunning ? this.#judgeDrain(impact) : { harms: [] }
      if (this.#current.member !== undefined) await this.#parts.context.replicator.proveLogs?.()
      const member = this.#judgeMember(isRunning)
      const harms = [...data.harms, ...member.harms]
      if (!isRunning) checkLoss(name, impact.lost, this.#consent)
      if (harms.length > 0 && !this.#consent.force) {
        const disks = data.harms.length > 0 && this.#leavesPairWithWitness() ? 'add disks to the others or ' : ''
        throw refusal(name, `${harms.join('; ')}: ${disks}join another machine first, or give --yes`)
      }
      const waitsFor = data.waitsFor ?? member.waitsFor
      if (waitsFor === undefined) {
        await this.#finish()
        return { role, joinedMs, lostChunks: impact.lost }
      }
      await this.#begin()
      return { role, joinedMs, waitsFor }
    })
  }

  /** The checks have passed once, and run again before the removal ends. */
  #isMoving(): boolean {
    const { context, work } = this.#parts
    const records = this.#nodes.map(({ record }) => record)
    const hasBegun =
      readMembership(context.points.records).leaving.includes(this.#record.name) &&
      records.every(({ mode }) => mode === 'draining')
    return hasBegun && work.isMoving(records.flatMap(({ disks }) => disks))
  }

  #judgeDrain(impact: Impact): Verdict {
    const { lost, stuck, moveBytes, roomBytes, fewerZones, lessSpread, putsRefused, erasureRefused } = impact
    if (lost > 0 && moveBytes > 0 && roomBytes === 0) {
      const why = `${chunksText(lost)} exist only there, and no other machine has space for them`
      throw refusal(this.#record.name, `${why}: free up space, or join another machine first`)
    }
    const harms = [
      stuck > 0 && `the other machines cannot hold all replicas of ${chunksText(stuck)}`,
      roomBytes < moveBytes && 'the other machines lack the space for its replicas',
      fewerZones > 0 && `${chunksText(fewerZones)} would be in fewer zones than --min-zones requires`,
      lessSpread > 0 && !this.#leavesPairWithWitness() && `${chunksText(lessSpread)} would be on fewer machines`,
      putsRefused !== '' && `new objects would be refused (${putsRefused})`,
      erasureRefused !== '' && erasureRefused,
    ].filter((harm) => harm !== false)
    const isDrained = impact.examples.length === 0 || (harms.length > 0 && lost === 0 && roomBytes === 0)
    // Until it drains, it receives new replicas.
    const isClosed = this.#nodes.every(({ record }) => record.mode === 'draining')
    return { harms, waitsFor: isDrained && isClosed ? undefined : moving(moveBytes) }
  }

  /** Two servers and a witness survive the loss of a machine, so it is no harm that replicas share machines there. */
  #leavesPairWithWitness(): boolean {
    const others = this.#parts.context.points.machines().filter(({ name }) => name !== this.#record.name)
    const hasWitness = this.#parts.members
      .facts()
      .machines.some((one) => one.isWitness && one.isEligible && !one.isLeaving)
    return hasWitness && others.filter(({ role }) => role === 'server').length === 2
  }

  /** The record as it is now. The member controller may have changed it during the scan. */
  get #current(): MachineRecord {
    const { name, joinedMs } = this.#record
    const current = this.#parts.context.points.machines().find((one) => one.name === name && one.joinedMs === joinedMs)
    return current ?? this.#record
  }

  #judgeMember(isRunning: boolean): Verdict {
    const { name, member, lostMember } = this.#current
    const facts = this.#parts.members.facts()
    const own = facts.members.find(({ id }) => id === member?.id)
    if (own === undefined || own.role === 'learner') return { harms: [] }
    const rest = facts.members.filter((one) => one !== own && one.role !== 'learner')
    const isAlive = !lostMember && (isRunning || own.downMs === undefined)
    const hasSuccessor =
      choosesMembers(facts) &&
      (candidatesOf(facts).length > 0 || facts.machines.some((one) => one.member?.state === 'joining'))
    const awaitsWitness = own.role === 'voter' && canWitnessJoin(facts, rest)
    if (isAlive && (hasSuccessor || awaitsWitness) && rest.length < facts.plan.count) {
      return { harms: [], waitsFor: `another machine takes over from meta node ${own.id}` }
    }
    if (rest.every(({ role }) => role === 'witness'))
      throw refusal(name, 'it has the only meta node: join another server machine first')
    const down = rest.filter(({ downMs }) => downMs !== undefined).map(({ id }) => id)
    if (spareOf(rest) < 0) {
      throw refusal(name, `the meta nodes would lose their quorum: bring back or remove ${down.join(', ')} first`)
    }
    const left = `none of the remaining meta nodes (${rest.map(({ id }) => id).join(', ')}) could fail`
    return { harms: isAlive && spareOf(rest) === 0 && !canWitnessJoin(facts, rest) ? [left] : [] }
  }

  async #begin(): Promise<void> {
    const { context, members, nodeAdmin } = this.#parts
    const { name, publicKey } = this.#record
    if (!readMembership(context.points.records).leaving.includes(name)) {
      await members.propose({ kind: 'setLeaving', publicKey, isLeaving: true })
    }
    for (const { id, record } of this.#nodes) if (record.mode !== 'draining') await nodeAdmin.setMode(id, 'drain')
  }

  async #finish(): Promise<void> {
    const { context, members } = this.#parts
    const { replicator, log } = context
    const { name, publicKey } = this.#record
    const id = this.#current.member?.id
    // Otherwise the next leader could choose the machine again between the two steps.
    await members.propose({ kind: 'setLeaving', publicKey, isLeaving: true })
    if (id === replicator.status().id) {
      await replicator.transfer(undefined)
      throw notLeader(replicator)
    }
    if (id !== undefined && replicator.status().peers.some((peer) => peer.id === id)) await members.remove(id)
    await members.propose({ kind: 'removeMachine', publicKey })
    log.info('machine removed', { machine: name })
  }
}

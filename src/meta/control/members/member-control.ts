/**
 * Carries out the steps of core/machines/choose-members.ts. The machine's supervisor starts and stops the meta node that its
 * record names, and Raft's leader promotes a learner.
 *
 * Every step is derived from the replicated state and the Raft configuration, so the next leader continues a change.
 */

import { Mutex } from '../../../base/async/mutex.ts'
import {
  choosesMembers,
  type ClusterFacts,
  type MemberStep,
  nextStep,
  planFor,
} from '../../../core/machines/choose-members.ts'
import { unusedNodeId } from '../../../core/meta/machines/read.ts'
import type { MachineRecord } from '../../../core/meta/machines/schema.ts'
import { readMembership } from '../../../core/meta/members/execute.ts'
import { addressOf } from '../../../model/address.ts'
import type { MemberState } from '../../../model/enrollment/machines.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { PeerStatus } from '../../common/types.ts'
import type { HistoryControl } from '../history/history-control.ts'
import type { Sessions } from '../nodes/sessions.ts'
import type { Topology } from '../nodes/topology.ts'
import { Alarm, type LeaderContext, type Proposal, Worker } from '../runtime/leader-context.ts'
import { isInMaintenance, witnessOf } from './machine-list.ts'
import { MemberWatch } from './member-watch.ts'

/** The intervals between checks: while a member joins, after a step has failed, and otherwise. */
const joiningPollMs = 100
const retryMs = 1000
const idlePollMs = 5000
/** A member that joins within this time is not worth a finding. */
const settlingMs = 15_000

export interface MemberParts {
  readonly topology: Topology
  readonly histories?: Pick<HistoryControl, 'keepsMembers' | 'isGivenUp'>
  readonly sessions: Pick<Sessions, 'of' | 'versionOf'>
}

export class MemberControl {
  /** Held during each step. Whoever else changes the members of machines holds it too. */
  readonly changing: Mutex = new Mutex()
  readonly #context: LeaderContext
  readonly #parts: MemberParts
  readonly #watch = new MemberWatch()
  readonly #worker: Worker
  readonly #alarm: Alarm
  /** Why the joining member could not be added. */
  #addFailure: { readonly id: NodeId; readonly reason: string } | undefined
  #isStarted = false

  constructor(context: LeaderContext, parts: MemberParts) {
    this.#context = context
    this.#parts = parts
    this.#worker = new Worker(context, 'choose the meta members', () => this.changing.run(() => this.#pass()))
    this.#alarm = new Alarm(context, () => this.#worker.kick())
  }

  /** Call once the topology is loaded. */
  start(): void {
    this.#isStarted = true
    this.changed()
  }

  /** A machine's record has changed, or a storage node has attached. */
  changed(): void {
    if (this.#isStarted && this.#context.points.machines().length > 0) this.#worker.kick()
  }

  /** Rejects with CONDITION_FAILED in a cluster whose members are not chosen automatically. */
  setCount(count: number): Promise<void> {
    return this.changing.run(async () => {
      const facts = this.facts()
      const advice = 'change its members with "holdfast meta add ID=HOST:PORT" and "holdfast meta remove ID"'
      if (!choosesMembers(facts)) {
        const why = facts.machines.length === 0 ? 'has no machine that runs "holdfast server"' : 'has a witness'
        throw new StoreError('CONDITION_FAILED', `this cluster ${why}: ${advice}`)
      }
      const plan = planFor(facts, count)
      const foreign = facts.members.filter(({ id }) => !facts.machines.some(({ member }) => member?.id === id))
      if (foreign.length > count) {
        const names = foreign.map(({ id }) => id).join(', ')
        throw new StoreError('CONDITION_FAILED', `meta nodes ${names} do not run under "holdfast server": ${advice}`)
      }
      await this.propose({ kind: 'setMemberPlan', ...plan })
    })
  }

  /** Raft keeps a running full member while a witness votes, so a witness machine leaves first. It returns by itself. */
  async remove(id: NodeId): Promise<void> {
    const { replicator } = this.#context
    const facts = this.facts()
    const isRunning = facts.members.some((one) => one.id === id && one.role === 'voter' && one.downMs === undefined)
    const witness = choosesMembers(facts) ? facts.members.find(({ role }) => role === 'witness') : undefined
    if (isRunning && witness !== undefined) await replicator.removeMember(witness.id)
    await replicator.removeMember(id)
  }

  /** True while a witness machine may still be looking for this leader. */
  get awaitsWitness(): boolean {
    const { points, startedMs, isMachinePresent } = this.#context
    if (this.#context.nowMs() - startedMs >= settlingMs) return false
    return points.machines().some((one) => one.role === 'witness' && isMachinePresent?.(one) === false)
  }

  /** True for a learner that was chosen moments ago. */
  isSettling({ id, role }: PeerStatus): boolean {
    return role === 'learner' && (this.#watch.joiningMs(id, this.#context.nowMs()) ?? settlingMs) < settlingMs
  }

  /** The machines whose meta node could not join, while the cluster lacks a member. */
  notices(): HealthFinding[] {
    if (this.#watch.stalls.size === 0 && this.#addFailure === undefined) return []
    const { plan, members, machines } = this.facts()
    if (members.filter(({ role, downMs }) => role === 'voter' && downMs === undefined).length >= plan.count) return []
    return machines.flatMap(({ name, member }) => {
      const joiningMs = member && this.#watch.joiningMs(member.id, this.#context.nowMs())
      if (member !== undefined && joiningMs === undefined) return []
      const isFailing = member?.id === this.#addFailure?.id && (joiningMs ?? 0) >= settlingMs
      const reason = isFailing ? this.#addFailure?.reason : this.#watch.stalls.get(name)?.reason
      const summary = `machine ${name} could not become a meta member, and is tried again: ${reason}`
      return reason === undefined ? [] : [{ code: 'META_JOIN_FAILED', severity: 'notice', summary } as const]
    })
  }

  facts(): ClusterFacts {
    const { replicator, points } = this.#context
    const { id: leader, peers } = replicator.status()
    const nowMs = this.#context.nowMs()
    const records = points.machines()
    const { count, retiring, leaving } = readMembership(points.records)
    const votes = (id: NodeId): boolean => peers.some((peer) => peer.id === id && peer.role !== 'learner')
    const joining = records.flatMap(({ member }) => (member === undefined || votes(member.id) ? [] : [member.id]))
    this.#watch.observe(peers, joining, nowMs)
    const recordOf = (id: NodeId): MachineRecord | undefined => records.find(({ member }) => member?.id === id)
    const members = peers.map(({ id, role, zone }) => ({
      id,
      role: role === 'learner' || role === 'witness' ? role : ('voter' as const),
      downMs: this.#watch.downMs(id, nowMs),
      zone: recordOf(id)?.zone ?? zone,
    }))
    const foreign = peers.filter(({ id }) => recordOf(id) === undefined)
    const machines = records.map((record) => {
      const { name, zone, member, lostMember } = record
      const stall = this.#watch.stalls.get(name)
      return {
        name,
        zone,
        member,
        isServer: record.role === 'server',
        isWitness: record.role === 'witness',
        isEligible: this.#canRun(record, foreign) && nowMs >= (stall?.retryAtMs ?? 0),
        isLeaving: leaving.includes(name),
        stalls: stall?.count ?? 0,
        isLost: lostMember || (member !== undefined && this.#parts.histories?.isGivenUp(member.id) === true),
        isStalled: member !== undefined && this.#watch.isStalled(member.id, nowMs),
      }
    })
    return { leader, plan: { count, retiring }, members, machines, isPaused: this.#isPaused(peers) }
  }

  /** `foreign`: the members that belong to no record. One of them may run on this machine. */
  #canRun(record: MachineRecord, foreign: readonly PeerStatus[]): boolean {
    const { name, role, host, port, isRevoked, storageIds } = record
    if (role === 'storage' || isRevoked) return false
    const witness = witnessOf(this.#context, record)
    if (witness !== undefined) return witness.isPresent && !witness.isInMaintenance
    const address = addressOf(host, port)
    if (foreign.some(({ addresses, machine }) => addresses.includes(address) || machine?.name === name)) return false
    const nodes = storageIds.flatMap((id) => this.#parts.topology.nodes.get(id) ?? [])
    if (nodes.some(({ record }) => record.mode === 'maintenance')) return false
    // A new leader counts a node as up until it times out.
    return nodes.some(({ id, health }) => health === 'up' && this.#parts.sessions.of(id) !== undefined)
  }

  /** Running nodes that support different cluster versions show an upgrade in progress. */
  #isPaused(peers: readonly PeerStatus[]): boolean {
    const nodes = [...this.#parts.topology.nodes.values()]
    if (isInMaintenance({ nodes }) || this.#parts.histories?.keepsMembers === true) return true
    if (this.#context.points.machines().some((one) => witnessOf(this.#context, one)?.isInMaintenance)) return true
    const versions = [
      ...peers.filter(({ reachable }) => reachable).map(({ versionMax }) => versionMax),
      ...nodes.filter(({ health }) => health === 'up').map(({ id }) => this.#parts.sessions.versionOf(id)),
    ]
    return new Set(versions.filter((version) => version > 0)).size > 1
  }

  async #pass(): Promise<void> {
    this.#context.check()
    const facts = this.facts()
    for (const name of this.#watch.stalls.keys()) {
      if (!facts.machines.some((one) => one.name === name)) this.#watch.stalls.delete(name)
    }
    const step = nextStep(facts)
    const delayMs = step === undefined ? pollMsOf(facts) : await this.#attempt(step, facts)
    this.#alarm.set(delayMs === undefined ? undefined : this.#context.nowMs() + delayMs)
  }

  /** Returns the time until the next check. */
  async #attempt(step: MemberStep, facts: ClusterFacts): Promise<number> {
    try {
      await this.#take(step, facts)
      return 0
    } catch (error) {
      const { code, message: reason } = asStoreError(error, 'change the meta members')
      if (code === 'INTERNAL') throw error
      this.#context.orderFailed('choose the meta members', error)
      this.#context.log.debug('a change of the meta members is put off', { step: step.kind, reason })
      return retryMs
    }
  }

  async #take(step: MemberStep, facts: ClusterFacts): Promise<void> {
    const { replicator, points, log } = this.#context
    if (step.kind === 'plan') return this.propose({ kind: 'setMemberPlan', ...step.plan })
    if (step.kind === 'transfer') return void (await replicator.transfer(undefined))
    const record = points.machines().find(({ name }) => name === step.machine) as MachineRecord
    const machine = record.name
    const id = record.member?.id ?? ''
    switch (step.kind) {
      case 'choose': {
        const taken = facts.members.map((member) => member.id)
        const chosen = unusedNodeId(points.records, 'meta', machine, taken)
        await this.#setMember(record, chosen, 'joining', step.replaces)
        return log.info('meta member chosen', { machine, id: chosen, replaces: step.replaces })
      }
      case 'add':
        return this.#add(id, addressOf(record.host, record.port), step.replaces)
      case 'confirm':
        await this.#setMember(record, id, 'member')
        this.#watch.stalls.delete(machine)
        return log.info('meta member joined', { machine, id })
      case 'remove': {
        const reason = step.cause === 'stalled' ? this.#whyStalled(id) : undefined
        await replicator.removeMember(id)
        log.warn('meta member removed', { machine, id, cause: step.cause })
        return reason === undefined ? undefined : this.#giveUp(record, reason)
      }
      case 'clear':
        if (this.#watch.isStalled(id, this.#context.nowMs())) return this.#giveUp(record, this.#whyStalled(id))
        return this.#setMember(record, '', 'member')
    }
  }

  async #add(id: NodeId, address: string, replaces: NodeId | undefined): Promise<void> {
    try {
      await this.#context.replicator.addMember(id, address, 0, replaces)
      this.#addFailure = undefined
    } catch (error) {
      this.#addFailure = { id, reason: asStoreError(error, 'add a meta node').message }
      throw error
    }
  }

  #whyStalled(id: NodeId): string {
    const peer = this.#context.replicator.status().peers.find((one) => one.id === id)
    if (peer === undefined && this.#addFailure?.id === id) return this.#addFailure.reason
    if (peer?.lowSpace === true) return `the disk of meta node ${id} is almost full`
    return `meta node ${id} ${peer?.reachable === true ? 'does not catch up' : 'does not answer'}`
  }

  async #giveUp(record: MachineRecord, reason: string): Promise<void> {
    this.#watch.noteStall(record.name, reason, this.#context.nowMs())
    this.#context.log.warn('meta member could not join', { machine: record.name, reason })
    await this.#setMember(record, '', 'member')
  }

  #setMember({ publicKey, member }: MachineRecord, id: NodeId, state: MemberState, replaces = ''): Promise<void> {
    return this.propose({ kind: 'setMember', publicKey, fromId: member?.id ?? '', id, state, replaces })
  }

  /** Rejects if the command is refused. */
  async propose(proposal: Proposal): Promise<void> {
    const reply = await this.#context.propose(proposal)
    if (!reply.ok) throw new StoreError(reply.code, reply.message)
  }
}

/** Undefined for a single machine, which has nothing to wait for. */
function pollMsOf({ members, machines }: ClusterFacts): number | undefined {
  if (machines.some(({ member }) => member?.state === 'joining')) return joiningPollMs
  // No event tells that the supervisor of a new witness has checked in.
  if (members.length === 2 && machines.some(({ isWitness }) => isWitness)) return retryMs
  return members.length > 1 || machines.length > 1 ? idlePollMs : undefined
}

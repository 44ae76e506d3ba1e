/**
 * Hands leadership to a member that is better off (core/health/handover.ts). A healthy leader sends nothing: it surveys
 * the members only after a sign of trouble. The handover is an ordinary Raft transfer, so a wrong one is still safe.
 */

import {
  chooseSuccessor,
  type HandoverCause,
  handoverCauses,
  type HandoverChoice,
  handoverMemoryMs,
} from '../../core/health/handover.ts'
import { allowanceMs, observedDelayMs } from '../../base/delay/observed-delay.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import { isNodeId, type NodeId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import type { NetServer } from '../../ports/net.ts'
import { raftMethods } from '../../wire/methods.ts'
import { RecentNames } from './recent.ts'
import { type LeaderParts, Searches } from './searches.ts'
import { answerSurvey, probeNodes, surveyedNodes, surveyMembers } from './survey.ts'

/** The leader is stalled when a committed entry has waited this long to be applied. */
const stalledMs = 1500
/** Longer than the interval of a gateway's heartbeats. */
const servedLifeMs = 2500
/** The pause after a survey without a successor, and after a failed transfer, which holds up proposals. */
const pauseMs = 500
const failedPauseMs = 5000
const callMs = 2000

export class Handover {
  readonly searches: Searches
  /** The hosts of the clients whose calls succeeded here. */
  readonly served: RecentNames
  readonly #env: Env
  readonly #parts: LeaderParts
  /** When this node handed over. */
  #handoversMs: number[] = []
  #received: { readonly summary: string; readonly term: number; readonly atMs: number } | undefined
  /** A commit index that was not applied at the last check, and when it was seen. */
  #awaited = { index: 0, sinceMs: 0 }
  #isRequested = false
  /** When the next survey may begin. Infinite during a survey. */
  #nextMs = 0
  #isStopped = false

  constructor(env: Env, parts: LeaderParts) {
    this.#env = env
    this.#parts = parts
    this.searches = new Searches(env, parts)
    this.served = new RecentNames(env.clock, servedLifeMs)
    parts.replicator.onHousekeeping(() => this.#check())
  }

  /** `server` admits only nodes. */
  bind(server: NetServer): void {
    this.searches.bind(server)
    server.unary(raftMethods.requestSurvey, async () => {
      this.#isRequested = true
      this.#check()
      return {}
    })
    server.unary(raftMethods.survey, async ({ nodes }) => ({
      ...(await answerSurvey(this.#env, this.#parts, this.searches, nodes)),
      handoverAgesMs: this.#handoverAgesMs(),
    }))
    server.unary(raftMethods.handedOver, async ({ from, cause }) => {
      if (!isNodeId(from) || !Object.hasOwn(handoverCauses, cause)) {
        throw new StoreError('INVALID_ARGUMENT', 'report a handover: the node id or the cause is not valid')
      }
      const { id, term } = this.#parts.replicator.status()
      const summary = `meta ${from} handed leadership to ${id}, because ${handoverCauses[cause as HandoverCause]}`
      this.#received = { summary, term, atMs: this.#env.clock.monotonicMs() }
      return {}
    })
  }

  stop(): void {
    this.#isStopped = true
    this.searches.wake()
  }

  /** Why this node leads, if it took over recently. */
  notices(): HealthFinding[] {
    if (this.#received === undefined) return []
    const { summary, term, atMs } = this.#received
    const isRecent = this.#leads(term) && this.#env.clock.monotonicMs() - atMs < handoverMemoryMs
    return isRecent ? [{ code: 'LEADER_HANDED_OVER', severity: 'warning', summary }] : []
  }

  #handoverAgesMs(): number[] {
    const nowMs = this.#env.clock.monotonicMs()
    this.#handoversMs = this.#handoversMs.filter((atMs) => nowMs - atMs < handoverMemoryMs)
    return this.#handoversMs.map((atMs) => Math.round(nowMs - atMs))
  }

  #leads(term: number): boolean {
    const status = this.#parts.replicator.status()
    return !this.#isStopped && status.role === 'leader' && status.term === term
  }

  #isStalled(): boolean {
    const { id, commit, applied, peers } = this.#parts.replicator.status()
    // A full disk is a cause of its own.
    if (peers.some((peer) => peer.id === id && peer.logFault !== undefined && peer.logFault !== 'full')) return true
    const nowMs = this.#env.clock.monotonicMs()
    if (applied >= this.#awaited.index) this.#awaited = { index: commit, sinceMs: nowMs }
    return nowMs - this.#awaited.sinceMs >= stalledMs + allowanceMs(this.#env.clock)
  }

  #check(): void {
    const { clock, log } = this.#env
    const { replicator, control } = this.#parts
    const hasTrouble = this.#isStalled() || this.#isRequested || replicator.lowSpace()
    if (clock.monotonicMs() < this.#nextMs) return
    if (!hasTrouble && control.current?.health.takeClientReports() !== true) return
    this.#isRequested = false
    const { term, peers } = replicator.status()
    if (!this.#leads(term) || !peers.some(({ role }) => role === 'follower')) return
    this.#nextMs = Number.POSITIVE_INFINITY
    this.#review(term, hasTrouble).then(
      () => {
        this.#nextMs = clock.monotonicMs() + pauseMs + observedDelayMs(clock)
      },
      (error: unknown) => {
        this.#nextMs = clock.monotonicMs() + failedPauseMs
        log.warn('leadership was not handed over', { reason: asStoreError(error, 'hand leadership over').message })
      },
    )
  }

  async #review(term: number, hasTrouble: boolean): Promise<void> {
    if (!hasTrouble && (await this.#reachesAttachedNodes())) return
    for (let surveys = 1; this.#leads(term); surveys++) {
      const choice = await this.#survey()
      if (choice === undefined || !this.#leads(term)) return
      if (surveys >= choice.surveys) return this.#transfer(choice)
    }
  }

  #isAttached(node: NodeId): boolean {
    return this.#parts.control.current?.sessions.of(node) !== undefined
  }

  /** Clients report slow nodes under any heavy load. This check spares the other members a survey. */
  async #reachesAttachedNodes(): Promise<boolean> {
    const nodes = surveyedNodes(this.#parts).filter(({ id }) => this.#isAttached(id))
    return (await probeNodes(this.#env, nodes)).length === nodes.length
  }

  async #survey(): Promise<HandoverChoice | undefined> {
    const nodes = surveyedNodes(this.#parts)
    const [reached, members] = await Promise.all([
      probeNodes(this.#env, nodes),
      surveyMembers(this.#env, this.#parts, nodes),
    ])
    const leader = {
      heard: nodes.map(({ id }) => id).filter((id) => this.#isAttached(id)),
      reached,
      isStalled: this.#isStalled(),
      lacksSpace: this.#parts.replicator.refusesGrowth(),
      machines: new Map(
        this.#parts.control.current?.topology.members.nodes.map(({ node, machine }) => [node, machine]),
      ),
      servedHosts: this.served.list().length,
    }
    return chooseSuccessor(leader, members)
  }

  async #transfer({ to, cause }: HandoverChoice): Promise<void> {
    const { clock, log, metrics, net } = this.#env
    const { replicator } = this.#parts
    log.warn('leader hands over', { to, cause, reason: handoverCauses[cause] })
    const successor = await replicator.transfer(to)
    this.#handoversMs.push(clock.monotonicMs())
    metrics.count('holdfast_raft_handovers_total', 1, { cause })
    const request = { from: replicator.status().id, cause }
    // If this fails, the status only lacks a notice.
    await net
      .call(replicator.addressOf(successor), raftMethods.handedOver, request, { timeoutMs: callMs })
      .catch(() => undefined)
  }
}

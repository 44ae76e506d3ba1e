/**
 * Runs the failure detector (core/health): feeds it session events, probes nodes, and fences those that are down.
 *
 * Invariant: a node is treated as down only once `nodeDown` is committed. Until then it is at most suspected, which
 * only moves load away. A node that shut down gracefully is shown as down at once, since it serves no reads, but is
 * fenced and repaired only after the usual timeout.
 */

import { allowanceMs } from '../../../base/delay/observed-delay.ts'
import { FlapWatch } from '../../../core/health/flaps.ts'
import { HealthWatch, type HealthEvent, type HealthVerdict, type ProbeOutcome } from '../../../core/health/health.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { holdfast } from '../../../wire/messages.ts'
import { storageMethods } from '../../../wire/methods.ts'
import type { LeaderLoss } from '../../common/types.ts'
import type { Sessions } from './sessions.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'
import type { Topology } from './topology.ts'
import type { NodeView } from './views.ts'

const probeTimeoutMs = 500
/** A timer this late means that the process was paused, not merely busy. */
const pausedMs = 1000
/** How often extended timeouts are compared with the observed delay. */
const recheckMs = 250

/** How a node went down. Times are monotonic. */
export interface Absence {
  /** When it was last heard from. */
  readonly lastGoodMs: number
  readonly detectedMs: number
  readonly reason: string
}

export class HealthControl {
  readonly #context: LeaderContext
  readonly #topology: Topology
  readonly #sessions: Sessions
  readonly #watch: HealthWatch
  readonly #alarm: Alarm
  readonly #recheck: Alarm
  /** The allowance for observed delay that the detector has. */
  #extraMs = 0
  readonly #flaps = new FlapWatch()
  /** Nodes that this leader saw go down. */
  readonly #absences = new Map<NodeId, Absence>()
  readonly #loss: LeaderLoss | undefined
  #hasClientReports = false

  /** `loss`: set if the previous leader stopped responding. Nodes that never attach count as last seen then. */
  constructor(context: LeaderContext, topology: Topology, sessions: Sessions, loss?: LeaderLoss) {
    this.#loss = loss
    this.#context = context
    this.#topology = topology
    this.#sessions = sessions
    this.#watch = new HealthWatch(context.config.health)
    this.#alarm = new Alarm(context, () => this.feed({ kind: 'time' }))
    this.#recheck = new Alarm(context, () => this.feed({ kind: 'time' }))
  }

  /** Starts a fresh timeout for every known node. */
  start(): void {
    // Do not probe after a full cluster restart: nodes that are still starting refuse connections.
    const ranOn = this.#loss?.leader !== undefined
    for (const node of this.#topology.nodes.values()) this.#known(node, ranOn && node.record.mode !== 'maintenance')
  }

  #known(node: NodeView, dial = false): void {
    const health = node.record.health === 'down' ? 'down' : 'up'
    // The detector emits no verdict for a `known` event, so update the topology here.
    this.#topology.setHealth(node.id, health)
    this.feed({ kind: 'known', node: node.id, health, dial: dial && health === 'up' })
  }

  /** A request for placements names the disks that failed its client or were slow. */
  clientAvoids({ slow = [], exclude = [], have = [] }: holdfast.v1.PlaceRequest.$Properties): void {
    const kept = new Set(have)
    for (const disk of new Set([...slow, ...exclude.filter((one) => !kept.has(one))])) {
      const node = this.#topology.nodeOf(disk)?.id
      if (node !== undefined) this.feed({ kind: 'avoided', node })
    }
  }

  /** True if a client had trouble with a node since the last call. */
  takeClientReports(): boolean {
    const had = this.#hasClientReports
    this.#hasClientReports = false
    return had
  }

  feed(event: HealthEvent): void {
    if (event.kind === 'accused' || event.kind === 'avoided') this.#hasClientReports = true
    const nowMs = this.#context.nowMs()
    const dueMs = this.#watch.nextMs()
    // After a process or machine pause, timers fire before the pending heartbeats are read.
    if (dueMs !== undefined && nowMs - dueMs > pausedMs) {
      this.#context.log.info('this leader did not run for a while', { lateMs: Math.round(nowMs - dueMs) })
      this.#watch.feed({ kind: 'overslept' }, nowMs)
    }
    if (event.kind === 'heard') this.#observeGap(event.node)
    const extraMs = allowanceMs(this.#context.env.clock)
    // Only a `time` event acts on the deadlines that a smaller allowance moves into the past.
    this.#extraMs = event.kind === 'time' ? extraMs : Math.max(extraMs, this.#extraMs)
    this.#watch.allow(this.#extraMs)
    for (const verdict of this.#watch.feed(event, this.#context.nowMs())) this.#applyVerdict(verdict)
    this.#alarm.set(this.#watch.nextMs())
    if (this.#extraMs > 0) this.#recheck.setEarlier(nowMs + recheckMs)
  }

  /** An idle node sends a heartbeat at least twice in `suspectMs`. The rest of a longer gap is delay. */
  #observeGap(node: NodeId): void {
    const { heartbeatMs, suspectMs } = this.#context.config.health
    this.#context.env.clock.observed?.observe(this.silentMs(node) - Math.max(heartbeatMs, suspectMs / 2))
  }

  silentMs(node: NodeId): number {
    return this.#watch.silentMs(node, this.#context.nowMs()) ?? 0
  }

  /** Nodes with live disks whose heartbeats are not arriving. They may be dead, which will be known soon. */
  unheard(): NodeId[] {
    const counts = ({ health, record }: NodeView): boolean =>
      health !== 'down' && record.disks.some((disk) => this.#topology.disks.get(disk)?.record.live === true)
    const nodes = [...this.#topology.nodes.values()].filter((node) => counts(node) && !this.isHeartbeating(node.id))
    return nodes.map(({ id }) => id).sort()
  }

  /** Undefined if the node is up, or went down before this term. */
  absence(node: NodeId): Absence | undefined {
    return this.#absences.get(node)
  }

  /** Handles a committed change of a node's record. If the node was fenced, its session must register again. */
  recordChanged(node: NodeView): void {
    const down = node.record.health === 'down'
    if (this.#watch.silentMs(node.id, this.#context.nowMs()) === undefined) this.#known(node)
    else if (down !== (this.#watch.health(node.id) === 'down') && this.#sessions.of(node.id) === undefined) {
      // The record and the detector disagree, and the node has no session. A node that registered is suspected until
      // its first heartbeat.
      const health = down ? 'down' : 'suspected'
      this.feed({ kind: 'known', node: node.id, health })
      this.#topology.setHealth(node.id, health)
    }
    if (!down) return
    this.#topology.setHealth(node.id, 'down')
    this.#sessions.fence(node.id, 'it was declared down')
  }

  #applyVerdict(verdict: HealthVerdict): void {
    const { node } = verdict
    if (verdict.kind === 'probe') {
      this.#context.run('probe a node', () => this.#probe(node))
      return
    }
    if (verdict.kind === 'up') this.#absences.delete(node)
    else if (!this.#absences.has(node) && !this.isHeartbeating(node)) {
      const detectedMs = this.#context.nowMs()
      const heardMs = detectedMs - this.silentMs(node)
      const lastGoodMs =
        this.#sessions.versionOf(node) > 0 ? heardMs : Math.min(heardMs, this.#loss?.lastHeardMs ?? heardMs)
      this.#absences.set(node, { lastGoodMs, detectedMs, reason: verdict.reason })
    }
    if (verdict.kind === 'down') {
      this.#context.log.warn('node down', { node, reason: verdict.reason })
      this.#topology.setHealth(node, this.#watch.orderly(node) ? 'down' : 'suspected', verdict.reason)
      this.#context.run('fence a node', () => this.#fence(node), { isEssential: true })
      return
    }
    const { reason } = verdict
    if (verdict.kind === 'up') this.#context.log.info('node up', { node, reason })
    else if (this.#watch.orderly(node)) this.#context.log.info('node stopped in order', { node })
    else this.#context.log.warn('node suspected', { node, reason })
    this.#noteAbsence(node, verdict.kind)
    const stopped = verdict.kind === 'suspected' && this.#watch.orderly(node)
    const view = this.#topology.nodes.get(node)
    if (view !== undefined) view.stoppedMs = stopped ? this.#context.nowMs() : undefined
    this.#topology.setHealth(node, stopped ? 'down' : verdict.kind, verdict.reason)
  }

  /** True while the node's heartbeats arrive, whether or not clients can reach it. */
  isHeartbeating(node: NodeId): boolean {
    const limitMs = (this.#context.config.health.suspectMs + this.#extraMs) / 2
    return this.#sessions.of(node) !== undefined && this.silentMs(node) < limitMs
  }

  /** A graceful shutdown or maintenance does not count as flapping. */
  #noteAbsence(node: NodeId, kind: 'up' | 'suspected'): void {
    const nowMs = this.#context.nowMs()
    const view = this.#topology.nodes.get(node)
    if (view === undefined) return
    if (kind === 'up') this.#flaps.back(node, nowMs)
    else if (!this.#watch.orderly(node) && view.record.mode !== 'maintenance') this.#flaps.gone(node, nowMs)
    view.unsteady = this.#flaps.unsteady(node, nowMs)
    if (view.unsteady === undefined) return
    const { steadyAtMs, absences } = view.unsteady
    const steadyInMs = Math.round(steadyAtMs - nowMs)
    this.#context.log.warn('node comes and goes', { node, absences, steadyInMs })
  }

  async #fence(node: NodeId): Promise<void> {
    const incarnation = this.#topology.nodes.get(node)?.record.incarnation
    if (incarnation === undefined) return
    const reply = await this.#context.propose({ kind: 'nodeDown', node, incarnation })
    if (!reply.ok) this.#context.log.warn('node was not fenced', { node, code: reply.code, reason: reply.message })
    // Refresh explicitly: a node that never registered in this term has no session to end.
    this.#topology.nodeChanged(node)
  }

  async #probe(node: NodeId): Promise<void> {
    const addresses = this.#topology.nodes.get(node)?.record.addresses ?? []
    let outcome: ProbeOutcome = 'silent'
    for (const address of addresses) {
      outcome = await this.#dial(address)
      if (outcome === 'alive') break
    }
    if (!this.#context.ended) this.feed({ kind: 'probed', node, outcome })
  }

  /** Any reply, even an error about chunk 0, shows that the process is alive. */
  async #dial(address: string): Promise<ProbeOutcome> {
    try {
      const request = { id: 0, offset: 0, length: 0, disk: 0 }
      await this.#context.env.net.call(address, storageMethods.getChunk, request, { timeoutMs: probeTimeoutMs })
      return 'alive'
    } catch (error) {
      if (isStoreError(error) && error.code === 'UNAVAILABLE') return 'refused'
      return isStoreError(error) && error.code === 'TIMEOUT' ? 'silent' : 'alive'
    }
  }
}

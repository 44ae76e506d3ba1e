/**
 * The failure detector for storage nodes. Its inputs are heartbeats, broken streams, probes and timeouts.
 *
 * - up -> suspected: the stream broke, or no message arrived for `suspectMs`. Less silence suffices if a writer confirms it.
 * - suspected -> down: `refusalsDown` consecutive probes were refused, or no message arrived for `downMs`. A refusal
 *   proves that the process is gone, whereas silence may be a slow network.
 * - any -> up: the node is attached and sent a message. A down node stays down until it attaches again.
 *
 * A node that shut down gracefully is probably restarting, so it is not probed and can only time out.
 * A node that sends heartbeats but is unreachable for clients is probed too. It is suspected after `missesSuspected`
 * consecutive misses and up after `answersUp` replies, but never down for that alone. If most nodes miss their probes,
 * the fault is the leader's, and none is suspected.
 */

import { IndexedHeap } from '../../base/heap.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Health } from '../../model/states.ts'

export interface HealthTimes {
  readonly heartbeatMs?: number
  readonly suspectMs: number
  readonly downMs: number
  /** Consecutive refused probes that mark a node down. Default: 3. */
  readonly refusalsDown?: number
}

export type ProbeOutcome = 'alive' | 'refused' | 'silent'

export type HealthEvent =
  /**
   * A node from the metadata. It counts as just heard, which gives it time to attach to a new leader. `dial`: probe it
   * unless it attaches at once, since it may have died with the previous leader.
   */
  | { readonly kind: 'known'; readonly node: NodeId; readonly health: Health; readonly dial?: boolean }
  /** The node registered on a stream. */
  | { readonly kind: 'attached'; readonly node: NodeId }
  /** Any message of an attached node. */
  | { readonly kind: 'heard'; readonly node: NodeId }
  /** Its stream closed. `orderly`: after a graceful shutdown. */
  | { readonly kind: 'lost'; readonly node: NodeId; readonly orderly: boolean }
  /** `alive`: it answered anything. `refused`: nothing listens. `silent`: no answer in time. */
  | { readonly kind: 'probed'; readonly node: NodeId; readonly outcome: ProbeOutcome }
  /** A client could not reach it. */
  | { readonly kind: 'accused'; readonly node: NodeId }
  /** A writer found it slow or failing. */
  | { readonly kind: 'avoided'; readonly node: NodeId }
  /** The leader itself was paused, so the silence so far says nothing about the nodes. */
  | { readonly kind: 'overslept' }
  | { readonly kind: 'time' }

export type HealthVerdict =
  | { readonly kind: 'up' | 'suspected' | 'down'; readonly node: NodeId; readonly reason: string }
  /** Dial the node and feed `probed`. At most one is outstanding for a node. */
  | { readonly kind: 'probe'; readonly node: NodeId }

const refusalsDownDefault = 3
const missesSuspected = 3
const answersUp = 2
/** A node that a writer avoids is suspected after this share of `suspectMs`, but not before an idle heartbeat is overdue. */
const avoidedShare = 0.6
const idleHeartbeats = 3.5
const refusedProbeMs = 300
/** Most nodes attach to a new leader within this time. */
const dialMs = 200
const otherProbeMs = 1000

interface Watched {
  readonly id: NodeId
  health: Health
  attached: boolean
  orderly: boolean
  heardMs: number
  /** When a writer first reported it since `heardMs`. Any earlier time means no report. */
  avoidedMs: number
  refusals: number
  /** The node sends heartbeats but does not answer at its address. */
  unreachable: boolean
  /** Consecutive probes that contradict `unreachable`. */
  against: number
  /** Its last probe failed while its heartbeats arrived. */
  isMissed: boolean
  probing: boolean
  /** When the node last answered a probe while attached. */
  answeredMs: number
  /** When to probe next. Infinite if no probe is due. */
  probeMs: number
}

export class HealthWatch {
  readonly #times: HealthTimes
  readonly #nodes = new Map<NodeId, Watched>()
  readonly #deadlines = new IndexedHeap<NodeId, number>((a, b) => a - b)
  #allowanceMs = 0

  constructor(times: HealthTimes) {
    this.#times = times
  }

  /** Extends the limits on silence, because hosts are slow. Refused probes still count at once. */
  allow(extraMs: number): void {
    if (extraMs === this.#allowanceMs) return
    this.#allowanceMs = extraMs
    for (const watched of this.#nodes.values()) this.#schedule(watched)
  }

  /** `down` for a node that was never seen. */
  health(node: NodeId): Health {
    return this.#nodes.get(node)?.health ?? 'down'
  }

  /** True if the node shut down gracefully and has not attached since. */
  orderly(node: NodeId): boolean {
    return this.#nodes.get(node)?.orderly === true
  }

  /** Time since the node was last heard; undefined for one that never was. */
  silentMs(node: NodeId, nowMs: number): number | undefined {
    const watched = this.#nodes.get(node)
    return watched === undefined ? undefined : Math.max(0, nowMs - watched.heardMs)
  }

  /** When `time` is to be fed next; undefined when nothing is pending. */
  nextMs(): number | undefined {
    return this.#deadlines.peek()?.value
  }

  feed(event: HealthEvent, nowMs: number): HealthVerdict[] {
    if (event.kind === 'time') return this.#time(nowMs)
    if (event.kind === 'overslept') return this.#overslept(nowMs)
    const known = this.#nodes.get(event.node)
    if (known === undefined && event.kind !== 'known' && event.kind !== 'attached') return []
    const watched = known ?? this.#watch(event.node, nowMs)
    const verdicts: HealthVerdict[] = []
    if (event.kind === 'known') learn(watched, event, nowMs)
    else if (event.kind === 'attached') this.#attached(watched, nowMs, verdicts)
    else if (event.kind === 'heard') heard(watched, nowMs, verdicts)
    else if (event.kind === 'lost') this.#lost(watched, event.orderly, nowMs, verdicts)
    else if (event.kind === 'accused') this.#reportedUnreachable(watched, nowMs, verdicts)
    else if (event.kind === 'avoided') avoided(watched, nowMs)
    else this.#probed(watched, event.outcome, nowMs, verdicts)
    this.#schedule(watched)
    return verdicts
  }

  #overslept(nowMs: number): HealthVerdict[] {
    for (const watched of this.#nodes.values()) {
      watched.heardMs = Math.max(watched.heardMs, nowMs)
      this.#schedule(watched)
    }
    return []
  }

  #watch(id: NodeId, nowMs: number): Watched {
    const watched: Watched = {
      id,
      health: 'up',
      attached: false,
      orderly: false,
      heardMs: nowMs,
      avoidedMs: Number.NEGATIVE_INFINITY,
      refusals: 0,
      unreachable: false,
      against: 0,
      isMissed: false,
      probing: false,
      answeredMs: Number.NEGATIVE_INFINITY,
      probeMs: Number.POSITIVE_INFINITY,
    }
    this.#nodes.set(id, watched)
    return watched
  }

  #attached(watched: Watched, nowMs: number, verdicts: HealthVerdict[]): void {
    watched.attached = true
    watched.isMissed = false
    watched.orderly = false
    if (watched.health !== 'up') verdicts.push({ kind: 'up', node: watched.id, reason: 'registered' })
    settleUp(watched, nowMs)
  }

  #lost(watched: Watched, orderly: boolean, nowMs: number, verdicts: HealthVerdict[]): void {
    if (!watched.attached) return
    watched.attached = false
    watched.orderly = orderly
    if (watched.health === 'down') return
    this.#suspect(watched, orderly ? 'shut down gracefully' : 'connection lost', nowMs, verdicts)
  }

  #suspect(watched: Watched, reason: string, nowMs: number, verdicts: HealthVerdict[]): void {
    if (watched.health === 'up') {
      watched.health = 'suspected'
      verdicts.push({ kind: 'suspected', node: watched.id, reason })
    }
    if (!watched.orderly) watched.probeMs = nowMs
    this.#probeIfDue(watched, nowMs, verdicts)
  }

  #probeIfDue(watched: Watched, nowMs: number, verdicts: HealthVerdict[]): void {
    if (watched.health === 'down' || watched.probing || watched.probeMs > nowMs) return
    watched.probing = true
    watched.probeMs = Number.POSITIVE_INFINITY
    verdicts.push({ kind: 'probe', node: watched.id })
  }

  /** Coalesces client reports: no new probe while one runs, or shortly after. */
  #reportedUnreachable(watched: Watched, nowMs: number, verdicts: HealthVerdict[]): void {
    if (watched.health !== 'up' || !watched.attached || watched.probing) return
    if (watched.probeMs !== Number.POSITIVE_INFINITY) return
    if (nowMs < watched.answeredMs + otherProbeMs) return
    watched.probeMs = nowMs
    this.#probeIfDue(watched, nowMs, verdicts)
  }

  /** True if the probes fail for several nodes, and for most of those whose heartbeats arrive. */
  #missesMost(): boolean {
    const attached = [...this.#nodes.values()].filter((one) => one.attached && (one.health === 'up' || one.unreachable))
    const missed = attached.filter((one) => one.isMissed).length
    return missed > 1 && 2 * missed > attached.length
  }

  /** Handles a probe result for a node whose heartbeats arrive. */
  #reached(watched: Watched, alive: boolean, nowMs: number, verdicts: HealthVerdict[]): void {
    if (alive) watched.answeredMs = nowMs
    watched.isMissed = !alive
    const isCleared = alive || this.#missesMost()
    watched.against = isCleared === watched.unreachable ? watched.against + 1 : 0
    if (!watched.unreachable && watched.against >= missesSuspected) {
      watched.unreachable = true
      watched.against = 0
      this.#suspect(watched, 'sends heartbeats, but is unreachable at its address', nowMs, verdicts)
    } else if (watched.unreachable && watched.against >= answersUp) {
      verdicts.push({
        kind: 'up',
        node: watched.id,
        reason: alive ? 'reachable at its address again' : 'the leader cannot reach most nodes',
      })
      settleUp(watched, watched.heardMs)
    } else if (watched.unreachable || watched.against > 0) watched.probeMs = nowMs + otherProbeMs
    if (!alive && isCleared) watched.probeMs = nowMs + otherProbeMs
  }

  #probed(watched: Watched, outcome: ProbeOutcome, nowMs: number, verdicts: HealthVerdict[]): void {
    watched.probing = false
    if (watched.health === 'down') return
    if (watched.attached && (watched.health === 'up' || watched.unreachable)) {
      this.#reached(watched, outcome === 'alive', nowMs, verdicts)
      return
    }
    if (watched.health === 'up') {
      // The node never attached to this leader. Only a refusal is evidence that it is gone.
      if (outcome !== 'refused') return
      watched.health = 'suspected'
      verdicts.push({ kind: 'suspected', node: watched.id, reason: 'nothing listens at its address' })
    }
    watched.refusals = outcome === 'refused' ? watched.refusals + 1 : 0
    const { refusalsDown = refusalsDownDefault } = this.#times
    if (watched.refusals >= refusalsDown) {
      this.#down(watched, `nothing listens at its address (${refusalsDown} probes refused)`, verdicts)
      return
    }
    watched.probeMs = nowMs + (outcome === 'refused' ? refusedProbeMs : otherProbeMs)
  }

  #down(watched: Watched, reason: string, verdicts: HealthVerdict[]): void {
    watched.health = 'down'
    watched.probeMs = Number.POSITIVE_INFINITY
    verdicts.push({ kind: 'down', node: watched.id, reason })
  }

  #time(nowMs: number): HealthVerdict[] {
    const verdicts: HealthVerdict[] = []
    for (;;) {
      const first = this.#deadlines.peek()
      if (first === undefined || first.value > nowMs) return verdicts
      const watched = this.#nodes.get(first.key)
      this.#deadlines.pop()
      if (watched === undefined || watched.health === 'down') continue
      const silentMs = nowMs - watched.heardMs
      // Compared as `#schedule` computes it: `nowMs - heardMs >= downMs` can round the other way and never be reached.
      if (nowMs >= watched.heardMs + this.#times.downMs + this.#allowanceMs) {
        if (watched.health === 'up') verdicts.push({ kind: 'suspected', node: watched.id, reason: 'no heartbeat' })
        this.#down(watched, `no heartbeat for ${Math.round(silentMs)} ms`, verdicts)
      } else if (watched.health === 'up' && nowMs >= this.#suspectAtMs(watched) + this.#allowanceMs) {
        this.#suspect(watched, `no heartbeat for ${Math.round(silentMs)} ms`, nowMs, verdicts)
      } else this.#probeIfDue(watched, nowMs, verdicts)
      this.#schedule(watched)
    }
  }

  #suspectAtMs({ heardMs, avoidedMs }: Watched): number {
    const { suspectMs, heartbeatMs = suspectMs } = this.#times
    if (avoidedMs <= heardMs) return heardMs + suspectMs
    const earlyMs = heardMs + Math.max(avoidedShare * suspectMs, idleHeartbeats * heartbeatMs)
    return Math.min(heardMs + suspectMs, Math.max(avoidedMs, earlyMs))
  }

  #schedule(watched: Watched): void {
    if (watched.health === 'down') {
      this.#deadlines.delete(watched.id)
      return
    }
    const silenceMs =
      watched.health === 'up'
        ? this.#suspectAtMs(watched) + this.#allowanceMs
        : watched.heardMs + this.#times.downMs + this.#allowanceMs
    // Ignore the due time of a running probe, or the timer would fire in an endless loop.
    const probeMs = watched.probing ? Number.POSITIVE_INFINITY : watched.probeMs
    this.#deadlines.set(watched.id, Math.min(silenceMs, probeMs))
  }
}

function learn(
  watched: Watched,
  { health, dial = false }: Extract<HealthEvent, { readonly kind: 'known' }>,
  nowMs: number,
): void {
  if (health === 'up') settleUp(watched, nowMs)
  if (dial) watched.probeMs = nowMs + dialMs
  watched.health = health
  watched.heardMs = nowMs
  watched.refusals = 0
}

function avoided(watched: Watched, nowMs: number): void {
  if (watched.avoidedMs <= watched.heardMs) watched.avoidedMs = nowMs
}

function heard(watched: Watched, nowMs: number, verdicts: HealthVerdict[]): void {
  // A fenced node must register again before its messages count.
  if (!watched.attached || watched.health === 'down') return
  watched.heardMs = nowMs
  if (watched.health === 'up' || watched.unreachable) return
  verdicts.push({ kind: 'up', node: watched.id, reason: 'heartbeats resumed' })
  settleUp(watched, nowMs)
}

function settleUp(watched: Watched, nowMs: number): void {
  watched.health = 'up'
  watched.heardMs = nowMs
  watched.refusals = 0
  watched.unreachable = false
  watched.against = 0
  watched.probeMs = Number.POSITIVE_INFINITY
}

/**
 * Adaptive election timeout. A CPU-starved leader can be silent past the timeout and still be alive. Replacing it costs
 * an outage and gains nothing, because its successor shares the machine. So each member tracks how long peers were
 * silent before they resumed, and waits twice as long. A single silence changes nothing, and a peer whose connection
 * was reset counts as dead (`gone`).
 *
 * Invariants: the extension needs two such silences, is at most `extensionMax` election timeouts, and decays to zero. It
 * is measured in this node's ticks, which stop while this node is paused.
 */

import type { NodeId } from '../../model/ids.ts'

/** Maximum extension, in election timeouts. */
const extensionMax = 3
/** A peer silent for more election timeouts than this was down, not busy. */
const busyMax = 8
/** Half-life of the extension, in election timeouts. */
const halfLifeTimeouts = 240
/** Election timeouts without a long silence after which the hosts count as calm. */
const calmTimeouts = 60

export class AdaptiveTimeout {
  readonly #electionTicks: number
  #now = 0
  /** Tick from which silence counts, for each member that is expected to send regularly. */
  readonly #lastHeard = new Map<NodeId, number>()
  #extra = 0
  /** One long silence was seen, so the next one extends the timeout. */
  #sawSilence = false
  #updatedAt = 0
  #stalledAt = 0

  constructor(electionTicks: number) {
    this.#electionTicks = electionTicks
  }

  /** Ticks added to the election timeout. */
  get extra(): number {
    return this.#extra
  }

  /** True unless silences have extended the timeout, and the last of them was recent. */
  get isCalm(): boolean {
    return this.#extra === 0 || this.#now - this.#stalledAt >= calmTimeouts * this.#electionTicks
  }

  tick(): void {
    this.#now++
    if (!this.#sawSilence || this.#now - this.#updatedAt < halfLifeTimeouts * this.#electionTicks) return
    this.#extra >>= 1
    this.#sawSilence = this.#extra > 0
    this.#updatedAt = this.#now
  }

  /** Records a message from `id` and expects another by the next heartbeat, which is `idleTicks` later than usual. */
  expect(id: NodeId, idleTicks: number): void {
    this.#lastHeard.set(id, this.#now + idleTicks)
  }

  /** A message from `id` ends its silence. Adjusts the extension to that silence. */
  heard(id: NodeId): void {
    const spoke = this.#lastHeard.get(id)
    if (spoke === undefined || spoke >= this.#now) return
    this.#lastHeard.delete(id)
    const silence = this.#now - spoke
    if (silence > busyMax * this.#electionTicks) return
    const wanted = Math.min(2 * silence, (1 + extensionMax) * this.#electionTicks) - this.#electionTicks
    if (wanted > 0) this.#stalledAt = this.#now
    if (wanted <= 0 || wanted * 2 < this.#extra) return
    if (this.#sawSilence) this.#extra = Math.max(this.#extra, wanted)
    this.#sawSilence = true
    this.#updatedAt = this.#now
  }

  /** The connection to `id` broke, so its silence must not extend the timeout. */
  gone(id: NodeId): void {
    this.#lastHeard.delete(id)
  }
}

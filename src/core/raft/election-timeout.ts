/**
 * How long a silence is borne beyond the election timeout: longer where silences lately ended by themselves.
 *
 * A process that gets its processor only now and then is silent for longer than the timeout and yet alive. Deposing it costs a
 * gap each time and helps nobody, since its successor has the same machine. So every member remembers how long others were
 * silent before they spoke again, and waits twice as long, for a while and within bounds. One silence alone may be an accident, and
 * changes nothing. A leader whose connection was reset is dead, and nobody waits for it (`gone`).
 * Invariants: without at least two such silences nothing is added; what is added is bounded by `stretchMax` election timeouts and
 * forgotten in the end; it is counted in ticks of this node, which do not pass while it stands still itself.
 */

import type { NodeId } from '../../model/ids.ts'

/** Most that is added, in election timeouts. */
const stretchMax = 3
/** Who is silent for more election timeouts was away, and not busy. */
const busyMax = 8
/** Election timeouts after which half of what was learned is forgotten. */
const memory = 240

export class Patience {
  readonly #electionTicks: number
  #now = 0
  /** When each member spoke last that is expected to speak all the time. */
  readonly #spoke = new Map<NodeId, number>()
  #extra = 0
  /** There was such a silence: the next one counts. */
  #warned = false
  #learned = 0

  constructor(electionTicks: number) {
    this.#electionTicks = electionTicks
  }

  /** Ticks that are waited on top of an election timeout. */
  get extra(): number {
    return this.#extra
  }

  tick(): void {
    this.#now++
    if (!this.#warned || this.#now - this.#learned < memory * this.#electionTicks) return
    this.#extra >>= 1
    this.#warned = this.#extra > 0
    this.#learned = this.#now
  }

  /** `id` spoke, and is expected to speak again with the next heartbeat. */
  expect(id: NodeId): void {
    this.#spoke.set(id, this.#now)
  }

  /** `id` speaks: what a silence of it was is known now. */
  heard(id: NodeId): void {
    const spoke = this.#spoke.get(id)
    if (spoke === undefined || spoke === this.#now) return
    this.#spoke.delete(id)
    const silence = this.#now - spoke
    if (silence > busyMax * this.#electionTicks) return
    const wanted = Math.min(2 * silence, (1 + stretchMax) * this.#electionTicks) - this.#electionTicks
    if (wanted <= 0 || wanted * 2 < this.#extra) return
    if (this.#warned) this.#extra = Math.max(this.#extra, wanted)
    this.#warned = true
    this.#learned = this.#now
  }

  /** `id` is gone, and not busy. */
  gone(id: NodeId): void {
    this.#spoke.delete(id)
  }
}

/** Knows whether this machine's gateway is ready, and tells a slow gateway from one that hangs. */

import { allowanceMs } from '../../base/delay/observed-delay.ts'
import type { AddressEnv } from './ports.ts'

const patienceMinMs = 1500
const patienceMaxMs = 10_000
/** The load follows the address. Without this memory, the same stall would move it again and again. */
const stallMemoryMs = 300_000

export class GatewayWatch {
  readonly #env: Pick<AddressEnv, 'clock' | 'gateway'>
  readonly #onChange: () => void
  #wasReady = false
  #isAsking = false
  #askedMs = Number.NEGATIVE_INFINITY
  #stall = { lengthMs: 0, untilMs: 0 }

  constructor(env: Pick<AddressEnv, 'clock' | 'gateway'>, onChange: () => void) {
    this.#env = env
    this.#onChange = onChange
  }

  get #stallMs(): number {
    return this.#env.clock.monotonicMs() < this.#stall.untilMs ? this.#stall.lengthMs : 0
  }

  /** How long the gateway or this process may be silent. */
  get patienceMs(): number {
    return Math.min(patienceMaxMs, Math.max(patienceMinMs + allowanceMs(this.#env.clock), 2 * this.#stallMs))
  }

  get isReady(): boolean {
    return this.#wasReady && !(this.#isAsking && this.#env.clock.monotonicMs() - this.#askedMs >= this.patienceMs)
  }

  /** Records a wait that has ended. One that no patience covers was an outage. */
  stalled(lengthMs: number): void {
    if (lengthMs > patienceMaxMs || 1.5 * lengthMs < this.#stallMs) return
    this.#stall = {
      lengthMs: Math.max(lengthMs, this.#stallMs),
      untilMs: this.#env.clock.monotonicMs() + stallMemoryMs,
    }
  }

  async check(everyMs: number, isPassive: boolean): Promise<void> {
    const { clock, gateway } = this.#env
    if (this.#isAsking || (this.#wasReady && clock.monotonicMs() - this.#askedMs < everyMs)) return
    this.#isAsking = true
    this.#askedMs = clock.monotonicMs()
    const isReady = await gateway.isReady(isPassive)
    const isChanged = isReady !== this.isReady
    if (isReady && this.#wasReady) this.stalled(clock.monotonicMs() - this.#askedMs)
    this.#isAsking = false
    this.#wasReady = isReady
    if (isChanged) this.#onChange()
  }
}

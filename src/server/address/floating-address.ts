/** Follows the leader's plan for the floating address. Without a plan it has no timer and no socket. */

import type { AddressPlan, AddressReport } from '../../model/address/plan.ts'
import { Candidacy } from './candidacy.ts'
import type { AddressEnv } from './ports.ts'

export class FloatingAddress {
  readonly #env: AddressEnv
  readonly #name: string
  readonly #onNews: () => void
  #candidacy: Candidacy | undefined
  #reported = ''
  #isLeaving = false

  /** `onNews` is called when the leader should get a new report. */
  constructor(env: AddressEnv, name: string, onNews: () => void) {
    this.#env = env
    this.#name = name
    this.#onNews = onNews
  }

  get report(): AddressReport | undefined {
    return this.#candidacy?.report
  }

  follow(sent: AddressPlan | undefined): void {
    if (this.#isLeaving) return
    // The bytes of a message may be a view of a buffer that is used again.
    const plan = sent && { ...sent, key: Uint8Array.from(sent.key) }
    if (plan?.address !== this.#candidacy?.plan.address) this.close()
    if (plan === undefined) return
    this.#candidacy ??= new Candidacy(this.#env, this.#name, plan, () => this.#compare())
    this.#candidacy.plan = plan
  }

  /** Call it when a process has died. Clients use up their retries quickly on a port that refuses them. */
  checkGateway(): void {
    this.#candidacy?.checkGateway()
  }

  /** Call it before the gateway stops. If no other machine can take the address, it stays until `close`. */
  async handOver(): Promise<void> {
    this.#isLeaving = true
    await this.#candidacy?.leave()
  }

  close(): void {
    this.#candidacy?.close()
    this.#candidacy = undefined
  }

  #compare(): void {
    const text = JSON.stringify(this.report)
    if (text !== this.#reported) this.#onNews()
    this.#reported = text
  }
}

/**
 * The capabilities of one manifest page, chunk or writer lease, one for each storage node, and their renewal.
 *
 * All operations that use them share one renewal. A reply without capabilities has an empty set, which is renewed like
 * any other if a node asks for one. That happens when the cluster starts to require them during a transfer.
 */

import { emptyBytes } from '../../base/bytes.ts'
import type { StoreError } from '../../model/errors.ts'
import type { Clock } from '../../ports/clock.ts'

export interface NodeCapability {
  readonly node: string
  readonly capability: Uint8Array
}

/** Up to this many nodes, a linear search is faster than building a Map. */
const fewNodes = 8
/**
 * Renewals after which a node's demand for another counts as its failure. Several can be needed in a row, because the
 * access epoch may rise again, or a follower may answer before it has applied the change.
 */
const renewalsMax = 8

/** True if a new capability may cure the node's refusal. `renewals`: those that the operation has made in vain. */
export function needsRenewal({ code }: StoreError, renewals: number): boolean {
  if (code === 'CAPABILITY_EXPIRED') return renewals < renewalsMax
  // The capability is missing, or another read renewed it after the replica had left that node.
  return (code === 'UNAUTHENTICATED' || code === 'PERMISSION_DENIED') && renewals < 2
}

/** True if the client and a storage node do not accept each other. Waiting does not help. */
export function isUntrusted({ code }: StoreError): boolean {
  return (
    code === 'TLS_FAILED' || code === 'UNAUTHENTICATED' || code === 'PERMISSION_DENIED' || code === 'CAPABILITY_EXPIRED'
  )
}

/** The wait before a renewal that follows `renewals` useless ones: none at first, then 20 ms to 1.3 s. */
export function renewalDelayMs(renewals: number): number {
  return renewals === 0 ? 0 : 10 * 2 ** renewals
}

export class Capabilities {
  readonly #clock: Clock
  readonly #fetch: () => Promise<readonly NodeCapability[]>
  #issued: readonly NodeCapability[]
  #byNode: Map<string, Uint8Array> | undefined
  #renewing: Promise<void> | undefined
  #receivedMs: number
  /** Rises with each renewal. An operation remembers the value that it was sent with. */
  serial = 0

  /** `fetch` asks meta again. */
  constructor(clock: Clock, issued: readonly NodeCapability[], fetch: () => Promise<readonly NodeCapability[]>) {
    this.#clock = clock
    this.#issued = issued
    this.#fetch = fetch
    this.#receivedMs = clock.monotonicMs()
  }

  /** False if meta gave none, as in mode `off`. */
  get areIssued(): boolean {
    return (this.#issued[0]?.capability.length ?? 0) > 0
  }

  get ageMs(): number {
    return this.#clock.monotonicMs() - this.#receivedMs
  }

  /** Empty if there is none for the node. */
  of(node: string): Uint8Array {
    if (!this.areIssued) return emptyBytes
    if (this.#issued.length <= fewNodes) return this.#issued.find((one) => one.node === node)?.capability ?? emptyBytes
    this.#byNode ??= new Map(this.#issued.map((one) => [one.node, one.capability]))
    return this.#byNode.get(node) ?? emptyBytes
  }

  replace(issued: readonly NodeCapability[]): void {
    this.#issued = issued
    this.#byNode = undefined
    this.#receivedMs = this.#clock.monotonicMs()
    this.serial++
  }

  /** Resolves when the capabilities are newer than those of `serial`. Rejects with meta's error. */
  renew(serial: number): Promise<void> {
    if (serial !== this.serial) return Promise.resolve()
    this.#renewing ??= this.#fetch()
      .then((issued) => this.replace(issued))
      .finally(() => {
        this.#renewing = undefined
      })
    return this.#renewing
  }
}

/**
 * Asks the leader, with a heartbeat, for the addresses of other storage nodes. A client names a node only by its id,
 * so it cannot make this node connect to an address outside the cluster.
 */

import { StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { limits } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import { overloaded } from '../rpc/limits.ts'

const answerMs = 2_000
const freshMs = 10_000

type Addresses = readonly string[]

interface Lookup {
  readonly sinceMs: number
  readonly result: Promise<Addresses>
  readonly answer: (addresses: Addresses) => void
}

export class PeerAddresses {
  readonly #clock: Clock
  readonly #sendHeartbeat: () => void
  readonly #known = new Map<NodeId, { readonly addresses: Addresses; readonly untilMs: number }>()
  readonly #lookups = new Map<NodeId, Lookup>()

  constructor(clock: Clock, sendHeartbeat: () => void) {
    this.#clock = clock
    this.#sendHeartbeat = sendHeartbeat
  }

  /** For the next heartbeat. */
  get wanted(): NodeId[] {
    return [...this.#lookups.keys()]
  }

  /** Empty for a node that the leader does not know. Rejects with UNAVAILABLE or OVERLOADED. */
  async of(node: NodeId): Promise<Addresses> {
    const known = this.#known.get(node)
    if (known !== undefined && known.untilMs > this.#clock.monotonicMs()) return known.addresses
    this.#known.delete(node)
    return this.#lookups.get(node)?.result ?? this.#lookUp(node)
  }

  /** Takes the answer to a heartbeat sent at `sentMs`. A leader of release 0.3 names no peers. */
  update(peers: readonly holdfast.v1.PeerAddress[], sentMs: number): void {
    const untilMs = this.#clock.monotonicMs() + freshMs
    for (const { node, addresses } of peers) {
      if (addresses.length > 0) this.#known.set(node, { addresses, untilMs })
      this.#lookups.get(node)?.answer(addresses)
    }
    for (const { sinceMs, answer } of this.#lookups.values()) if (sinceMs < sentMs) answer([])
    if (peers.length > 0 && this.#lookups.size > 0) this.#sendHeartbeat()
  }

  #lookUp(node: NodeId): Promise<Addresses> {
    if (this.#lookups.size >= limits.peerLookupsMax)
      throw overloaded('pull a chunk: too many nodes are being looked up')
    let answer: Lookup['answer'] = () => undefined
    const result = new Promise<Addresses>((resolve, reject) => {
      const timer = this.#clock.after(answerMs, () => {
        this.#lookups.delete(node)
        reject(
          new StoreError(
            'UNAVAILABLE',
            `pull a chunk: meta did not give the address of ${node} in time; use another node`,
          ),
        )
      })
      answer = (addresses) => {
        timer.cancel()
        this.#lookups.delete(node)
        resolve(addresses)
      }
    })
    this.#lookups.set(node, { sinceMs: this.#clock.monotonicMs(), result, answer })
    if (this.#lookups.size === 1) this.#sendHeartbeat()
    return result
  }
}

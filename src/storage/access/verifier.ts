/**
 * Verifies capabilities with what the leader last sent: this node's keys, the access epoch and the cluster's time.
 *
 * Time is the leader's plus the monotonic time since, so a wrong wall clock on this node has no effect. Verified
 * capabilities are cached, so that one HMAC serves a whole page or lease. Keys are never written to disk.
 */

import { equalBytes } from '../../base/bytes.ts'
import { type Capability, expiryOf, verifyCapability } from '../../core/capability/format.ts'
import { periodOf } from '../../core/capability/keys.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/crypto.ts'
import type { holdfast } from '../../wire/messages.ts'

/** Size of the direct-mapped cache. Capabilities of the largest size fill it with about 20 MiB. */
const cacheSlots = 512

interface Verified {
  readonly bytes: Uint8Array
  readonly capability: Capability
}

/** `no-key`: this node has not received the key yet. `expired`: its key is gone. `invalid`: malformed or forged. */
export type Unverified = 'no-key' | 'expired' | 'invalid'

export class CapabilityVerifier {
  readonly #crypto: Crypto
  readonly #clock: Clock
  /** By period. */
  #keys = new Map<number, Uint8Array>()
  readonly #cache: (Verified | undefined)[] = Array.from({ length: cacheSlots })
  /** Cluster time minus monotonic time. */
  #offsetMs = 0
  epoch = 0

  constructor(crypto: Crypto, clock: Clock) {
    this.#crypto = crypto
    this.#clock = clock
  }

  update({ keys, epoch, timeMs }: holdfast.v1.StorageSecurity): void {
    if (keys.length === 0) return
    this.epoch = epoch
    this.#offsetMs = timeMs - this.#clock.monotonicMs()
    const isKnown = ({ period, key }: holdfast.v1.CapabilityKey): boolean => {
      const known = this.#keys.get(period)
      return known !== undefined && equalBytes(known, key)
    }
    if (keys.every(isKnown)) return
    this.#keys = new Map(keys.map(({ period, key }) => [period, new Uint8Array(key)]))
    this.#cache.fill(undefined)
  }

  /** The cluster's time. */
  nowMs(): number {
    return this.#clock.monotonicMs() + this.#offsetMs
  }

  /** Checks the signature only. The caller checks the expiry, the epoch and the chunk. */
  verify(bytes: Uint8Array): Capability | Unverified {
    const expiresMs = expiryOf(bytes)
    if (expiresMs === undefined) return 'invalid'
    // The signature ends the capability, and its bytes are evenly distributed.
    const slot = ((bytes[bytes.length - 1] as number) * 256 + (bytes[bytes.length - 2] as number)) % cacheSlots
    const known = this.#cache[slot]
    if (known !== undefined && this.#crypto.equal(known.bytes, bytes)) return known.capability
    const key = this.#keys.get(periodOf(expiresMs))
    if (key === undefined) return this.#keys.size > 0 && expiresMs <= this.nowMs() ? 'expired' : 'no-key'
    const capability = verifyCapability(this.#crypto, key, bytes)
    if (capability === undefined) return 'invalid'
    this.#cache[slot] = { bytes: new Uint8Array(bytes), capability }
    return capability
  }
}

/**
 * Verifies capabilities with what the leader last sent: this node's keys, the access epoch and the cluster's time.
 *
 * Time is the leader's plus the monotonic time since, so a wrong wall clock on this node has no effect. Verified
 * capabilities are cached, so that one HMAC serves a whole page or lease. Keys are never written to disk.
 */

import { equalBytes, getU32, viewOf } from '../../base/bytes.ts'
import { type Capability, capabilityBytesMax, expiryOf, verifyCapability } from '../../core/capability/format.ts'
import { periodOf } from '../../core/capability/keys.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { holdfast } from '../../wire/messages.ts'

interface Verified {
  readonly bytes: Uint8Array
  readonly capability: Capability
}

/** A direct-mapped cache of verified capabilities, whose bytes lie in one fixed buffer. */
class VerifiedCache {
  readonly slotBytes: number
  readonly #crypto: Crypto
  /** Allocated on first use, because a cluster without security verifies nothing. */
  #memory: Uint8Array | undefined
  readonly #slots: (Verified | undefined)[]

  constructor(crypto: Crypto, slots: number, slotBytes: number) {
    this.slotBytes = slotBytes
    this.#crypto = crypto
    this.#slots = Array<Verified | undefined>(slots).fill(undefined)
  }

  /** The signature ends the capability, and its bytes are evenly distributed. */
  #slotOf(bytes: Uint8Array): number {
    return getU32(bytes, bytes.length - 4) % this.#slots.length
  }

  get(bytes: Uint8Array): Capability | undefined {
    const known = this.#slots[this.#slotOf(bytes)]
    return known !== undefined && this.#crypto.equal(known.bytes, bytes) ? known.capability : undefined
  }

  set(bytes: Uint8Array, capability: Capability): void {
    const slot = this.#slotOf(bytes)
    this.#memory ??= new Uint8Array(this.#slots.length * this.slotBytes)
    const copy = viewOf(this.#memory, slot * this.slotBytes, bytes.length)
    copy.set(bytes)
    this.#slots[slot] = { bytes: copy, capability }
  }

  clear(): void {
    this.#slots.fill(undefined)
  }
}

/** `no-key`: this node has not received the key yet. `expired`: its key is gone. `invalid`: malformed or forged. */
export type Unverified = 'no-key' | 'expired' | 'invalid'

export class CapabilityVerifier {
  readonly #crypto: Crypto
  readonly #clock: Clock
  /** A period has several around a rotation of the master key. */
  #keys: readonly { readonly period: number; readonly key: Uint8Array }[] = []
  /** For leases and small objects, and for pages of scattered ids. Together they take about 20 MiB at most. */
  readonly #short: VerifiedCache
  readonly #long: VerifiedCache
  /** Cluster time minus monotonic time. */
  #offsetMs = 0
  epoch = 0

  constructor(crypto: Crypto, clock: Clock) {
    this.#crypto = crypto
    this.#clock = clock
    this.#short = new VerifiedCache(crypto, 16_384, 192)
    this.#long = new VerifiedCache(crypto, 128, capabilityBytesMax)
  }

  update({ keys, otherKeys, epoch, timeMs }: holdfast.v1.StorageSecurity): void {
    if (keys.length === 0) return
    this.epoch = epoch
    this.#offsetMs = timeMs - this.#clock.monotonicMs()
    const sent = [...keys, ...otherKeys]
    const isKnown = ({ period, key }: holdfast.v1.CapabilityKey): boolean =>
      this.#keys.some((known) => known.period === period && equalBytes(known.key, key))
    if (sent.length === this.#keys.length && sent.every(isKnown)) return
    this.#keys = sent.map(({ period, key }) => ({ period, key: new Uint8Array(key) }))
    this.#short.clear()
    this.#long.clear()
  }

  /** The cluster's time. */
  nowMs(): number {
    return this.#clock.monotonicMs() + this.#offsetMs
  }

  /** Checks the signature only. The caller checks the expiry, the epoch and the chunk. */
  verify(bytes: Uint8Array): Capability | Unverified {
    const expiresMs = expiryOf(bytes)
    if (expiresMs === undefined) return 'invalid'
    const cache = bytes.length <= this.#short.slotBytes ? this.#short : this.#long
    const known = cache.get(bytes)
    if (known !== undefined) return known
    let failure: Unverified | undefined
    for (const { period, key } of this.#keys) {
      if (period !== periodOf(expiresMs)) continue
      failure = 'invalid'
      const capability = verifyCapability(this.#crypto, key, bytes)
      if (capability === undefined) continue
      cache.set(bytes, capability)
      return capability
    }
    return failure ?? (this.#keys.length > 0 && expiresMs <= this.nowMs() ? 'expired' : 'no-key')
  }
}

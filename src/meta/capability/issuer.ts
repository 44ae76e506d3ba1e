/** Signs capabilities. Every meta node derives the same keys from the master key, so followers can issue them too. */

import { type Capability, encodeCapability, signCapability } from '../../core/capability/format.ts'
import { deriveNodeKey, periodOf } from '../../core/capability/keys.ts'
import type { ClusterId, NodeId } from '../../model/ids.ts'
import type { Crypto } from '../../ports/security/crypto.ts'

/** Enough for two periods of the largest cluster. */
const cachedKeysMax = 8192

export type Issuer = Pick<CapabilityIssuer, 'issue' | 'nodeKey'>

export class CapabilityIssuer {
  readonly #crypto: Crypto
  readonly #masterKey: Uint8Array
  readonly #clusterId: () => ClusterId
  #clusterKey: Uint8Array | undefined
  /** By period and node. */
  readonly #keys = new Map<number, Map<NodeId, Uint8Array>>()
  #cachedKeys = 0

  /** `clusterId` is first called when a key is needed, and must not change afterwards. */
  constructor(crypto: Crypto, masterKey: Uint8Array, clusterId: () => ClusterId) {
    this.#crypto = crypto
    this.#masterKey = masterKey
    this.#clusterId = clusterId
  }

  nodeKey(period: number, node: NodeId): Uint8Array {
    const known = this.#keys.get(period)?.get(node)
    if (known !== undefined) return known
    this.#clusterKey ??= this.#crypto.deriveKey(this.#masterKey, `holdfast capabilities ${this.#clusterId()}`)
    // A copy, because the result may be a view on a pool of buffers.
    const key = new Uint8Array(deriveNodeKey(this.#crypto, this.#clusterKey, period, node))
    if (++this.#cachedKeys > cachedKeysMax) {
      this.#keys.clear()
      this.#cachedKeys = 1
    }
    this.#keys.set(period, (this.#keys.get(period) ?? new Map<NodeId, Uint8Array>()).set(node, key))
    return key
  }

  /** Encodes the capability once, and returns a function that signs it for one node. */
  issue(capability: Capability): (node: NodeId) => Uint8Array {
    const encoded = encodeCapability(capability)
    const period = periodOf(capability.expiresMs)
    return (node) => signCapability(this.#crypto, this.nodeKey(period, node), encoded)
  }
}

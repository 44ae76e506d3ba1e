/**
 * The keys that a meta node seals and derives with. Each is found by its check value, which sealed data must carry.
 *
 * The state says which keys count. The node's files only supply them, so a retired key opens nothing although its file
 * is kept.
 */

import { fromHex, toHex } from '../../base/bytes.ts'
import { openingKeys } from '../../core/meta/keys/uses.ts'
import type { AccessRecord } from '../../core/meta/schema/access-records.ts'
import { masterKeyCheck } from '../../model/access/key-ring.ts'
import { StoreError } from '../../model/errors.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import type { MetaPoints } from '../state/queries.ts'
import { type MasterKey, nonceBytes, seal, unseal } from './seal.ts'

export interface RingKey extends MasterKey {
  /** 16 hex digits. */
  readonly check: string
  /** The key for one purpose. It is cached, so `purpose` must not come from a request. */
  derive(purpose: string): Uint8Array
}

export type RingSecurity = Pick<NodeSecurity, 'crypto' | 'masterKey' | 'masterKeyFiles' | 'replacesMasterKey'>
type Points = Pick<MetaPoints, 'access'>

function ringKey(crypto: Crypto, masterKey: Uint8Array): RingKey {
  const derived = new Map<string, Uint8Array>()
  const derive = (purpose: string): Uint8Array => {
    let key = derived.get(purpose)
    if (key === undefined) derived.set(purpose, (key = crypto.deriveKey(masterKey, purpose)))
    return key
  }
  const deriveKey: Crypto['deriveKey'] = (key, purpose) =>
    key === masterKey ? derive(purpose) : crypto.deriveKey(key, purpose)
  return { check: masterKeyCheck(crypto, masterKey), masterKey, derive, crypto: { ...crypto, deriveKey } }
}

/** The stored form of `key` in the ring. */
export function wrapUnder(successor: RingKey, key: RingKey, entropy: Entropy): string {
  return toHex(seal(successor, 'ring', key.check, entropy.bytes(nonceBytes), key.masterKey))
}

/** A rotation changes the answers, so ask at each use. Only `reload` costs more than a lookup. */
export class KeyRing {
  /** The first key that the node was given. */
  readonly first: RingKey | undefined
  readonly #security: RingSecurity | undefined
  readonly #points: Points
  /** The keys in the node's files when they were last read, and those that the ring then had. */
  #known = new Map<string, RingKey>()
  #access: AccessRecord | undefined
  #all: readonly RingKey[] = []
  #current: RingKey | undefined

  constructor(security: RingSecurity | undefined, points: Points) {
    this.#security = security
    this.#points = points
    this.first = security?.masterKey && ringKey(security.crypto, security.masterKey)
    if (this.first !== undefined) this.#known.set(this.first.check, this.first)
  }

  /** The key for new data. Undefined if the node has no master key, or not the cluster's. */
  current(): RingKey | undefined {
    this.#follow()
    return this.#current
  }

  /** Undefined if the key is unknown or retired. */
  byCheck(check: string): RingKey | undefined {
    return this.all().find((key) => key.check === check)
  }

  /** The current key first. The next one is included, because other members may have switched to it already. */
  all(): readonly RingKey[] {
    this.#follow()
    return this.#all
  }

  /** Reads the node's files, and returns the keys that it would have after a restart. Throws USAGE. */
  reload(): RingKey[] {
    const security = this.#security
    if (security?.masterKey === undefined) return []
    const stored = (security.masterKeyFiles?.read() ?? [security.masterKey]).map((key) => ringKey(security.crypto, key))
    this.#known = new Map([...stored, ...this.#all].map((key) => [key.check, key]))
    this.#access = undefined
    return stored
  }

  #follow(): void {
    if (this.first === undefined) return
    const access = this.#points.access()
    if (access === this.#access) return
    this.#access = access
    const { masterKeyCheck: recorded, ring } = access
    const [known, next] = openingKeys(access).map((check) => this.#known.get(check))
    this.#current = known ?? this.#unwrap(next, recorded, ring?.next[0]?.wrapped ?? '')
    // A replacement loses data, so it applies only to a key that this node cannot open.
    if (this.#current === undefined && ['', this.#security?.replacesMasterKey].includes(recorded)) {
      this.#current = this.first
      this.#all = [this.first]
      return
    }
    const chain = [this.#current]
    for (const { check, wrapped } of ring?.older ?? []) chain.push(this.#unwrap(chain.at(-1), check, wrapped))
    this.#all = [...chain, next].filter((key) => key !== undefined)
  }

  #unwrap(successor: RingKey | undefined, check: string, wrapped: string): RingKey | undefined {
    const key = successor && unseal(successor, 'ring', check, fromHex(wrapped) as Uint8Array)
    if (key === undefined || this.#security === undefined) return undefined
    return this.#all.find((one) => one.check === check) ?? ringKey(this.#security.crypto, key)
  }
}

const rings = new WeakMap<Points, KeyRing>()

/** The ring of the node whose state `points` reads. */
export function keyRingOf(security: RingSecurity | undefined, points: Points): KeyRing {
  if (security === undefined) return new KeyRing(undefined, points)
  let ring = rings.get(points)
  if (ring === undefined) rings.set(points, (ring = new KeyRing(security, points)))
  return ring
}

/** Gives a draft of the state the node's ring. A ring of its own would lack the keys that arrived since the start. */
export function shareKeyRing(security: RingSecurity | undefined, points: Points, draft: Points): void {
  rings.set(draft, keyRingOf(security, points))
}

/** Like `ring.current`, but throws UNAVAILABLE on a node whose key is not the cluster's. Such a node stops soon. */
export function sealingKey(ring: KeyRing): RingKey | undefined {
  const key = ring.current()
  if (key !== undefined || ring.first === undefined) return key
  throw new StoreError('UNAVAILABLE', "this meta node lacks the cluster's master key: ask another one", {
    outcome: 'definite',
  })
}

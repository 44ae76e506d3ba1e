/** The keys that a meta node seals and derives with. Each is found by its check value, which sealed data must carry. */

import type { NodeSecurity } from '../../ports/security/node-security.ts'
import type { MetaPoints } from '../state/queries.ts'
import { masterKeyCheck } from '../state/secrets.ts'

export interface RingKey {
  /** 16 hex digits. */
  readonly check: string
  readonly key: Uint8Array
  /** The key for one purpose. It is cached, so `purpose` must not come from a request. */
  derive(purpose: string): Uint8Array
}

/** A rotation changes the answers, so ask at each use. Both calls are cheap. */
export interface KeyRing {
  /** The key for new data. Undefined if the node has no master key. */
  current(): RingKey | undefined
  /** Undefined if the key is unknown or retired. */
  byCheck(check: string): RingKey | undefined
}

type Security = Pick<NodeSecurity, 'crypto' | 'masterKey'>
type Points = Pick<MetaPoints, 'records' | 'access'>

const rings = new WeakMap<Points, KeyRing>()

/** The ring of the node whose state `points` reads. */
export function keyRingOf(security: Security | undefined, points: Points): KeyRing {
  let ring = rings.get(points)
  if (ring === undefined) {
    const only = security?.masterKey && ringKey(security.crypto, security.masterKey)
    ring = { current: () => only, byCheck: (check) => (check === only?.check ? only : undefined) }
    rings.set(points, ring)
  }
  return ring
}

function ringKey(crypto: Security['crypto'], key: Uint8Array): RingKey {
  const derived = new Map<string, Uint8Array>()
  const derive = (purpose: string): Uint8Array => {
    const known = derived.get(purpose) ?? crypto.deriveKey(key, purpose)
    derived.set(purpose, known)
    return known
  }
  return { check: masterKeyCheck(crypto, key), key, derive }
}

/**
 * Decides whether a request may use a chunk, and writes the audit log. A node in mode `off` has no guard.
 *
 * Only a capability gives access; a node's certificate gives none. Invariant: the decision does not depend on any disk,
 * so a denial is the same whether or not the chunk exists.
 */

import { type Capability, type CapabilityKind, covers } from '../../core/capability/format.ts'
import { StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId, formatTrace } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CallContext } from '../../ports/net.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import type { holdfast } from '../../wire/messages.ts'
import { CapabilityVerifier } from './verifier.ts'

/** The fields of a PutBegin or a Get that the guard needs. */
type Request = Pick<holdfast.v1.Get, 'id' | 'trace' | 'capability'>
type Caller = Pick<CallContext, 'peer' | 'tls'>

/** Throws once a running get has lost its right. */
export type Recheck = () => void

const verbs: Readonly<Record<CapabilityKind, string>> = { read: 'read', write: 'store', copy: 'copy' }
const renew = 'get a new one from a meta node'
const denials = {
  missing: [
    'UNAUTHENTICATED',
    'the request has no capability: connect with an access key, and send the capability that a meta node gives',
  ],
  plain: ['UNAUTHENTICATED', 'this node requires TLS: connect with the CA of the cluster and an access key'],
  invalid: ['UNAUTHENTICATED', `the capability was not issued for this node: ${renew}`],
  expired: [
    'CAPABILITY_EXPIRED',
    `the capability has expired: ${renew}; if that is expired too, check the clocks of the meta nodes`,
  ],
  outdated: ['CAPABILITY_EXPIRED', `keys or policies have changed since the capability was issued: ${renew}`],
  uncovered: ['PERMISSION_DENIED', 'the capability does not allow that'],
  'no-key': [
    'UNAVAILABLE',
    'this node has not received the key for the capability from the meta leader yet: retry, or use another node',
  ],
} as const
type Denial = keyof typeof denials

function allows(capability: Capability, use: CapabilityKind, id: ChunkId): boolean {
  const { kind } = capability
  return (kind === use || (kind === 'write' && use === 'read')) && covers(capability, id)
}

export class ChunkGuard {
  readonly verifier: CapabilityVerifier
  readonly #security: NodeSecurity

  constructor(security: NodeSecurity, clock: Clock) {
    this.#security = security
    this.verifier = new CapabilityVerifier(security.crypto, clock)
  }

  /** Throws unless the put is allowed. */
  checkPut(begin: Request, caller: Caller): void {
    this.#check('write', begin, caller)
  }

  /** Throws unless the get is allowed. A reader can queue many gets and stall, so call the result before each piece. */
  checkGet(get: holdfast.v1.Get, caller: Caller): Recheck {
    const use = get.repair ? 'copy' : 'read'
    const capability = this.#check(use, get, caller)
    return () => {
      const denial = capability === undefined ? this.#unlessOpen('missing') : this.#staleness(capability)
      if (denial !== undefined) throw this.#deny(denial, use, get, caller, capability)
    }
  }

  /** Returns undefined for a request that mode `permissive` admits as anonymous. */
  #check(use: CapabilityKind, request: Request, caller: Caller): Capability | undefined {
    const found = request.capability.length === 0 ? 'missing' : this.verifier.verify(request.capability)
    const capability = typeof found === 'string' ? undefined : found
    const denial =
      (caller.tls === undefined ? this.#unlessOpen('plain') : undefined) ?? this.#denialOf(found, use, request.id)
    // Any change of a policy outdates all capabilities. The other holders must not lose their connections over it.
    if (denial === undefined || denial === 'outdated') caller.tls?.authenticated()
    if (denial !== undefined) throw this.#deny(denial, use, request, caller, capability)
    if (this.#security.audit.recordsData) this.#record('ok', use, request, caller, capability)
    return capability
  }

  #denialOf(found: Capability | Denial, use: CapabilityKind, id: ChunkId): Denial | undefined {
    // A leader in mode `off` sends no keys, while its followers may already issue capabilities.
    if (found === 'missing' || found === 'no-key') return this.#unlessOpen(found)
    if (typeof found === 'string') return found
    return allows(found, use, id) ? this.#staleness(found) : 'uncovered'
  }

  #unlessOpen(denial: Denial): Denial | undefined {
    return this.#security.mode() === 'required' ? denial : undefined
  }

  #staleness({ kind, expiresMs, epoch }: Capability): Denial | undefined {
    if (expiresMs <= this.verifier.nowMs()) return 'expired'
    // A copy depends on no user's rights, and its node cannot renew the capability.
    return kind !== 'copy' && epoch < this.verifier.epoch ? 'outdated' : undefined
  }

  #deny(
    denial: Denial,
    use: CapabilityKind,
    request: Request,
    caller: Caller,
    capability: Capability | undefined,
  ): StoreError {
    const [code, why] = denials[denial]
    this.#record(code, use, request, caller, capability)
    return new StoreError(code, `${verbs[use]} chunk ${formatChunkId(request.id)}: ${why}`, { outcome: 'definite' })
  }

  #record(
    result: string,
    use: CapabilityKind,
    { id, trace, capability: bytes }: Request,
    { peer, tls }: Caller,
    capability: Capability | undefined,
  ): void {
    const node = tls?.node
    const unnamed = node === undefined ? (bytes.length === 0 ? 'anonymous' : 'unknown') : `${node.role}:${node.node}`
    const entry = {
      who: capability?.who ?? unnamed,
      key: capability?.key || undefined,
      call: use === 'write' ? 'PutChunk' : 'GetChunk',
      resource: `chunk/${formatChunkId(id)}`,
      from: peer,
      result,
      trace: trace === 0 ? undefined : formatTrace(trace),
    }
    this.#security.audit.record(entry, result !== 'ok')
  }
}

/** Undefined in mode `off`, which a node leaves only by a restart. */
export function createGuard(security: NodeSecurity | undefined, clock: Clock): ChunkGuard | undefined {
  return security === undefined || security.mode() === 'off' ? undefined : new ChunkGuard(security, clock)
}

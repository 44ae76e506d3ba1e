/**
 * Finds out who is on a connection: the user of its access key, or else the node of its certificate.
 *
 * The result is cached until the access epoch changes or the credential expires, and for at most `cachedMs`, because
 * conditions may depend on the time.
 */

import { builtInPolicy, runJobsPolicy } from '../../core/auth/built-in.ts'
import { formatDate } from '../../core/auth/dates.ts'
import type { Policy } from '../../core/auth/policy.ts'
import { type Context, contextOf, nativeTransport } from '../../core/auth/request.ts'
import { isLoopbackIp, peerIpOf } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import { type CertificateRole, type Credentials, type NodeIdentity, nodeRoleOf } from '../../model/access/security.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CallContext } from '../../ports/net.ts'
import { expired, identify, type KnownSubject, subjectOf } from '../identity/identify.ts'
import type { TokenParts } from '../identity/session-token.ts'
import type { NodePrincipal, UserPrincipal } from './principal.ts'
import { Rights, type SharedRights } from './rights.ts'

const cachedMs = 1_000

const nodePolicies: Readonly<Record<CertificateRole, () => Policy[]>> = {
  meta: () => [builtInPolicy('admin')],
  gateway: () => [builtInPolicy('readwrite'), builtInPolicy('monitor'), runJobsPolicy()],
  storage: () => [],
  witness: () => [],
}

export interface Identified {
  readonly principal: UserPrincipal | NodePrincipal
  readonly rights: Rights
}

interface Parts {
  readonly clock: Clock
  readonly security: TokenParts['security']
  readonly machine: Pick<TokenParts, 'points'>
  readonly shared: SharedRights
}

function refusal(message: string): StoreError {
  return new StoreError('UNAUTHENTICATED', message)
}

/** The refusal that needs no state, for a caller that must be checked. */
export function missingCredentials({ tls, credentials }: CallContext): StoreError | undefined {
  if (tls === undefined) {
    return refusal(
      credentials === undefined
        ? 'this cluster requires TLS: give the client its CA with --ca or HOLDFAST_CA'
        : 'an access key requires TLS, and this one was sent in plain text: revoke it, and give the client the CA',
    )
  }
  if (credentials !== undefined || tls.node !== undefined) return undefined
  return refusal(
    'this cluster requires an access key: set HOLDFAST_ACCESS_KEY and HOLDFAST_SECRET_KEY, or use a profile',
  )
}

export class Authenticator {
  readonly #parts: Parts
  readonly #context: CallContext
  #known: { readonly identified: Identified; readonly untilMs: number } | undefined
  /** The id of the key that was last refused, if such a key exists. */
  rejectedKey: string | undefined

  constructor(parts: Parts, context: CallContext) {
    this.#parts = parts
    this.#context = context
  }

  cached(): Identified | StoreError {
    const known = this.#known
    const { clock, machine } = this.#parts
    const isValid =
      known?.identified.principal.epoch === machine.points.access().epoch && clock.monotonicMs() < known.untilMs
    return isValid ? known.identified : this.current()
  }

  /** By the state as applied here. The connection must have a key or a certificate. */
  current(): Identified | StoreError {
    const { clock } = this.#parts
    const { credentials, tls } = this.#context
    const nowMs = clock.wallMs()
    this.#known = undefined
    const identified = credentials === undefined ? this.#node(tls?.node, nowMs) : this.#user(credentials, nowMs)
    if (identified instanceof StoreError) return identified
    tls?.authenticated()
    const untilMs = clock.monotonicMs() + Math.min(cachedMs, identified.principal.expiresMs - nowMs)
    this.#known = { identified, untilMs }
    return identified
  }

  #user(credentials: Credentials, nowMs: number): Identified | StoreError {
    const {
      security,
      machine: { points },
    } = this.#parts
    this.rejectedKey = points.accessKey(credentials.accessKeyId) && credentials.accessKeyId
    const found = identify({ security, points }, credentials, nowMs)
    return found instanceof StoreError ? found : this.#withRights(found.principal, subjectOf(points, found), nowMs)
  }

  #node(identity: NodeIdentity | undefined, nowMs: number): Identified | StoreError {
    if (identity === undefined) return refusal('the connection has no credentials')
    const { role, node, notAfterMs: expiresMs } = identity
    const principal = { kind: 'node', role, node, expiresMs, epoch: this.#parts.machine.points.access().epoch } as const
    const subject = { user: undefined, policies: nodePolicies[role]() }
    return this.#refusalOf(identity, nowMs) ?? this.#withRights(principal, subject, nowMs)
  }

  /** The handshake has checked the certificate, but a connection can outlive it. */
  #refusalOf(identity: NodeIdentity, nowMs: number): StoreError | undefined {
    const { points } = this.#parts.machine
    const { node, notBeforeMs, notAfterMs: expiresMs } = identity
    const role = nodeRoleOf(identity.role)
    const what = `the certificate of ${identity.role} node ${node}`
    const advice = `issue a new one with "holdfast cert issue ${role} ${node} --force". With holdfast server, follow the output of that machine instead`
    if (nowMs >= expiresMs) return expired(what, expiresMs, nowMs, advice)
    const revokedMs = points.revokedMs(role, node)
    if (revokedMs !== undefined && (identity.issuedMs ?? notBeforeMs) <= revokedMs) {
      return refusal(`${what} was revoked at ${formatDate(revokedMs)}: ${advice}`)
    }
    return undefined
  }

  #withRights(principal: Identified['principal'], subject: KnownSubject, nowMs: number): Identified {
    return { principal, rights: new Rights(principal, subject, this.#contexts(subject, nowMs), this.#parts.shared) }
  }

  /** Any client can name a browser. That replaces its own connection only if it has a gateway's certificate. */
  #contexts(subject: KnownSubject, nowMs: number): [Context, ...Context[]] {
    const { relayed, peer } = this.#context
    const own = contextOf({ ...subject, sourceIp: peerIpOf(peer), ...nativeTransport, nowMs })
    if (relayed === undefined) return [own]
    // The console of 0.4 reports plain HTTP on loopback, which crosses no network.
    const isLocal = !relayed.isTls && isLoopbackIp(relayed.sourceIp)
    const ofBrowser = contextOf({ ...subject, ...relayed, ...(isLocal && nativeTransport), nowMs })
    return this.provenClient(nowMs) === undefined ? [ofBrowser, own] : [ofBrowser]
  }

  /** The address of the client for which a console or a gateway calls, if a gateway's certificate vouches for it. */
  provenClient(nowMs: number): string | undefined {
    const { relayed, tls } = this.#context
    const isProven = tls?.node?.role === 'gateway' && relayed && this.#refusalOf(tls.node, nowMs) === undefined
    return isProven ? relayed.sourceIp : undefined
  }
}

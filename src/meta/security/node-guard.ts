/**
 * Admits nodes to the Raft and NodeControl services by their certificates.
 *
 * The call table names the role that each call needs, and every node id that a message claims must be the certificate's.
 * In mode `permissive` a caller without credentials passes, because it may be a node that has not been restarted yet.
 */

import { peerIpOf } from '../../model/address.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import { type NodeIdentity, type NodeRole, nodeRoleOf } from '../../model/access/security.ts'
import type { Env } from '../../ports/env.ts'
import type { CallContext, Duplex, NetServer } from '../../ports/net.ts'
import type { NodeSecurity } from '../../ports/security/node-security.ts'
import { raftMethods } from '../../wire/methods.ts'

/** Certificates of the node that were issued up to the result are rejected. Undefined if none is revoked. */
export type RevokedMs = (role: NodeRole, node: NodeId) => number | undefined

/** A refused node retries several times a second. */
const logEveryMs = 10_000
const loggedMax = 64

const raftPaths: ReadonlySet<string> = new Set(Object.values(raftMethods).map(({ path }) => path))
/** The handlers of these two restrict a witness further (raft/service.ts). */
const witnessPaths: ReadonlySet<string> = new Set([raftMethods.hello.path, raftMethods.messages.path])

interface Call {
  readonly name: string
  readonly role: NodeRole
  readonly admitsWitness: boolean
  readonly context: CallContext
}

/** The messages that name their sender. Raft messages inside a frame take their sender from the frame. */
interface Claiming {
  readonly from?: string
  readonly register?: { readonly node: string } | null
}

export class NodeGuard {
  readonly #env: Pick<Env, 'clock' | 'log'>
  readonly #security: NodeSecurity
  readonly #revokedMs: RevokedMs
  /** Each function checks one open stream again. */
  readonly #open = new Set<() => void>()
  /** The refusals that were logged since `#loggedMs`. */
  readonly #logged = new Set<string>()
  #loggedMs = Number.NEGATIVE_INFINITY

  constructor(env: Pick<Env, 'clock' | 'log'>, security: NodeSecurity, revokedMs: RevokedMs) {
    this.#env = env
    this.#security = security
    this.#revokedMs = revokedMs
  }

  /** A server whose handlers run only for admitted nodes. Raft calls need a meta node, all others a storage node. */
  protect(server: NetServer): NetServer {
    return {
      unary: (method, handler) =>
        server.unary(method, async (request, context) => {
          const call = callOf(method.path, context)
          const refusal = this.#refusal(call) ?? wrongClaim(call, request as Claiming)
          if (refusal === undefined) return await handler(request, context)
          this.#denied(call, refusal)
          throw refusal
        }),
      stream: (method, handler) =>
        server.stream(method, (stream, context) => {
          const call = callOf(method.path, context)
          const refusal = this.#refusal(call)
          if (refusal === undefined) return handler(this.#watch(call, stream), context)
          this.#denied(call, refusal)
          stream.onMessage(() => undefined)
          stream.onClose(() => undefined)
          stream.destroy(refusal)
        }),
    }
  }

  /** Ends the open streams whose callers would no longer be admitted. */
  recheck(): void {
    for (const check of this.#open) check()
  }

  #watch<Out, In>(call: Call, stream: Duplex<Out, In>): Duplex<Out, In> {
    let destroyed = false
    let closed: ((error: StoreError | undefined) => void) | undefined
    const destroy = (error?: StoreError): void => {
      // The handler's own denials, such as a claim to another node's disk, are recorded here too.
      if (!destroyed && isDenial(error)) this.#denied(call, error)
      destroyed = true
      stream.destroy(error)
    }
    const check = (): void => {
      const refusal = this.#refusal(call)
      if (refusal !== undefined) destroy(refusal)
    }
    this.#open.add(check)
    stream.onClose((error) => {
      this.#open.delete(check)
      closed?.(error)
    })
    return {
      send: (message, sent) => stream.send(message, sent),
      end: () => stream.end(),
      destroy,
      pause: () => stream.pause(),
      resume: () => stream.resume(),
      traffic: () => stream.traffic(),
      onDrain: (handler) => stream.onDrain(handler),
      onEnd: (handler) => stream.onEnd(handler),
      onClose: (handler) => {
        closed = handler
      },
      onMessage: (handler) =>
        stream.onMessage((message) => {
          if (destroyed) return
          const refusal = wrongClaim(call, message as Claiming)
          if (refusal === undefined) handler(message)
          else destroy(refusal)
        }),
    }
  }

  #refusal({ name, role, admitsWitness, context }: Call): StoreError | undefined {
    const peer = context.tls?.node
    if (peer === undefined) {
      if (this.#security.mode() !== 'required' && context.credentials === undefined) return undefined
      const remedy = 'start the node with --tls-ca, --tls-cert and --tls-key'
      return new StoreError('UNAUTHENTICATED', `the call ${name} needs the certificate of a ${role} node: ${remedy}`)
    }
    const whose = `the certificate of ${peer.role} node ${peer.node}`
    const nodeRole = nodeRoleOf(peer.role)
    const revokedMs = this.#revokedMs(nodeRole, peer.node)
    if (revokedMs !== undefined && (peer.issuedMs ?? peer.notBeforeMs) <= revokedMs) {
      const remedy = `stop the node, or give it a certificate that is valid from a later time: ${issue(nodeRole, peer.node)}`
      return new StoreError('UNAUTHENTICATED', `${whose} is revoked: ${remedy}`)
    }
    if (peer.notAfterMs < this.#env.clock.wallMs()) {
      const remedy = `correct that clock, or renew the certificate: ${issue(nodeRole, peer.node)}`
      return new StoreError('UNAUTHENTICATED', `${whose} has expired by the clock of the meta node: ${remedy}`)
    }
    if (peer.role === role || (peer.role === 'witness' && admitsWitness)) return undefined
    return new StoreError(
      'PERMISSION_DENIED',
      `${whose} does not allow the call ${name}: use a certificate with role ${role}`,
    )
  }

  #denied({ name, context }: Call, { code, message }: StoreError): void {
    const who = whoOf(context)
    this.#security.audit.record({ who, call: name, from: peerIpOf(context.peer), result: code }, true)
    const nowMs = this.#env.clock.monotonicMs()
    if (nowMs - this.#loggedMs >= logEveryMs) {
      this.#logged.clear()
      this.#loggedMs = nowMs
    }
    const key = `${who} ${code}`
    if (this.#logged.has(key) || this.#logged.size >= loggedMax) return
    this.#logged.add(key)
    this.#env.log.warn('node refused', { who, call: name, from: context.peer, code, reason: message })
  }
}

function callOf(path: string, context: CallContext): Call {
  const name = path.slice(path.lastIndexOf('/') + 1)
  return { name, role: raftPaths.has(path) ? 'meta' : 'storage', admitsWitness: witnessPaths.has(path), context }
}

function wrongClaim({ context }: Call, message: Claiming): StoreError | undefined {
  const peer: NodeIdentity | undefined = context.tls?.node
  const claimed = message.from ?? message.register?.node
  if (peer === undefined || claimed === undefined || claimed === peer.node) return undefined
  return new StoreError(
    'PERMISSION_DENIED',
    `node ${quote(claimed)} presents the certificate of ${peer.role} node ${peer.node}: give each node the certificate for its own --id`,
  )
}

function whoOf({ tls, credentials }: CallContext): string {
  if (tls?.node !== undefined) return `${tls.node.role}:${tls.node.node}`
  return credentials === undefined ? 'anonymous' : 'unknown'
}

/** True if a peer refused this node's certificate, or this node refused the peer's. */
export function isDenial(error: unknown): error is StoreError {
  if (!isStoreError(error)) return false
  return error.code === 'UNAUTHENTICATED' || error.code === 'PERMISSION_DENIED' || error.code === 'TLS_FAILED'
}

function issue(role: NodeRole, node: NodeId): string {
  return `run "holdfast cert issue ${role} ${node} --force" and copy the files to the node. With holdfast server, follow the output of that machine instead`
}

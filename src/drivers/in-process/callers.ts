/**
 * Identifies a client to the servers of its own process. One TLS handshake in memory for each pair of certificates applies
 * the rules of a connection. A client that fails it uses the network, which reports and audits the cause.
 */

import { splitAddress } from '../../model/address.ts'
import { type DialTarget, roleFor, verifyServer } from '../tls/dialer.ts'
import { Peer } from '../tls/peer.ts'
import { handshakeInMemory } from '../tls/trial-handshake.ts'
import type { ClientSecurity, ServerSecurity, TlsMaterial } from '../tls/types.ts'
import type { Caller, InProcessServer } from './server.ts'

interface Handshake {
  readonly ours: TlsMaterial
  readonly theirs: TlsMaterial
  caller: Caller | undefined | Promise<Caller | undefined>
}

/** The source that a connection to one's own `address` has. There is no port. */
function sourceOf(address: string): string {
  const { host } = splitAddress(address)
  return `${/^(127\.|localhost$)/.test(host) ? '127.0.0.1' : host}:0`
}

function shakeHands(client: ClientSecurity, server: ServerSecurity, target: DialTarget): Promise<Caller | undefined> {
  const [ours, theirs] = [client.material(), server.material()]
  return handshakeInMemory(ours, theirs, (clientSocket, serverSocket): Caller | undefined => {
    const ofServer = verifyServer(clientSocket, target, ours)
    const ofClient = Peer.of(serverSocket)
    if (ofClient?.problem(theirs, 'the node') !== undefined) return undefined
    return {
      peer: sourceOf(target.address),
      tls: { node: ofClient?.nodeOfCluster(theirs), authenticated: () => undefined },
      isTrusted: () =>
        ofServer.isStillTrusted(client.material()) && ofClient?.isStillTrusted(server.material()) !== false,
    }
  }).catch(() => undefined)
}

export class Callers {
  readonly #security: ClientSecurity | undefined
  /** The last handshake for each address and role. */
  readonly #handshakes = new WeakMap<InProcessServer, Map<string, Handshake>>()

  constructor(security: ClientSecurity | undefined) {
    this.#security = security
  }

  /** Undefined if a call of `path` must use the network. A promise during the handshake. */
  identify(server: InProcessServer, address: string, path: string): Handshake['caller'] {
    const { security } = server
    const own = this.#security
    if (own === undefined && security === undefined) {
      return { peer: sourceOf(address), tls: undefined, isTrusted: () => true }
    }
    if (own === undefined || security === undefined || security.mode() === 'off') return undefined
    const role = roleFor({ path })
    const key = `${address} ${role}`
    const known = this.#handshakes.get(server) ?? new Map<string, Handshake>()
    const last = known.get(key)
    const [ours, theirs] = [own.material(), security.material()]
    // A failure is not kept, because a certificate may only be not yet valid.
    if (last?.ours === ours && last.theirs === theirs && last.caller !== undefined) return last.caller
    const caller = shakeHands(own, security, { address, role, protocols: [] }).then((found) => (next.caller = found))
    const next: Handshake = { ours, theirs, caller }
    this.#handshakes.set(server, known.set(key, next))
    return caller
  }
}

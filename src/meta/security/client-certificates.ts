/**
 * Remembers the gateway certificates with which clients call this node. Replicators have no heartbeat, so this is how
 * the status learns that theirs expires. It lives in memory, and a new leader knows a replicator from its next call.
 */

import type { NodeIdentity } from '../../model/access/security.ts'
import type { NodeId } from '../../model/ids.ts'

const namesMax = 1024
/** A replicator calls at least every 30 s. */
const silenceMs = 90_000
/** A client whose certificate has expired can no longer call. It is reported for this long. */
const expiredMs = 3_600_000

export interface ClientCertificate {
  readonly identity: NodeIdentity
  readonly host: string
  readonly seenMs: number
}

function isInUse({ identity: { notAfterMs }, seenMs }: ClientCertificate, nowMs: number): boolean {
  const wasCutOff = notAfterMs - seenMs < silenceMs
  return nowMs < (wasCutOff ? notAfterMs + expiredMs : seenMs + silenceMs)
}

export class ClientCertificates {
  readonly #byName = new Map<NodeId, ClientCertificate>()

  seen(identity: NodeIdentity, host: string, nowMs: number): void {
    const known = this.#byName.get(identity.node)
    if (known === undefined && this.#byName.size >= namesMax && this.list(nowMs).length >= namesMax) return
    // A connection that was opened before a renewal goes on with the old certificate.
    if (known !== undefined && known.identity.notBeforeMs > identity.notBeforeMs && isInUse(known, nowMs)) {
      this.#byName.set(identity.node, { ...known, seenMs: nowMs })
    } else this.#byName.set(identity.node, { identity, host, seenMs: nowMs })
  }

  /** The newest certificate of each name that is in use. */
  list(nowMs: number): ClientCertificate[] {
    for (const [name, known] of this.#byName) if (!isInUse(known, nowMs)) this.#byName.delete(name)
    return [...this.#byName.values()]
  }
}

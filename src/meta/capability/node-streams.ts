/**
 * Adds the secret parts to the leader's messages to a storage node: its keys, and capabilities for the sources of
 * copies and combines.
 *
 * Invariant: only a stream with a storage certificate gets either, and the keys are those of the node that the
 * certificate names, whatever id the stream claims.
 */

import { capabilityLifeMs, periodsAround } from '../../core/capability/keys.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Duplex, NetServer } from '../../ports/net.ts'
import type { holdfast } from '../../wire/messages.ts'
import { nodeMethods } from '../../wire/methods.ts'
import type { Issuer } from './issuer.ts'

type MetaOrder = holdfast.v1.MetaOrder.$Properties
/** A copy, or a member in a combine. */
type Pulled = Pick<holdfast.v1.Copy.$Properties, 'chunk' | 'sources'>

export interface NodeStreamDeps {
  readonly issuer: Issuer
  /** For the other keys of the ring. Members change their key at slightly different times. */
  readonly others?: () => readonly Issuer[]
  /** Its wall clock is the cluster's time. */
  readonly clock: Clock
  /** The access epoch, and whether the mode `required` is recorded. */
  readonly access: () => { readonly epoch: number; readonly required: boolean }
}

/** Returns a server whose Attach streams complete each message that they send. */
export function withNodeKeys(server: NetServer, { issuer, others, clock, access }: NodeStreamDeps): NetServer {
  const securityFor = (node: NodeId | undefined): holdfast.v1.StorageSecurity.$Properties => {
    const { epoch, required } = access()
    if (node === undefined) return { required }
    const timeMs = Math.floor(clock.wallMs())
    const keysOf = (one: Issuer): holdfast.v1.CapabilityKey.$Properties[] =>
      periodsAround(timeMs).map((period) => ({ period, key: one.nodeKey(period, node) }))
    return { required, epoch, timeMs, keys: keysOf(issuer), otherKeys: others?.().flatMap(keysOf) ?? [] }
  }

  /** Lets `node` read the chunk from each of its sources. */
  const withCapabilities = <T extends Pulled>(pulled: T, node: NodeId): T => {
    const signFor = issuer.issue({
      kind: 'copy',
      // No copy has a longer deadline.
      expiresMs: Math.floor(clock.wallMs() + capabilityLifeMs),
      epoch: access().epoch,
      who: `storage:${node}`,
      key: '',
      ranges: [{ first: pulled.chunk ?? 0, count: 1 }],
    })
    const sources = (pulled.sources ?? []).map((source) => ({ ...source, capability: signFor(source.node ?? '') }))
    return { ...pulled, sources }
  }

  const complete = (order: MetaOrder, node: NodeId | undefined): MetaOrder => {
    const { beat, registered, copy, combine } = order
    if (beat) return { ...order, beat: { ...beat, security: securityFor(node) } }
    if (registered) return { ...order, registered: { ...registered, security: securityFor(node) } }
    if (node === undefined) return order
    if (copy) return { ...order, copy: withCapabilities(copy, node) }
    if (!combine) return order
    const members = (combine.members ?? []).map((one) => (one.sources?.length ? withCapabilities(one, node) : one))
    return { ...order, combine: { ...combine, members } }
  }

  return {
    unary: (method, handler) => server.unary(method, handler),
    stream: (method, handler) => {
      if (method.path !== nodeMethods.attach.path) return server.stream(method, handler)
      server.stream(method, (stream, context) => {
        const identity = context.tls?.node
        const node = identity?.role === 'storage' ? identity.node : undefined
        handler(
          mapSent(stream, (order) => complete(order as MetaOrder, node) as typeof order),
          context,
        )
      })
    },
  }
}

function mapSent<Out, In>(stream: Duplex<Out, In>, map: (message: Out) => Out): Duplex<Out, In> {
  return {
    send: (message, sent) => stream.send(map(message), sent),
    end: () => stream.end(),
    destroy: (error) => stream.destroy(error),
    pause: () => stream.pause(),
    resume: () => stream.resume(),
    traffic: () => stream.traffic(),
    onMessage: (handler) => stream.onMessage(handler),
    onDrain: (handler) => stream.onDrain(handler),
    onEnd: (handler) => stream.onEnd(handler),
    onClose: (handler) => stream.onClose(handler),
  }
}

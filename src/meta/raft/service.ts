/** The Raft service between meta nodes: hello, form, messages and snapshots. Not for clients. */

import { isAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import type { CallContext, NetServer } from '../../ports/net.ts'
import type { SnapshotOffer } from '../../core/raft/messages.ts'
import { raftMethods } from '../../wire/methods.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Formation } from '../peers/formation.ts'
import { reportAdmission } from '../peers/admission.ts'
import type { Running } from './assemble.ts'
import { receiveSnapshot } from '../peers/snapshot-transfer.ts'

/** Answers the part of a Hello that concerns security. */
export type ReportSecurity = (
  request: holdfast.v1.HelloRequest,
  context: CallContext,
) => holdfast.v1.SecurityReport.$Properties | undefined

export interface ServiceHost {
  readonly env: Env
  readonly formation: Formation
  /** Aborts when the node stops. */
  readonly signal: AbortSignal
  running(): Running | undefined
  /** The error for calls that arrive while the node is starting or stopping. */
  notRunning(): StoreError
}

export function bindRaft(server: NetServer, host: ServiceHost, report?: ReportSecurity): void {
  server.unary(raftMethods.hello, async (request, context) => {
    if (isFromWitness(context) && (request.admits || request.security)) {
      throw new StoreError('PERMISSION_DENIED', 'the certificate of a witness does not allow the Hello of a leader')
    }
    takeFound(host.running(), request, context)
    const security = report?.(request, context)
    const reply = { ...answerHello(host, request), ...(security && { security }) }
    if (!request.admits) return reply
    return { ...reply, admission: await reportAdmission(host.env, reply.node ?? '', request.addresses) }
  })
  server.unary(raftMethods.form, (request) => host.formation.onForm(request))
  server.stream(raftMethods.messages, (stream, context) => {
    const running = host.running()
    if (running === undefined) stream.destroy(host.notRunning())
    else running.transport.accept(stream, isFromWitness(context))
  })
  server.stream(raftMethods.snapshot, (stream) => {
    const running = host.running()
    if (running === undefined) {
      stream.destroy(host.notRunning())
      return
    }
    const receiver = {
      self: running.self,
      incarnationOf: (id: NodeId) => running.memberOf(id)?.incarnation,
      configIndex: () => running.core.config.index,
      install: (offer: SnapshotOffer, pieces: AsyncIterable<Uint8Array>, abortTransfer: (error: StoreError) => void) =>
        running.snapshots.install(offer, pieces, abortTransfer),
    }
    receiveSnapshot(host.env, receiver, stream, host.signal)
  })
}

function isFromWitness({ tls }: CallContext): boolean {
  return tls?.node?.role === 'witness'
}

/** The node's own supervisor says where a member is now (server/enrollment/member-search.ts). */
function takeFound(running: Running | undefined, { found }: holdfast.v1.HelloRequest, { tls }: CallContext): void {
  if (!found || running === undefined || tls?.node?.node !== running.self.node) return
  const [address = ''] = found.addresses
  const isMember = running.memberOf(found.id)?.incarnation === found.incarnation
  if (isMember && isAddress(address)) running.transport.found(found.id, address)
}

/** Reports this node's identity. A leader also checks whether the caller's addresses have changed. */
function answerHello(host: ServiceHost, request: holdfast.v1.HelloRequest): holdfast.v1.HelloReply.$Properties {
  host.formation.asked(request.from, request.incarnation)
  const running = host.running()
  if (running === undefined) return host.formation.onHello(undefined)
  const { core, self, members } = running
  const sameCluster =
    request.clusterId === self.clusterId && (request.clusterIncarnation || 1) === self.clusterIncarnation
  const isMember = sameCluster && running.memberOf(request.from)?.incarnation === request.incarnation
  if (isMember) {
    const { from: id, addresses } = request
    const claim = members.claim(id, addresses, (address) => host.formation.hello({ id, address }))
    // The caller does not wait for this. Only a broken invariant can fail here, and that stops the node anyway.
    claim.catch(() => undefined)
  }
  const { index, config } = core.log.configAt(core.view.commit)
  const empty = core.log.lastIndex === 0
  const reply = host.formation.onHello({ members: config.members, configIndex: index, empty })
  const memberAddresses = request.searches ? running.others().flatMap((id) => running.transport.addressesOf(id)) : []
  return { ...reply, memberAddresses, hearsAsker: isMember && running.transport.hears(request.from) }
}

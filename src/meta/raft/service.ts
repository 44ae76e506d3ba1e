/** The Raft service between meta nodes: hello, form, messages and snapshots. Not for clients. */

import { utf8 } from '../../base/bytes.ts'
import { isAddress } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Env } from '../../ports/env.ts'
import type { CallContext, NetServer } from '../../ports/net.ts'
import type { SnapshotOffer } from '../../core/raft/messages.ts'
import { raftMethods } from '../../wire/methods.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Files } from '../../ports/files.ts'
import { overruledFile } from '../common/repair-files.ts'
import { type Formation, overruledError } from '../peers/formation.ts'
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
  readonly files: Files
  fatal(reason: Error): void
}

/** Lets the reply leave before an overruled witness ends. */
const replyMs = 100

export function bindRaft(server: NetServer, host: ServiceHost, report?: ReportSecurity): void {
  server.unary(raftMethods.hello, async (request, context) => {
    if (isFromWitness(context) && (request.admits || request.security)) {
      throw new StoreError('PERMISSION_DENIED', 'the certificate of a witness does not allow the Hello of a leader')
    }
    takeFound(host.running(), request, context)
    const security = report?.(request, context)
    const reply = { ...answerHello(host, request), ...(security && { security }) }
    if (request.overrules) await overrule(host, request, reply, context)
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

/** A witness without a leader gives up its vote, so that the history which a restore replaces gets no quorum again. */
async function overrule(
  { env, files, fatal }: ServiceHost,
  request: holdfast.v1.HelloRequest,
  { clusterId, clusterIncarnation, witnessLog }: holdfast.v1.HelloReply.$Properties,
  { tls }: CallContext,
): Promise<void> {
  if (tls?.node?.role !== 'meta') {
    throw new StoreError('PERMISSION_DENIED', 'only the certificate of a meta node overrules a witness')
  }
  if (witnessLog?.hearsLeader !== false || request.clusterId !== clusterId) return
  await files.write(overruledFile, utf8(String(clusterIncarnation)))
  env.clock.after(replyMs, () => fatal(overruledError()))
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
  const { lastIndex, lastTerm } = core.log
  const { lastEntryMs } = running.pipelines
  const lastAgeMs = lastEntryMs === undefined ? 0 : Math.max(1, Math.round(host.env.clock.monotonicMs() - lastEntryMs))
  const ofWitness = reply.witness === true && {
    witnessLog: { lastIndex, lastTerm, lastAgeMs, hearsLeader: core.view.leader !== '' },
  }
  return { ...reply, ...ofWitness, memberAddresses, hearsAsker: isMember && running.transport.hears(request.from) }
}

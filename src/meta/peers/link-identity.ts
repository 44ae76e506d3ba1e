/**
 * Checks the sender identity in the header of every frame and snapshot (docs/RULES.md, rule 9).
 *
 * A wrong cluster id, cluster incarnation or receiver is refused. Unknown senders are accepted: they may have been
 * added while this node lagged, or be removed members that must learn of it. A member's id with another incarnation is
 * refused, unless the sender has a newer configuration. It is then a `newcomer`, re-added with an empty directory. A
 * newcomer may lead and request votes, but its replies are ignored: the requests were meant for its predecessor.
 */

import type { Message } from '../../core/raft/messages.ts'
import { StoreError } from '../../model/errors.ts'
import { isHexId, type NodeId } from '../../model/ids.ts'

export interface LinkIdentity {
  readonly node: NodeId
  readonly incarnation: string
  readonly clusterId: string
  readonly clusterIncarnation: number
}

/** The head of a frame or of a piece of a snapshot. */
export interface LinkHead {
  readonly clusterId: string
  /** 0 means 1. */
  readonly clusterIncarnation: number
  readonly from: string
  readonly incarnation: string
  readonly to: string
  readonly configIndex: number
}

/**
 * `stranger`: its id is not in this node's configuration. `newcomer`: its id is, with another incarnation, but the
 * sender has a newer configuration.
 */
export type SenderKind = 'member' | 'stranger' | 'newcomer'

/** The first cluster incarnation is sent as 0, which protobuf omits, to match version 1. */
export function incarnationOnWire(self: LinkIdentity): number {
  return self.clusterIncarnation === 1 ? 0 : self.clusterIncarnation
}

/**
 * Classifies the sender, or returns why it is refused. `expected` is the incarnation of the member with that id.
 * `configIndex` is the index of this node's newest configuration.
 */
export function classifySender(
  self: LinkIdentity,
  head: LinkHead,
  expected: string | undefined,
  configIndex: number,
): SenderKind | StoreError {
  const refuse = (why: string): StoreError => new StoreError('WRONG_CLUSTER', `meta node ${self.node}: ${why}`)
  if (head.clusterId !== self.clusterId)
    return refuse('the sender belongs to another cluster: check --peers, or --advertise of holdfast server')
  const incarnation = head.clusterIncarnation || 1
  if (incarnation < self.clusterIncarnation) {
    return refuse('the cluster was recovered without the sender: move its meta directory aside and add it again')
  }
  if (incarnation > self.clusterIncarnation) {
    return refuse('the cluster was recovered without this node: move its meta directory aside and add it again')
  }
  if (head.to !== self.node)
    return refuse('the frame is for another node: check the addresses of --peers, or --advertise of holdfast server')
  if (head.incarnation === expected) return 'member'
  if (!isHexId(head.incarnation)) return refuse('the sender has no valid incarnation')
  if (expected === undefined) return 'stranger'
  if (head.configIndex > configIndex) return 'newcomer'
  return refuse('the sender has another incarnation than the member of that name: its directory was replaced')
}

const witnessKinds: readonly Message['kind'][] = ['voteReply', 'appendReply', 'heartbeatReply']

/** A witness only replies. It has no state, and so neither a history mark nor a digest. */
export function witnessRefusal(
  frame: { readonly from: string; readonly mark?: object | null; readonly digestIndex: number },
  messages: readonly Message[],
): StoreError | undefined {
  const request = messages.find(({ kind }) => !witnessKinds.includes(kind))
  if (request === undefined && !frame.mark && frame.digestIndex === 0) return undefined
  const what = request === undefined ? 'a report of a state' : `the Raft message ${request.kind}`
  return new StoreError('PERMISSION_DENIED', `the certificate of witness node ${frame.from} does not allow ${what}`)
}

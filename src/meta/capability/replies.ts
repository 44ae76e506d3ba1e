/**
 * Adds capabilities to the replies that send a client to storage nodes.
 *
 * Invariants: only an authenticated caller gets one, and only for the ids that the reply names. It carries the epoch
 * at which the call was authorized, so a right that is taken away during the call ends it too.
 */

import { shortLived } from '../../base/async/short-lived.ts'
import { emptyBytes } from '../../base/bytes.ts'
import { type CapabilityKind, type IdRange, rangesOf } from '../../core/capability/format.ts'
import { capabilityLifeMs } from '../../core/capability/keys.ts'
import type { ChunkId, NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { NodePrincipal, UserPrincipal } from '../access/principal.ts'
import type { Handler, MetaCalls } from '../rpc/deps.ts'
import type { MetaQueries } from '../state/queries.ts'
import type { Issuer } from './issuer.ts'

type Holder = UserPrincipal | NodePrincipal
type DiskAddress = holdfast.v1.DiskAddress.$Properties
type ChunkRef = holdfast.v1.ChunkRef.$Properties
type Stripe = holdfast.v1.Stripe.$Properties
type Lease = holdfast.v1.Lease.$Properties

export interface ReplyDeps {
  readonly issuer: Issuer
  /** Its wall clock is the cluster's time. */
  readonly clock: Clock
  readonly queries: Pick<MetaQueries, 'nodes'>
}

/** Runs `add` on the reply to an authenticated caller. Handlers build each reply anew, so `add` may change it. */
function adding<Request, Reply>(
  handler: Handler<Request, Reply>,
  add: (reply: Reply, holder: Holder) => Promise<void> | void,
): Handler<Request, Reply> {
  return async (request, ticket, caller) => {
    const reply = await handler(request, ticket, caller)
    const { principal } = caller
    const adds = principal.kind === 'anonymous' ? undefined : add(reply, principal)
    if (adds !== undefined) await adds
    return reply
  }
}

function idsByNode(chunks: readonly ChunkRef[], disks: readonly DiskAddress[]): Map<NodeId, ChunkId[]> {
  const nodes = new Map(disks.map(({ disk, node }) => [disk, node]))
  const byNode = new Map<NodeId, ChunkId[]>()
  for (const { id, replicas } of chunks) {
    for (const { disk } of replicas ?? []) {
      const node = nodes.get(disk)
      if (!node) continue
      const ids = byNode.get(node) ?? []
      ids.push(id ?? 0)
      byNode.set(node, ids)
    }
  }
  return byNode
}

export function withCapabilities(calls: MetaCalls, { issuer, clock, queries }: ReplyDeps): MetaCalls {
  const issue = (kind: CapabilityKind, holder: Holder, ranges: IdRange[]): ((node: NodeId) => Uint8Array) =>
    issuer.issue({
      kind,
      expiresMs: Math.floor(Math.min(clock.wallMs() + capabilityLifeMs, holder.expiresMs)),
      epoch: holder.epoch,
      who: holder.kind === 'user' ? `user:${holder.name}` : `${holder.role}:${holder.node}`,
      key: holder.kind === 'user' ? holder.keyId : '',
      ranges,
    })

  const allowReads = (
    chunks: readonly ChunkRef[] | null | undefined,
    disks: readonly DiskAddress[] | null | undefined,
    holder: Holder,
  ): void => {
    if (!chunks?.length || !disks?.length) return
    const ranges = rangesOf(chunks.map(({ id }) => id ?? 0))
    if (ranges.length === 1) {
      const signFor = issue('read', holder, ranges)
      for (const disk of disks) disk.capability = signFor(disk.node ?? '')
      return
    }
    // Listing all scattered ids for every disk of a large cluster would make a reply of megabytes.
    const signed = new Map<NodeId, Uint8Array>()
    for (const [node, ids] of idsByNode(chunks, disks)) signed.set(node, issue('read', holder, rangesOf(ids))(node))
    for (const disk of disks) disk.capability = signed.get(disk.node ?? '') ?? emptyBytes
  }

  const allowMembers = (stripe: Stripe | null | undefined, holder: Holder): void =>
    allowReads(stripe?.members, stripe?.disks, holder)

  const allowPage = ({ chunks, disks, stripes }: holdfast.v1.ManifestPageReply.$Properties, holder: Holder): void => {
    allowReads(chunks, disks, holder)
    for (const stripe of stripes ?? []) allowMembers(stripe, holder)
  }

  const allowWrites = async (lease: Lease, holder: Holder): Promise<void> => {
    const nodes = await queries.nodes()
    const signFor = issue('write', holder, [{ first: lease.id ?? 0, count: lease.count ?? 0 }])
    lease.capabilities = nodes.map(({ id }) => ({ node: id, capability: signFor(id) }))
  }

  /** A page that was sent before its confirmation has its capabilities already. */
  const allowFirst = (page: holdfast.v1.ManifestPageReply.$Properties | null | undefined, holder: Holder): void => {
    if (!page?.disks?.[0]?.capability?.length) allowReads(page?.chunks, page?.disks, holder)
  }
  const openObject = adding(calls.openObject, ({ first }, holder) => allowFirst(first, holder))

  return {
    ...calls,
    openObject: (request, ticket, caller) => {
      const { principal, sendUnconfirmed } = caller
      if (sendUnconfirmed !== undefined && principal.kind === 'node') {
        caller.sendUnconfirmed = shortLived((page) => {
          allowFirst(page, principal)
          sendUnconfirmed(page)
        })
      }
      return openObject(request, ticket, caller)
    },
    manifestPage: adding(calls.manifestPage, allowPage),
    locateChunks: adding(calls.locateChunks, allowPage),
    statChunk: adding(calls.statChunk, ({ chunk, disks, stripe }, holder) => {
      allowReads(chunk && [chunk], disks, holder)
      allowMembers(stripe, holder)
    }),
    refill: adding(calls.refill, ({ chunks, disks }, holder) => {
      if (!chunks?.length) return
      const signFor = issue('write', holder, rangesOf(chunks.map(({ id }) => id ?? 0)))
      for (const disk of disks ?? []) disk.capability = signFor(disk.node ?? '')
    }),
    grantLease: adding(calls.grantLease, allowWrites),
    renewLease: adding(calls.renewLease, allowWrites),
  }
}

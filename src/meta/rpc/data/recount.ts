/**
 * Recounts a staged upload's replicas before its commit, if a disk was lost since staging or too few replicas are known
 * (core/meta/objects/losses.ts). It reads one page at a time. The result is valid only for the loss count that its
 * entry names.
 */

import { isValidReplica } from '../../../core/meta/objects/acks.ts'
import { copiesNeeded } from '../../../model/disks/counted-replicas.ts'
import type { CommitCommand, Operation } from '../../../core/meta/schema/commands.ts'
import { isRecountDue } from '../../../core/meta/objects/losses.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { protectionsOf } from '../stripes/written-stripes.ts'
import type { HandlerDeps } from '../deps.ts'
import { requireLeader, proposeTo } from '../propose.ts'

/** Maximum recounts per call while losses continue. After that the commit is refused, and the client retries. */
const roundsMax = 4

type Put = Extract<Operation, { kind: 'put' }>
export type Staged = Pick<Put, 'copies' | 'concern'> & { readonly manifest: string }

/** The commit's staged put, if any. It is always the only operation. */
export function stagedPut({ operations }: CommitCommand): Put | undefined {
  const [operation] = operations
  return operation?.kind === 'put' && operation.stagedPages > 0 ? operation : undefined
}

function isDue({ points }: HandlerDeps['machine'], staged: Staged): boolean {
  const cluster = points.cluster()
  const record = points.manifest(staged.manifest)
  return cluster !== undefined && record?.state === 'staging' && isRecountDue(cluster, points.losses(), record, staged)
}

/** Counts the replicas of an upload again if that is due. Rejects when this node steps down. */
export async function recount(deps: HandlerDeps, staged: Staged): Promise<void> {
  const { points } = deps.machine
  const { manifest, concern, copies } = staged
  for (let round = 0; round < roundsMax && isDue(deps.machine, staged); round++) {
    await proposeTo(deps, { kind: 'beginRecount', nowMs: deps.env.clock.wallMs(), manifest })
    const losses = points.losses()
    const { pages = 0, counts = 0 } = points.manifest(manifest) ?? {}
    const durable = await leastCopies(deps, staged, pages)
    const nowMs = deps.env.clock.wallMs()
    await proposeTo(deps, { kind: 'recountUpload', nowMs, manifest, losses, counts, durable })
    // Counting again cannot find more replicas.
    if (durable < copiesNeeded(concern, copies) && losses === points.losses()) return
  }
}

/** The lowest replica count of any chunk in the upload, excluding surplus replicas. */
async function leastCopies(deps: HandlerDeps, { manifest, concern }: Staged, pages: number): Promise<number> {
  const { points, queries } = deps.machine
  const copiesOf = (chunk: ChunkRecord | undefined): number => {
    // A chunk from another commit (possible at cluster version 1) would not report its losses to this upload. A damaged
    // state may have an old page whose chunks are about to be deleted.
    if (chunk?.commitId !== manifest || chunk.references === 0) return 0
    if (chunk.stripe !== undefined) return Number.MAX_SAFE_INTEGER
    const counted = chunk.replicas.filter((replica) => isValidReplica(points.disk(replica.disk), replica))
    return Math.min(counted.length, chunk.copies)
  }
  let least = Number.MAX_SAFE_INTEGER
  for (let number = 0; number < pages; number++) {
    requireLeader(deps)
    const page = await queries.page(manifest, number)
    if (page === undefined) return 0
    const chunks = await queries.chunks(page.map(({ id }) => id))
    for (const chunk of chunks) least = Math.min(least, copiesOf(chunk))
    // A staged stripe was whole, and is now up to repair, which may wait for a machine. The reply has its true count.
    // Only the concern `all` would rather fail.
    for (const { stripe, durable } of protectionsOf(points, chunks))
      least = Math.min(least, concern === 'all' ? durable : durable && stripe.m + 1)
  }
  return least
}

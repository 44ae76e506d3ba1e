/**
 * The leader's part in the commit of a staged upload: when a disk was lost since its pages were counted, or too few copies are known, it
 * counts them anew before it proposes the commit (core/meta/objects/losses.ts).
 *
 * A page is read at a time, beside everything else that the node does. Nobody relies on what
 * is found here but the entry that says for which state of the cluster it was.
 */

import { copiesNeeded, countsOn } from '../../../core/meta/objects/acks.ts'
import type { Command, Operation } from '../../../core/meta/schema/commands.ts'
import { isRecountDue } from '../../../core/meta/objects/losses.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import type { HandlerDeps } from '../deps.ts'
import { mustLead, proposeTo } from '../propose.ts'

/** Times that all is counted for one call while more is being lost; then the commit is refused, and its writer comes again. */
const roundsMax = 4

type Put = Extract<Operation, { kind: 'put' }>
export type Staged = Pick<Put, 'copies' | 'concern'> & { readonly manifest: string }

/** The put of a commit whose chunks were staged: it is alone. */
export function stagedPut({ operations }: Extract<Command, { kind: 'commit' }>): Put | undefined {
  const [operation] = operations
  return operation?.kind === 'put' && operation.stagedPages > 0 ? operation : undefined
}

function isDue({ points }: HandlerDeps['machine'], staged: Staged): boolean {
  const cluster = points.cluster()
  const record = points.manifest(staged.manifest)
  return cluster !== undefined && record?.state === 'staging' && isRecountDue(cluster, points.losses(), record, staged)
}

/** Counts the replicas of an upload again if that is due. Rejects when this node stops leading. */
export async function recount(deps: HandlerDeps, staged: Staged): Promise<void> {
  const { points } = deps.machine
  const { manifest, concern, copies } = staged
  for (let round = 0; round < roundsMax && isDue(deps.machine, staged); round++) {
    await proposeTo(deps, { kind: 'beginRecount', nowMs: deps.env.clock.wallMs(), manifest })
    const losses = points.losses()
    const { pages = 0, counts = 0 } = points.manifest(manifest) ?? {}
    const durable = await leastCopies(deps, manifest, pages)
    const nowMs = deps.env.clock.wallMs()
    await proposeTo(deps, { kind: 'recountUpload', nowMs, manifest, losses, counts, durable })
    // When there are too few, more of them is not to be had by counting.
    if (durable < copiesNeeded(concern, copies) && losses === points.losses()) return
  }
}

/** The fewest copies that a chunk of the upload has now, without those that may be trimmed. */
async function leastCopies(deps: HandlerDeps, manifest: string, pages: number): Promise<number> {
  const { points, queries } = deps.machine
  const copiesOf = (chunk: ChunkRecord | undefined): number => {
    // One that came with another commit, as was possible at cluster version 1, would not tell this upload of its losses. And a damaged state may
    // have an older page, whose chunks were replaced and are about to be deleted.
    if (chunk?.commitId !== manifest || chunk.references === 0) return 0
    const counted = chunk.replicas.filter((replica) => countsOn(points.disk(replica.disk), replica))
    return Math.min(counted.length, chunk.copies)
  }
  let least = Number.MAX_SAFE_INTEGER
  for (let number = 0; number < pages; number++) {
    mustLead(deps)
    const page = await queries.page(manifest, number)
    if (page === undefined) return 0
    for (const chunk of await queries.chunks(page.map(({ id }) => id))) least = Math.min(least, copiesOf(chunk))
  }
  return least
}

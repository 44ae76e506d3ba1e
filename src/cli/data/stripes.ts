/** Shows stripes in `stat`, `chunk stat` and `chunk why`. */

import { stripeOutlook } from '../../model/erasure/outlook.ts'
import { isStoreError } from '../../model/errors.ts'
import type { StripeDetails, StripeMemberEntry } from '../../sdk/api/erasure-types.ts'
import type { ChunkEntry } from '../../sdk/api/types.ts'
import type { Run } from '../context.ts'
import { plural, table } from '../format.ts'

/** `stat` looks up this many stripes, with one call each. */
const stripesMax = 64

/** One row for each replica. A member without any has a row too. */
function memberRows({ id, role, replicas, summary }: StripeMemberEntry): string[][] {
  const places = replicas.map(({ node, zone, state }) => [node, zone, state])
  const detail = summary === undefined ? [] : [summary]
  const [first = ['-', '-', 'lost'], ...others] = places
  return [[id, role, ...first, ...detail], ...others.map((place) => ['', '', ...place, ...detail.map(() => '')])]
}

/** A paragraph to append to the description of a chunk. Empty for a replicated one. */
export function showStripe(stripe: StripeDetails | undefined): string {
  if (stripe === undefined) return ''
  const detail = stripe.members.some(({ summary }) => summary !== undefined) ? ['DETAIL'] : []
  const members = table(['MEMBER', 'ROLE', 'NODE', 'ZONE', 'STATE', ...detail], stripe.members.flatMap(memberRows))
  return `\n\nstripe ${stripe.id} (${stripe.scheme}): ${stripeOutlook(stripe)}\n${members}`
}

/** The first stripes of an object. Leaves out those that have ended meanwhile, or that the user may not look up. */
export async function stripesOf(run: Run, chunks: readonly ChunkEntry[]): Promise<StripeDetails[]> {
  const members = new Map(chunks.flatMap(({ id, stripe }) => (stripe === undefined ? [] : [[stripe, id]])))
  const found = await Promise.all(
    [...members.values()].slice(0, stripesMax).map(async (id) => {
      try {
        return (await run.store.chunks.stat(id, run.limits)).stripeDetails ?? []
      } catch (error) {
        if (isStoreError(error) && (error.code === 'NOT_FOUND' || error.code === 'PERMISSION_DENIED')) return []
        throw error
      }
    }),
  )
  return found.flat()
}

/** A paragraph to append to the chunks of an object. Empty if no stripe was looked up. */
export function showStripes(stripes: readonly StripeDetails[], chunks: readonly ChunkEntry[]): string {
  if (stripes.length === 0) return ''
  const rows = stripes.map((stripe) => {
    const parity = stripe.members.filter(({ role }) => role === 'parity').map(({ replicas }) => showNodes(replicas))
    return [stripe.id, stripe.scheme, parity.join('; '), stripeOutlook(stripe)]
  })
  const more = new Set(chunks.flatMap(({ stripe }) => stripe ?? [])).size - stripes.length
  const rest =
    more > 0 ? `\n... and ${plural(more, 'stripe')} more: "holdfast chunk stat ID" shows that of any chunk` : ''
  return `\n\n${table(['STRIPE', 'SCHEME', 'PARITY', 'STATE'], rows)}${rest}`
}

export function showNodes(replicas: ChunkEntry['replicas']): string {
  return replicas.map(({ node, state }) => (state === 'current' ? node : `${node} (${state})`)).join(', ')
}

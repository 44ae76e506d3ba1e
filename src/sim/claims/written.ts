/** Tells the stripes that a writer has encoded from those that the leader has converted. */

import { leaseSpan, parseChunkId } from '../../model/ids.ts'
import type { ObjectDetails } from '../../sdk/api/types.ts'

const leaseOf = (id: string): number => Math.floor((parseChunkId(id) ?? 0) / leaseSpan)

/** A stripe has the id of its first parity chunk, which the converter takes from a lease of its own. */
export function hasWrittenStripe({ chunks }: ObjectDetails): boolean {
  return chunks.some(({ id, stripe }) => stripe !== undefined && leaseOf(stripe) === leaseOf(id))
}

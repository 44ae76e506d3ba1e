/** Finds the repairs and moves that wait for space. The repair of kept chunks asks for none. */

import type { RepairQueue } from '../../../core/repair/queue.ts'
import type { CopyPlan } from '../../../core/repair/slots.ts'
import type { ChunkFacts } from '../repair/chunk-facts.ts'

export interface RepairDemand {
  /** A repair or a drain finds no disk with room. */
  readonly lacksSpace: boolean
  /** So does the last replica of a live chunk, or a stripe without a spare member. */
  readonly isLastCopy: boolean
  /** A chunk has all its replicas, but no disk takes the one that has to move. */
  readonly hasMoves: boolean
}

export function spaceDemandOf(queue: RepairQueue<CopyPlan, ChunkFacts>): RepairDemand {
  const parked = queue.groups.filter((group) => group.class !== 'kept')
  const full = parked.filter(({ state }) => state === 'no-space')
  return {
    lacksSpace: full.length > 0,
    isLastCopy: full.some((group) => group.class === 'last-copy'),
    hasMoves: parked.some(
      ({ state, class: need }) =>
        state === 'no-better-zone' || (state === 'no-space' && (need === 'misplaced' || need === 'at-risk')),
    ),
  }
}

/** The calls that refill chunks from an archive. */

import { refillBatchMax, refillVersion } from '../../../core/meta/refill/schema.ts'
import { StoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import { chunkId, nameOf, safeCounter } from '../../../wire/checks.ts'
import type { Caller } from '../../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../../rpc/deps.ts'
import { requireLeader } from '../../rpc/propose.ts'
import { boundedCount } from '../../rpc/requests.ts'
import type { Refills } from './refills.ts'

async function refillsOf(deps: HandlerDeps, caller: Caller): Promise<Refills> {
  requireLeader(deps)
  const { context, refills } = await deps.control.loadedLeader()
  // To a deposed leader, every chunk looks lost.
  await caller.wait(context.barrier())
  if (context.version >= refillVersion) return refills
  throw new StoreError(
    'INCOMPATIBLE_VERSION',
    `a refill needs cluster version ${refillVersion}: run "holdfast upgrade"`,
  )
}

export function createRefillCalls(deps: HandlerDeps): Pick<MetaCalls, 'listRefills' | 'refill'> {
  return {
    listRefills: async ({ from, scans }, _ticket, caller) =>
      (await refillsOf(deps, caller)).list(safeCounter(from, 'from'), scans),
    refill: async (request, _ticket, caller) => {
      const { chunks, exclude } = request
      const step = nameOf(request.step, ['place', 'commit', 'abandon'] as const, 'step')
      boundedCount(chunks, 'chunks', 0, refillBatchMax)
      boundedCount(exclude, 'exclude', 0, limits.disksMax)
      for (const { id, replicas, copying } of chunks) {
        chunkId(id)
        boundedCount([...replicas, ...copying], 'replicas', 0, limits.replicasMax)
      }
      const refills = await refillsOf(deps, caller)
      return step === 'place' ? refills.place(chunks, exclude) : refills[step](chunks)
    },
  }
}

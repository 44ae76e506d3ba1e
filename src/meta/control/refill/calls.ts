/** The calls that refill chunks from an archive. */

import { refillBatchMax, refillVersion } from '../../../core/meta/refill/schema.ts'
import { StoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import { chunkId, exactBytes, hexId, nameOf, safeCounter } from '../../../wire/checks.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { Caller } from '../../rpc/callers.ts'
import type { HandlerDeps, MetaCalls } from '../../rpc/deps.ts'
import { requireLeader } from '../../rpc/propose.ts'
import { boundedCount, diskNumber } from '../../rpc/requests.ts'
import type { Refills, StripeToSeal } from './refills.ts'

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

function toSeal({ stripe, chunks, lease }: holdfast.v1.RefillRequest): StripeToSeal {
  if (!stripe) throw new StoreError('INVALID_ARGUMENT', 'field stripe is missing: give a stripe that was listed')
  const members = chunks.map(({ id, root, replicas }) => {
    boundedCount(replicas, 'replicas', 1, 1)
    const [{ disk, generation }] = replicas as [holdfast.v1.Replica]
    const at = { disk: diskNumber(disk, 'disk'), generation: safeCounter(generation, 'generation') }
    return { id, root: exactBytes(root, 'root', 8), ...at }
  })
  boundedCount(stripe.data, 'stripe.data', 1, members.length - 1)
  const data = stripe.data.map(({ part, page }, i) => ({
    ...(members[i] as (typeof members)[number]),
    part: safeCounter(part, 'part', 2 ** 16),
    page: safeCounter(page, 'page', 2 ** 31),
  }))
  const bucket = safeCounter(stripe.bucket, 'bucket', 2 ** 31)
  return {
    bucket,
    manifest: hexId(stripe.manifest, 'manifest'),
    lease: chunkId(lease),
    data,
    parity: members.slice(data.length),
  }
}

export function createRefillCalls(deps: HandlerDeps): Pick<MetaCalls, 'listRefills' | 'refill'> {
  return {
    listRefills: async ({ from, scans, stripes }, _ticket, caller) => {
      const refills = await refillsOf(deps, caller)
      return stripes ? refills.stripes.page(safeCounter(from, 'from')) : refills.list(safeCounter(from, 'from'), scans)
    },
    refill: async (request, _ticket, caller) => {
      const { chunks, exclude } = request
      const step = nameOf(request.step, ['place', 'commit', 'abandon', 'admit', 'seal'] as const, 'step')
      boundedCount(chunks, 'chunks', 0, refillBatchMax)
      boundedCount(exclude, 'exclude', 0, limits.disksMax)
      for (const { id, replicas, copying } of chunks) {
        chunkId(id)
        boundedCount([...replicas, ...copying], 'replicas', 0, limits.replicasMax)
      }
      const refills = await refillsOf(deps, caller)
      if (step === 'seal') return refills.seal(toSeal(request), chunks)
      return step === 'place' ? refills.place(chunks, exclude) : refills[step](chunks)
    },
  }
}

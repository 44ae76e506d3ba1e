/** Explains why no disk is left for a chunk. */

import { type CountedReplicas, showCounted } from '../../../model/disks/counted-replicas.ts'
import { StoreError } from '../../../model/errors.ts'
import type { WriteConcern } from '../../../model/states.ts'
import { isUntrusted } from '../../transport/capabilities.ts'
import type { ChunkStreams } from '../../transport/chunk-streams.ts'
import type { Target } from '../../transport/target.ts'
import type { Placements } from '../placements.ts'

/** Retry delay for an overloaded node that suggests none. */
const busyMs = 1_000
export const fewZones = 'store a chunk: its replicas are in fewer zones than --min-zones requires: bring nodes back'

interface WriteState {
  readonly concern: WriteConcern
  readonly copies: number
  readonly needed: number
  /** Of the acknowledgements. */
  readonly counted: CountedReplicas
}

/** True when another node answered the put, or when it failed at an address that the leader also finds wrong. */
export function isMisaddressed({ addressProblem = '' }: Target, { code }: StoreError): boolean {
  return code === 'NOT_FOUND' || (addressProblem !== '' && code !== 'NO_SPACE' && code !== 'OVERLOADED')
}

/** `failed` is the target that had to be replaced, for `reason`. */
export function noPlacement(
  { streams, placements }: { readonly streams: ChunkStreams; readonly placements: Placements },
  failed: Target,
  reason: StoreError,
  { concern, copies, needed, counted }: WriteState,
): StoreError {
  const address = streams.addressOf(failed)
  if (isUntrusted(reason) && !isMisaddressed(failed, reason)) return reason
  if (isMisaddressed(failed, reason)) {
    const problem = failed.addressProblem || `the node that answers at ${address} has no disk ${failed.disk}`
    const message = `store a chunk: ${failed.node} cannot be reached at ${address} (${problem}): correct its --advertise`
    return new StoreError('NO_PLACEMENT', message, { cause: reason })
  }
  if (counted.count >= needed && reason.code !== 'NO_SPACE' && reason.code !== 'OVERLOADED') {
    return new StoreError('NO_PLACEMENT', `${fewZones} (${failed.node}: ${reason.message})`, { cause: reason })
  }
  const found =
    counted.unit === 'machine'
      ? `stored on ${showCounted(counted)} and no other machine`
      : `${counted.count} stored and no disk`
  const stored = `store a chunk with ${copies} copies, write ${concern}: ${found} `
  if (reason.code === 'NO_SPACE') {
    return new StoreError('NO_SPACE', `${stored}with room is left: ${placements.roomAdvice}`, {
      cause: reason,
    })
  }
  if (reason.code === 'OVERLOADED') {
    const { retryAfterMs = busyMs } = reason.details
    return new StoreError(
      'OVERLOADED',
      `${stored}can take more now (${failed.node} is overloaded): retry later, or run fewer puts at once`,
      { cause: reason, details: { retryAfterMs } },
    )
  }
  const fewer = concern === 'all' ? 'write with quorum, ask for fewer copies' : 'ask for fewer copies'
  const advice = reason.details.isLocal === true ? '' : `: ${fewer} or bring nodes back`
  return new StoreError(
    'NO_PLACEMENT',
    `${stored}is left to replace ${failed.node} (${reason.code} at ${address}: ${reason.message})${advice}`,
    { cause: reason },
  )
}

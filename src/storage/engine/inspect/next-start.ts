/** Predicts what the node's next start will do with an inspected disk, and advises the operator. */

import type { Checkpoint } from '../../../core/chunk/index-record.ts'
import { identityAdvice } from '../recovery/identity-file.ts'

export interface NextStart {
  /** `refused`: the disk does not open. */
  readonly start: 'nothing to do' | 'replay' | 'rebuild' | 'report losses' | 'refused'
  /** Empty when there is nothing to do. */
  readonly startReason: string
  readonly advice: string
}

export interface StartFacts {
  readonly path: string
  readonly hasIdentity: boolean
  /** Why the index will be rebuilt. */
  readonly rebuild: string | undefined
  readonly checkpoint: Checkpoint | undefined
  /** The log has groups where the checkpoint says that it ends. */
  readonly goesOn: boolean
  /** The index names extents that are missing or cut off. */
  readonly lacksExtents: boolean
  readonly sound: boolean
}

/** By the rules of the start: storage/engine/open.ts and storage/engine/index/state.ts. */
export function nextStart(facts: StartFacts): NextStart {
  const { path, hasIdentity, rebuild, checkpoint, goesOn, lacksExtents, sound } = facts
  if (!hasIdentity) {
    const advice = identityAdvice(path)
    return { start: 'refused', startReason: 'it has extents and no identity file', advice }
  }
  const advice = sound ? 'start its node' : 'start its node; lost data is repaired from other replicas'
  if (rebuild !== undefined) return { start: 'rebuild', startReason: rebuild, advice }
  if (checkpoint?.clean === false) return { start: 'replay', startReason: 'the disk was not shut down cleanly', advice }
  if (goesOn) {
    const startReason = 'the index is an older copy, or lost its end: the log has newer records'
    return { start: 'replay', startReason, advice }
  }
  if (lacksExtents) return { start: 'report losses', startReason: 'extents are missing or truncated', advice }
  return { start: 'nothing to do', startReason: '', advice: sound ? 'nothing' : advice }
}

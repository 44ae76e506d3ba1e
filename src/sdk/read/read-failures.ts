/**
 * What a read does about replicas that fail it: which failures are worth waiting out, where the chunk is now, what meta is
 * told of the bad one, and what the caller is told in the end.
 */

import { asStoreError, StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import { lostAdvice } from '../../model/lost.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { KnownChunk } from '../transport/block-check.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { type Targets, targetsOf } from '../write/placements.ts'
import type { Candidate } from '../transport/replica-choice.ts'
import { abortReason, Scope } from '../call/scope.ts'
import type { Target } from '../transport/target.ts'

interface ReplicaDeps {
  readonly env: Env
  readonly meta: MetaCaller
}

/** A chunk and where it may be. */
export interface LocatedChunk extends KnownChunk {
  readonly candidates: readonly Candidate[]
}

/** What is known of the copies of a chunk. */
export interface Whereabouts {
  readonly candidates: readonly Candidate[]
  /** Meta said that no disk has a good copy any more. */
  readonly isRuined?: boolean
}

/** Roughly what a located chunk takes in memory. */
export const locatedBytes = 512

/** A chunk of an answer from meta, with its replicas joined to their nodes; small fields copied out of the message. */
export function locate(ref: holdfast.v1.ChunkRef, targets: Targets): LocatedChunk {
  const candidates: Candidate[] = []
  for (const { disk, state } of ref.replicas) {
    const target = targets.get(disk)
    if (target !== undefined) candidates.push({ target, state })
  }
  return { id: ref.id, length: ref.length, root: new Uint8Array(ref.root), candidates }
}

/** True for failures of a replica that waiting may cure. */
export function mayComeBack(error: StoreError): boolean {
  return (
    error.code === 'UNAVAILABLE' ||
    error.code === 'TIMEOUT' ||
    error.code === 'OVERLOADED' ||
    error.code === 'SHUTTING_DOWN'
  )
}

/** True for failures that say something of the disk or its node, and not of this chunk or of the load. */
export function isItsOwn(error: StoreError): boolean {
  return mayComeBack(error) && error.code !== 'OVERLOADED'
}

/** Most characters of one node's reason in a message. */
const reasonChars = 120

function told(reason: string | undefined): string {
  return reason === undefined ? '' : `: ${reason.slice(0, reasonChars)}`
}

/** The caller's time is over, or it cancelled: a timeout says what stood in the way, where anything did. */
export function gaveUp(chunk: KnownChunk, reasons: ReadonlyMap<string, string>, signal: AbortSignal): StoreError {
  const reason = abortReason(signal)
  if (reason.code !== 'TIMEOUT' || reasons.size === 0) return reason
  const why = [...reasons].map(([node, text]) => node + told(text)).join(', ')
  return new StoreError(
    'UNAVAILABLE',
    `chunk ${formatChunkId(chunk.id)}: no node that holds a copy answers in time (${why}): allow more time or bring the nodes back`,
    { cause: reason, outcome: 'definite' },
  )
}

export function lostError(
  chunk: KnownChunk,
  { candidates, isRuined }: Whereabouts,
  hope: boolean,
  last: StoreError | undefined,
  reasons: ReadonlyMap<string, string>,
): StoreError {
  const known =
    candidates.map(({ target, state }) => `${target.node} ${state}${told(reasons.get(target.node))}`).join(', ') ||
    'none known'
  const id = formatChunkId(chunk.id)
  // A replica that meta still counts and that does not answer is away; without one, the bytes are gone for now.
  const away = hope && candidates.some(({ state }) => state === 'current')
  return new StoreError(
    away ? 'UNAVAILABLE' : 'DATA_LOST',
    away
      ? `chunk ${id}: no node that holds a copy answers (${known}): try again when the nodes are back`
      : `chunk ${id}: no intact copy can be reached (${known}): ${isRuined === true ? lostAdvice(1, 1) : 'bring a node that held it back'}`,
    last === undefined ? {} : { cause: last },
  )
}

/** Asks meta for the replicas of today. CHANGED when the chunk is gone: its object was overwritten or deleted. */
export async function whereNow(deps: ReplicaDeps, chunk: KnownChunk, signal: AbortSignal): Promise<Whereabouts> {
  try {
    const { chunk: ref, disks, ruined } = await deps.meta.call('statChunk', { id: chunk.id }, { signal })
    const candidates = ref === null || ref === undefined ? [] : locate(ref, targetsOf(disks)).candidates
    return { candidates, isRuined: ruined }
  } catch (error) {
    const failure = asStoreError(error, 'find a chunk')
    if (failure.code !== 'NOT_FOUND') throw failure
    throw new StoreError('CHANGED', 'the version that was being read is gone: open the object again', {
      cause: failure,
    })
  }
}

export function report(
  deps: ReplicaDeps,
  chunk: number,
  target: Target,
  error: StoreError,
  reported: Set<string>,
): void {
  const code = error.code === 'CORRUPT' || error.code === 'NOT_FOUND' ? error.code : 'UNAVAILABLE'
  const key = `${target.disk} ${code}`
  if (reported.has(key) || error.code === 'OVERLOADED') return
  reported.add(key)
  const scope = new Scope(deps.env.clock, { timeoutMs: 5_000 }, 'report a replica')
  deps.env.log.debug('replica failed a read', {
    chunk,
    node: target.node,
    disk: target.disk,
    code: error.code,
    reason: error.message,
  })
  deps.meta
    .call('reportReplica', { chunk, disk: target.disk, code }, { signal: scope.signal })
    .then(
      () => undefined,
      () => undefined, // the scrub finds it too; the read does not depend on it
    )
    .finally(() => scope.close())
    .catch(() => undefined)
}

/**
 * Handles replica failures in reads: classifies them, refreshes locations, reports to meta and builds the final error.
 */

import { asStoreError, type ErrorCode, StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import { lostAdvice } from '../../model/lost.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { KnownChunk } from '../transport/block-check.ts'
import { type Capabilities, isUntrusted } from '../transport/capabilities.ts'
import type { MetaCaller } from '../meta/calls.ts'
import { type Targets, targetsOf } from '../write/placements.ts'
import type { Candidate } from '../transport/replica-choice.ts'
import { abortReason, Scope, withSignal } from '../call/scope.ts'
import type { Target } from '../transport/target.ts'

interface ReplicaDeps {
  readonly env: Env
  readonly meta: MetaCaller
}

/** A chunk and its candidate replicas. */
export interface LocatedChunk extends KnownChunk, ChunkLocations {
  readonly capabilities?: Capabilities | undefined
  /** Absent for a chunk that is not committed yet. Its capabilities are those of its writer lease. */
  readonly source?: ChunkSource | undefined
}

/** The reply that named a chunk (chunk-source.ts). */
export interface ChunkSource {
  readonly capabilities: Capabilities
  readonly chunks: readonly LocatedChunk[]
  /** The chunk's replicas as last reported. The current capabilities are for their nodes. */
  locationsOf(chunk: LocatedChunk): ChunkLocations
  /** Renews capabilities in the background after half of their life. A read that they fail renews them itself. */
  renewAhead(): void
  /** Fetches the locations again in the background, unless they are newer than the capabilities of `serial`. */
  refresh(serial: number): void
  /** Asks meta for the stripes of some of its chunks. */
  fetchStripes(ids: readonly number[]): Promise<readonly holdfast.v1.Stripe[]>
}

export interface ChunkLocations {
  readonly candidates: readonly Candidate[]
  /** The id of the stripe that the chunk is a member of. */
  readonly stripe?: number | undefined
  /** Meta reports the chunk as unrecoverable: no disk has an intact replica. */
  readonly isUnrecoverable?: boolean
  readonly awaitsRefill?: boolean | undefined
}

/** Approximate size of a located chunk in memory. */
export const locatedBytes = 512

/** Joins a chunk's replicas to their nodes. Copies the root so that it does not retain the message buffer. */
export function locate(ref: holdfast.v1.ChunkRef, targets: Targets, source?: ChunkSource): LocatedChunk {
  const candidates: Candidate[] = []
  for (const { disk, state } of ref.replicas) {
    const target = targets.get(disk)
    if (target !== undefined) candidates.push({ target, state })
  }
  const root = new Uint8Array(ref.root)
  const stripe = ref.stripe > 0 ? ref.stripe : undefined
  const { id, length, awaitsRefill } = ref
  return { id, length, root, candidates, stripe, awaitsRefill, capabilities: source?.capabilities, source }
}

/** The chunk's locations as last reported. */
export function locationsOf(chunk: LocatedChunk): ChunkLocations {
  return chunk.source?.locationsOf(chunk) ?? chunk
}

/** A stripe could not supply a range. The read ends with this error unless a later round succeeds. */
export class StripeShortage extends StoreError {
  readonly #mayRecover: boolean

  constructor(
    code: ErrorCode,
    message: string,
    options: ConstructorParameters<typeof StoreError>[2],
    mayRecover: boolean,
  ) {
    super(code, message, options)
    this.#mayRecover = mayRecover
  }

  /** Enough members failed only transiently. */
  get mayRecover(): boolean {
    return this.#mayRecover
  }
}

/** True for transient failures. */
export function isTransient(error: StoreError): boolean {
  return (
    error.code === 'UNAVAILABLE' ||
    error.code === 'TIMEOUT' ||
    error.code === 'OVERLOADED' ||
    error.code === 'SHUTTING_DOWN'
  )
}

/** True for failures of the disk or its node, as opposed to this chunk or overload. */
export function isDiskFailure(error: StoreError): boolean {
  return (isTransient(error) && error.code !== 'OVERLOADED') || error.code === 'TLS_FAILED'
}

const reasonChars = 120

export function reasonSuffix(reason: string | undefined): string {
  return reason === undefined ? '' : `: ${reason.slice(0, reasonChars)}`
}

/** The replica's node, with its disk if the node holds several of the `candidates`. */
export function replicaName({ node, disk }: Target, candidates: ChunkLocations['candidates']): string {
  return candidates.some(({ target }) => target.node === node && target.disk !== disk) ? `${node} disk ${disk}` : node
}

/** The error for a cancelled or timed-out read. A timeout lists each node's failure, if there was any. */
export function abortError(chunk: KnownChunk, reasons: ReadonlyMap<string, string>, signal: AbortSignal): StoreError {
  const reason = abortReason(signal)
  if (reason.code !== 'TIMEOUT' || reasons.size === 0) return reason
  const why = [...reasons].map(([node, text]) => node + reasonSuffix(text)).join(', ')
  return new StoreError(
    'UNAVAILABLE',
    `chunk ${formatChunkId(chunk.id)}: no node with a replica responds in time (${why}): raise the timeout or bring the nodes back`,
    { cause: reason, outcome: 'definite' },
  )
}

export function lostError(
  chunk: KnownChunk,
  { candidates, isUnrecoverable: isRuined, awaitsRefill }: ChunkLocations,
  mayRecover: boolean,
  last: StoreError | undefined,
  reasons: ReadonlyMap<string, string>,
): StoreError {
  const known =
    candidates
      .map(({ target, state }) => {
        const name = replicaName(target, candidates)
        return `${name} ${state}${reasonSuffix(reasons.get(name))}`
      })
      .join(', ') || 'none known'
  const id = formatChunkId(chunk.id)
  if (awaitsRefill === true) {
    const why =
      'the restore from the archive has not reached it yet: try again later; "holdfast status" shows the time left'
    return new StoreError('UNAVAILABLE', `chunk ${id}: ${why}`, { outcome: 'definite' })
  }
  // An unresponsive current replica means unavailable. Without one, the data is lost for now.
  const away = mayRecover && candidates.some(({ state }) => state === 'current')
  const mayReturn = isRuined !== true && candidates.some(({ state }) => state === 'lost' || state === 'stale')
  return new StoreError(
    away ? 'UNAVAILABLE' : 'DATA_LOST',
    away
      ? `chunk ${id}: no node with a replica responds (${known}): try again when the nodes are back`
      : `chunk ${id}: no intact copy can be reached (${known}): ${isRuined === true ? lostAdvice(1, 1) : 'bring a node that held it back'}`,
    { cause: last, details: !away && mayReturn ? { reason: 'replicas-away' } : {} },
  )
}

/** Throws the error, as CHANGED if a chunk or page is gone: its object was overwritten or deleted. */
export function changedIfGone(error: unknown): never {
  const failure = asStoreError(error, 'find a chunk')
  if (failure.code !== 'NOT_FOUND') throw failure
  throw new StoreError('CHANGED', 'the version being read no longer exists: open the object again', { cause: failure })
}

/** Renews the chunk's capabilities unless they are newer than `serial`, and returns the replicas that they are for. */
export async function renewLocations(
  chunk: LocatedChunk,
  serial: number,
  signal: AbortSignal,
): Promise<ChunkLocations> {
  if (chunk.capabilities !== undefined) await withSignal(chunk.capabilities.renew(serial), signal)
  return locationsOf(chunk)
}

/** Fetches the current replicas from meta. Rejects with CHANGED if the chunk is gone. */
export async function fetchLocations(
  deps: ReplicaDeps,
  chunk: LocatedChunk,
  signal: AbortSignal,
): Promise<ChunkLocations> {
  // Most users may not look chunks up by id.
  const { capabilities } = chunk
  if (capabilities?.areIssued === true) return renewLocations(chunk, capabilities.serial, signal)
  try {
    const {
      chunk: ref,
      disks,
      ruined,
    } = await deps.meta.call('statChunk', { id: chunk.id, knowsStripes: true }, { signal })
    const located = ref === null || ref === undefined ? undefined : locate(ref, targetsOf(disks))
    return {
      candidates: located?.candidates ?? [],
      stripe: located?.stripe,
      isUnrecoverable: ruined,
      awaitsRefill: located?.awaitsRefill,
    }
  } catch (error) {
    // A reply without replicas has no capabilities, even for an authenticated user.
    if (capabilities === undefined || asStoreError(error, 'find a chunk').code !== 'PERMISSION_DENIED')
      changedIfGone(error)
    return renewLocations(chunk, capabilities.serial, signal)
  }
}

/** Tells meta of a failed replica. `serial` is that of the capabilities that it was read with. */
export function report(
  deps: ReplicaDeps,
  { id: chunk, source }: LocatedChunk,
  { target, serial }: { readonly target: Target; readonly serial: number },
  error: StoreError,
  reported: Set<string>,
): void {
  const code = error.code === 'CORRUPT' || error.code === 'NOT_FOUND' ? error.code : 'UNAVAILABLE'
  const key = `${target.disk} ${code}`
  if (reported.has(key) || error.code === 'OVERLOADED' || isUntrusted(error)) return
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
      // CHANGED: the chunk is erasure-coded, and the locations are outdated. Other failures do not matter, because the
      // scrub finds a bad replica too.
      (refusal: unknown) => {
        if (asStoreError(refusal, 'report a replica').code === 'CHANGED') source?.refresh(serial)
      },
    )
    .finally(() => scope.close())
    .catch(() => undefined)
}

/**
 * Replaces replicas whose acknowledgements became invalid before the commit.
 *
 * A disk may be fenced after acknowledging a chunk, because its node died or came back with a new generation. By then
 * the client has dropped the bytes, and a stream cannot be reread. So the chunk is read back from another replica,
 * verified, and written to a new disk under the same id. The upload's lease is still open, so the new replica is no
 * orphan.
 *
 * Invariants: one chunk at a time is in memory, within the upload budget. An acknowledgement is kept unless it is known
 * to be lost. Only meta decides, at the commit, which replicas are valid.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import { pieceMemory } from '../../wire/byte-pool.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { ByteBudget } from '../call/byte-budget.ts'
import { readChunk, type ReadDeps } from '../read/chunk-read.ts'
import type { ChunkStreams, PutFields } from '../transport/chunk-streams.ts'
import type { Ack, ChunkWrite } from './replicas/chunk-write.ts'
import type { MetaCaller } from '../meta/calls.ts'
import type { Placements } from './placements.ts'
import type { LocatedChunk } from '../read/read-failures.ts'
import { abortReason, sleep, throwIfAborted } from '../call/scope.ts'
import type { Target } from '../transport/target.ts'
import type { WritePolicy } from './replicas/write-policy.ts'

export interface RecopyDeps {
  readonly env: Env
  readonly meta: MetaCaller
  readonly streams: ChunkStreams
  readonly placements: Placements
  readonly writes: WritePolicy
  readonly budget: ByteBudget
}

/** Retry limit for reading a chunk back. Longer waits are left to the next round. */
const readMs = 3_000
/** Disks that one chunk is tried on in one round. */
const targetTries = 4

/** The current generation of each disk that is neither down nor failed. Also updates what the client knows of machines. */
export async function refreshDisks(
  { meta, placements }: RecopyDeps,
  signal: AbortSignal,
): Promise<Map<number, number>> {
  try {
    const { disks, domains } = await meta.call('diskGenerations', {}, { signal })
    placements.domains.update(domains)
    return new Map(disks.map(({ disk, generation }) => [disk, generation]))
  } catch (error) {
    // An older node does not know this call, and lets anyone read the status.
    if (asStoreError(error, 'read the disk generations').code !== 'INVALID_ARGUMENT') throw error
    return generationsOf(await meta.call('status', {}, { signal }))
  }
}

function generationsOf(status: holdfast.v1.StatusReply): Map<number, number> {
  const out = new Map<number, number>()
  for (const { health, disks } of status.nodes) {
    for (const { number, state, generation } of disks) {
      if (health !== 'down' && state !== 'failed') out.set(number, generation)
    }
  }
  return out
}

/**
 * Replaces as many lost replicas as the write concern needs, and resolves to their number. Failures are left for the
 * next attempt. Rejects only with the signal's reason.
 */
export async function replaceLostCopies(
  deps: RecopyDeps,
  writes: readonly ChunkWrite[],
  isCurrent: (ack: Ack) => boolean,
  signal: AbortSignal,
): Promise<number> {
  let made = 0
  for (const write of writes) {
    const kept = write.acks.filter(isCurrent)
    if (write.suffices(kept)) continue
    const lost = write.acks.filter((ack) => !isCurrent(ack))
    try {
      made += await recopy(deps, write, kept, lost, signal)
    } catch (error) {
      throwIfAborted(signal)
      const { code, message } = asStoreError(error, 'copy a chunk again')
      deps.env.log.debug('lost copy not replaced', { chunk: write.fields.id, code, reason: message })
    }
  }
  return made
}

/** Reads the chunk back and writes it to other disks until its write concern is met. */
async function recopy(
  deps: RecopyDeps,
  write: ChunkWrite,
  kept: readonly Ack[],
  lost: readonly Ack[],
  signal: AbortSignal,
): Promise<number> {
  await deps.budget.take(write.length, signal)
  try {
    // Fenced disks come last, but may still serve the bytes.
    const candidates = [
      ...kept.map(({ target }) => ({ target, state: 'current' })),
      ...lost.map(({ target }) => ({ target, state: 'stale' })),
    ]
    const { id, root, capabilities } = write.fields
    const bytes = await readBack(deps, { id, length: write.length, root, candidates, capabilities }, signal)
    const have = kept.map(({ target }) => ({ target }))
    const failed: number[] = []
    let made = 0
    while (!write.suffices(have) && failed.length < targetTries) {
      const disks = have.map(({ target }) => target.disk)
      const { target, reclaiming } = await deps.placements.replacement(disks, failed, signal)
      if (target === undefined && reclaiming > failed.length) {
        await sleep(deps.env.clock, 200, signal)
        continue
      }
      if (target === undefined) break
      try {
        const done = await putOnce(deps.streams, target, write.fields, bytes, signal)
        write.addCopy(target, done, lost)
        have.push({ target })
        made++
      } catch (error) {
        throwIfAborted(signal)
        failed.push(target.disk)
        deps.writes.avoid(target.disk)
        const { code, message } = asStoreError(error, 'copy a chunk again')
        deps.env.log.debug('chunk target failed', { node: target.node, disk: target.disk, code, reason: message })
      }
    }
    return made
  } finally {
    deps.budget.release(write.length)
  }
}

function putOnce(
  streams: ChunkStreams,
  target: Target,
  fields: PutFields,
  bytes: Uint8Array,
  signal: AbortSignal,
): Promise<holdfast.v1.PutDone> {
  return new Promise((resolve, reject) => {
    const put = streams.put(target, fields, bytes, {
      stored: (done) => {
        stopListening()
        resolve(done)
      },
      failed: (error) => {
        stopListening()
        reject(error)
      },
    })
    const stopListening = onAbort(signal, () => {
      put.cancel()
      reject(abortReason(signal))
    })
  })
}

/** Reads and verifies a chunk from any replica that responds in time. */
export async function readBack(deps: RecopyDeps, chunk: LocatedChunk, signal: AbortSignal): Promise<Uint8Array> {
  const reading: ReadDeps = { ...deps, retryMs: readMs }
  const bytes = new Uint8Array(chunk.length)
  let at = 0
  const give = (piece: Uint8Array): void => {
    bytes.set(piece, at)
    at += piece.length
    pieceMemory.giveBack(piece)
  }
  await readChunk(reading, chunk, 0, chunk.length, give, signal)
  return bytes
}

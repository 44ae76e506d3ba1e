/**
 * The steps common to streamed and unary puts: validation, admission and acknowledgement.
 * Invariant: a PutDone is sent only after the engine's commit, with the disk's generation at that moment, and only
 * while the node is in contact with meta.
 */

import { onAbort } from '../../base/async/on-abort.ts'
import { givesKnownAnswer, signatureOf } from '../../core/erasure/proof.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { type ChunkId, formatChunkId, type LeaseId, leaseSpan } from '../../model/ids.ts'
import { blockCount, limits } from '../../model/limits.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { ErasureKernel } from '../../ports/compute/erasure-kernel.ts'
import { chunkId, exactBytes, safeCounter } from '../../wire/checks.ts'
import type { holdfast } from '../../wire/messages.ts'
import { overloaded } from './limits.ts'
import type { Disks, DiskSlot } from '../disks.ts'
import type { ChunkWriter, PutRequest } from '../types.ts'
import { diskAliasOffset } from '../../model/disks/replica-limit.ts'

/** Interval at which waiting puts check for a stuck arena. */
export const arenaCheckMs = 500

type PutBegin = Pick<holdfast.v1.PutBegin, 'id' | 'length' | 'disk' | 'lease' | 'blockSums' | 'root'> & {
  readonly freesSpace?: boolean
}
export type PutDoneOut = holdfast.v1.PutDone.$Properties

export interface PutPlan {
  readonly slot: DiskSlot
  readonly request: PutRequest
  /** The sums came with the put, so they need not be sent back. */
  readonly withSums: boolean
  /** The number by which the put named its disk, if that is not the disk's own. */
  readonly alias?: number | undefined
}

/**
 * Refuses an id outside its lease. An invented id would make meta hold all deletes for the disk, or refuse the disk
 * (docs/RULES.md, rule 2). `beginPut` checks that the lease exists.
 */
function checkLeased(id: ChunkId, lease: LeaseId): void {
  if (id >= lease && id < lease + leaseSpan) return
  throw new StoreError(
    'INVALID_ARGUMENT',
    `store chunk ${formatChunkId(id)}: writer lease ${lease} has no such id; take the ids from GrantLease, and name their lease`,
  )
}

/** Checks a PutBegin and picks its disk. Throws INVALID_ARGUMENT, or what `checkWritable` and `forPut` throw. */
export function planPut(disks: Disks, begin: PutBegin): PutPlan {
  const id = chunkId(begin.id)
  if (id === 0) throw new StoreError('INVALID_ARGUMENT', 'store a chunk: 0 is not a chunk id')
  const length = safeCounter(begin.length, 'length', limits.chunkBytesMax)
  if (length === 0) throw new StoreError('INVALID_ARGUMENT', 'store a chunk: a chunk has at least one byte')
  const lease = safeCounter(begin.lease, 'lease')
  checkLeased(id, lease)
  const withSums = begin.blockSums.length > 0
  if (withSums) {
    exactBytes(begin.blockSums, 'block_sums', blockCount(length) * 8)
    exactBytes(begin.root, 'root', 8)
  } else if (begin.root.length > 0) {
    throw new StoreError('INVALID_ARGUMENT', 'store a chunk: root without block_sums; send both or none')
  }
  disks.checkWritable()
  const alias = safeCounter(begin.disk, 'disk') > diskAliasOffset ? begin.disk : undefined
  const slot = disks.forPut(alias === undefined ? begin.disk : alias - diskAliasOffset)
  // Copies: the fields are views on a receive buffer that may be a thousand times larger.
  const sums = withSums ? { blockSums: begin.blockSums.slice(), root: begin.root.slice() } : {}
  return { slot, request: { id, length, lease, freesSpace: begin.freesSpace === true, ...sums }, withSums, alias }
}

/** Makes the put return the signature of its first `signedBytes`. */
export function withSignature(plan: PutPlan, kernel: ErasureKernel, signedBytes = 0): PutPlan {
  if (safeCounter(signedBytes, 'signed_bytes', plan.request.length) === 0) return plan
  const sign = (bytes: Uint8Array): Uint8Array => {
    if (givesKnownAnswer(kernel)) return signatureOf(kernel, bytes.subarray(0, signedBytes))
    throw new StoreError('INTERNAL', 'store a member of a stripe: the erasure kernel computes wrong results')
  }
  return { ...plan, request: { ...plan.request, sign } }
}

export function arenaFull({ slot, request }: PutPlan): StoreError {
  return overloaded(`store chunk ${formatChunkId(request.id)}: disk ${slot.number} has no free write buffer`, 200)
}

/** Returns undefined if the put has to wait. */
export function tryBeginPut(disks: Disks, { slot, request }: PutPlan): ChunkWriter | undefined {
  const writer = disks.ids.has(request.id) ? slot.engine.tryBeginPut(request) : undefined
  if (writer !== undefined) slot.room.recordAdmission()
  return writer
}

/** Waits until the id is known to be leased, then for arena space. An unleased id or a full disk fails first. */
export async function beginPut(disks: Disks, { slot, request }: PutPlan, signal: AbortSignal): Promise<ChunkWriter> {
  try {
    await disks.ids.check(request.id, signal)
    return await slot.engine.beginPut(request, signal)
  } catch (error) {
    if (isStoreError(error) && (error.code === 'NO_SPACE' || error.code === 'FENCED')) slot.room.recordAdmission()
    throw error
  }
}

/** Waits for arena space. Rejects with OVERLOADED if the arena is stuck, CANCELLED if the caller is gone. */
export function waitForArena(disks: Disks, plan: PutPlan, clock: Clock, caller: AbortSignal): Promise<ChunkWriter> {
  const { room } = plan.slot
  return new Promise((resolve, reject) => {
    const over = new AbortController()
    let timer: Timer | undefined
    const end = (): void => {
      over.abort()
      timer?.cancel()
      stopListening()
    }
    const fail = (error: unknown): void => {
      end()
      reject(error)
    }
    const watch = (): void => {
      if (room.recordShortage(clock.monotonicMs())) fail(arenaFull(plan))
      else timer = clock.after(arenaCheckMs, watch)
    }
    const stopListening = onAbort(caller, () =>
      fail(new StoreError('CANCELLED', 'store a chunk: the caller went away')),
    )
    beginPut(disks, plan, over.signal).then((writer) => {
      if (over.signal.aborted) {
        writer.abort()
        return
      }
      end()
      room.recordAdmission()
      resolve(writer)
    }, fail)
    watch()
  })
}

/** Makes the chunk durable and gives the acknowledgement. */
export async function finishPut(disks: Disks, plan: PutPlan, writer: ChunkWriter): Promise<PutDoneOut> {
  const result = await writer.commit()
  // If contact was lost during the write, the disk may be fenced by now and the replica must not count.
  disks.checkContact()
  if (plan.slot.failed) throw new StoreError('DISK_FAILED', 'store a chunk: its disk failed meanwhile; use another one')
  return {
    id: plan.request.id,
    disk: plan.alias ?? plan.slot.number ?? 0,
    generation: plan.slot.generation,
    root: result.root,
    takesData: true,
    pulls: true,
    ...(plan.withSums ? {} : { blockSums: result.blockSums }),
    ...(result.signature && { signature: result.signature }),
  }
}

/**
 * Replaces chunks of staged manifest pages that have too few replicas at commit time.
 *
 * The client keeps nothing of a staged page, so it fetches the page from meta. Under-replicated chunks are read back,
 * verified and stored under new ids, and the page is staged again. New ids are needed because an acknowledgement adds
 * no replica to a known chunk (docs/RULES.md, rule 4), and because the old chunk's lease may have ended.
 *
 * Invariants: one page and a few chunks are in memory at a time, within the upload budget. Only meta decides, at the
 * commit, which replicas are valid.
 */

import { blockSumsOf } from '../../core/chunk/sums.ts'
import { asStoreError, type StoreError } from '../../model/errors.ts'
import { formatChunkId } from '../../model/ids.ts'
import type { WriteConcern } from '../../model/states.ts'
import type { holdfast } from '../../wire/messages.ts'
import { ChunkWrite, type WriteDeps } from './replicas/chunk-write.ts'
import type { LeaseUse } from './leases.ts'
import { countZones, targetsOf } from './placements.ts'
import { locateAll } from '../read/chunk-source.ts'
import type { LocatedChunk } from '../read/read-failures.ts'
import { readBack, type RecopyDeps, refreshDisks } from './recopy.ts'
import { throwIfAborted, withSignal } from '../call/scope.ts'
import type { Trace } from '../call/trace.ts'

const copyingMax = 4

export type ChunkRef = holdfast.v1.ChunkRef.$Properties

export interface StagedUpload {
  readonly commitId: string
  readonly pages: number
  readonly copies: number
  readonly concern: WriteConcern
  readonly lease: LeaseUse
  readonly trace: Trace
  /** Stages a page under the current lease. */
  readonly stage: (page: number, chunks: readonly ChunkRef[], signal: AbortSignal) => Promise<void>
}

type Deps = RecopyDeps & WriteDeps

/**
 * Stores under-replicated chunks again and resolves to their number. Stops at the first page with a chunk that cannot
 * be restored, because the commit cannot succeed without it.
 */
export async function restoreStaged(deps: Deps, upload: StagedUpload, signal: AbortSignal): Promise<number> {
  const { pages } = upload
  if (pages > 0) await refreshDisks(deps, signal)
  let restored = 0
  for (let page = 0; page < pages; page++) {
    const reply = await fetchStaged(deps, upload, page, signal)
    const { done, failure } = await restorePage(deps, upload, page, reply, signal)
    restored += done
    if (failure === undefined) continue
    const { code, message } = failure
    deps.env.log.info('chunk of an upload not stored again', { page, code, reason: message })
    break
  }
  return restored
}

function fetchStaged(
  { meta }: Deps,
  { commitId, trace }: StagedUpload,
  page: number,
  signal: AbortSignal,
): Promise<holdfast.v1.ManifestPageReply> {
  return meta.call('manifestPage', { manifest: commitId, page }, { signal, trace })
}

async function restorePage(
  deps: Deps,
  upload: StagedUpload,
  page: number,
  { chunks, disks }: holdfast.v1.ManifestPageReply,
  signal: AbortSignal,
): Promise<{ readonly done: number; readonly failure: StoreError | undefined }> {
  const needed = deps.placements.domains.needed(upload.concern, upload.copies)
  const targets = targetsOf(disks)
  const underReplicated = [...chunks.entries()].filter(([, { replicas, stripe }]) => {
    // Repair looks after a staged stripe.
    if (stripe !== 0) return false
    const current = replicas.filter(({ state }) => state === 'current').flatMap(({ disk }) => targets.get(disk) ?? [])
    const { domains, minZones } = deps.placements
    return domains.counted(current).count < needed || countZones(current) < Math.min(minZones, needed)
  })
  if (underReplicated.length === 0) return { done: 0, failure: undefined }
  await upload.lease.turnPage(signal)
  const refs: ChunkRef[] = chunks.map(({ id, length, root }) => ({ id, length, root, replicas: [], copying: [] }))
  const located = locateAll(deps.env.clock, { chunks, disks }, (own) => fetchStaged(deps, upload, page, own))
  let done = 0
  let failure: StoreError | undefined
  const next = underReplicated.values()
  const copyNext = async (): Promise<void> => {
    for (const [at, ref] of next) {
      if (failure !== undefined) return
      try {
        refs[at] = await storeAgain(deps, upload, located[at] as LocatedChunk, signal)
        done++
      } catch (error) {
        failure = asStoreError(error, `store chunk ${formatChunkId(ref.id)} again`)
      }
    }
  }
  await Promise.all(Array.from({ length: copyingMax }, copyNext))
  throwIfAborted(signal)
  if (done > 0) await upload.stage(page, refs, signal)
  return { done, failure }
}

/** Reads a chunk back and stores it under a new id. */
async function storeAgain(
  deps: Deps,
  { copies, concern, lease, trace }: StagedUpload,
  chunk: LocatedChunk,
  signal: AbortSignal,
): Promise<ChunkRef> {
  const { env, budget, placements } = deps
  await budget.take(chunk.length, signal)
  try {
    const bytes = await readBack(deps, chunk, signal)
    const blockSums = blockSumsOf(env.hasher.sumInto.bind(env.hasher), bytes)
    const targets = await placements.take(copies, concern, signal)
    const { capabilities } = lease
    const fields = { id: lease.take(), lease: lease.lease, bytes, root: chunk.root, blockSums, trace, capabilities }
    const write = new ChunkWrite(deps, fields, { targets, copies, concern, signal })
    await write.met
    await withSignal(write.settled, signal)
    return write.ref()
  } finally {
    budget.release(chunk.length)
  }
}

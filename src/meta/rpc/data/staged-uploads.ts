/**
 * Prepares the commit of a staged upload: reads its manifest pages for the etag and the failure domains, then recounts its
 * replicas if that is due (recount.ts).
 *
 * The leader reads one page at a time. The work continues when its caller leaves, and a repeated commit waits for it. So an
 * upload is committed even if this takes longer than the timeout of one attempt.
 */

import { EtagBuilder } from '../../../core/object/sums.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Caller } from '../callers.ts'
import { machineRefusal } from './commit-machines.ts'
import { protectionsOf } from '../stripes/written-stripes.ts'
import { cachedPoints, leastZones, validReplicas } from './commit-zones.ts'
import type { HandlerDeps } from '../deps.ts'
import { requireLeader, withLeader } from '../propose.ts'
import { recount, type Staged } from './recount.ts'

/** The bucket, and the manifest of the whole object, that the stripes of an upload must have been staged for. */
type Owned = Staged & { readonly owner: { readonly bucket: number | undefined; readonly manifest: string } }

export interface UploadSummary {
  readonly pages: number
  /** Stays true until the commit: a staged chunk can only be replaced by one with the same length and root. */
  readonly etag: Uint8Array
  /** The fewest zones that hold one of its chunks. */
  readonly zones: number
  /** The fewest zones of its replicated chunks alone. Its stripes met `--min-zones` when they were staged. */
  readonly replicaZones: number
  /** The fewest disk failures that one of its stripes survives, plus one. */
  readonly stripeDurable: number
  /** Set if one of its chunks is on too few machines or nodes, or belongs elsewhere. */
  readonly refusal: StoreError | undefined
}

export class StagedUploads {
  readonly #deps: HandlerDeps
  readonly #running = new Map<string, Promise<UploadSummary | undefined>>()

  constructor(deps: HandlerDeps) {
    this.#deps = deps
  }

  /** Resolves to undefined when the manifest or one of its pages does not exist. */
  prepare(staged: Owned, caller: Caller): Promise<UploadSummary | undefined> {
    requireLeader(this.#deps)
    let running = this.#running.get(staged.manifest)
    if (running === undefined) {
      running = this.#run(staged)
      this.#running.set(staged.manifest, running)
    }
    return caller.wait(running)
  }

  async #run(staged: Owned): Promise<UploadSummary | undefined> {
    const { replicator } = this.#deps
    try {
      // A new leader may not have applied the last page yet.
      await replicator.barrier()
      const summary = await summarize(this.#deps, staged)
      if (summary !== undefined) await recount(this.#deps, staged)
      return summary
    } catch (error) {
      throw withLeader(replicator, error)
    } finally {
      this.#running.delete(staged.manifest)
    }
  }
}

async function summarize(deps: HandlerDeps, staged: Owned): Promise<UploadSummary | undefined> {
  const { manifest, owner } = staged
  const { topology } = await deps.control.loadedLeader()
  const { points, queries } = deps.machine
  const { hasher } = deps.env
  const pages = points.manifest(manifest)?.pages ?? 0
  if (pages === 0) return undefined
  const etag = new EtagBuilder()
  const none = Number.MAX_SAFE_INTEGER
  let [zones, replicaZones, stripeDurable] = [none, none, none]
  let refusal: StoreError | undefined
  for (let number = 0; number < pages; number++) {
    requireLeader(deps)
    const page = await queries.page(manifest, number)
    if (page === undefined) return undefined
    for (const { length, root } of page) etag.add(length, root)
    const chunks = await queries.chunks(page.map(({ id }) => id))
    const cached = cachedPoints(points)
    const stripes = protectionsOf(points, chunks)
    zones = Math.min(zones, leastZones(cached, chunks, stripes))
    if (chunks.some((chunk) => chunk?.stripe === undefined))
      replicaZones = Math.min(replicaZones, leastZones(cached, chunks, []))
    for (const { stripe, durable } of stripes) {
      stripeDurable = Math.min(stripeDurable, durable)
      if (stripe.record.bucket === owner.bucket && stripe.record.manifest === owner.manifest) continue
      refusal ??= new StoreError('INVALID_ARGUMENT', `upload ${manifest} was staged for another bucket or object`)
    }
    for (const chunk of chunks) refusal ??= machineRefusal(topology, validReplicas(cached, chunk), staged)
  }
  return { pages, etag: etag.finish(hasher.sumInto.bind(hasher)), zones, replicaZones, stripeDurable, refusal }
}

/**
 * Finds chunks that only deleted objects or abandoned uploads refer to. Their reference counts drop only after the
 * grace period, but losing them is not data loss.
 *
 * A chunk is discarded only if all its references are found in the trash, because objects can share chunks. A part
 * of a multipart upload counts as in the trash as soon as its part table is. So does what only undo keeps.
 */

import { isReferenced } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import { groupOf } from '../../../core/meta/uploads/table.ts'
import type { ChunkId, CommitId } from '../../../model/ids.ts'
import type { MetaQueries } from '../../state/queries.ts'
import { Worker, type LeaderContext } from '../runtime/leader-context.ts'

interface Entry {
  readonly chunk: ChunkId
  /** Undefined if the record has been removed. */
  readonly record: Pick<ChunkRecord, 'commitId' | 'references' | 'pinned'> | undefined
}

/** Returns the chunks that no live object refers to. The lookups run concurrently, so pass a few hundred at most. */
export async function discardedOf(queries: MetaQueries, entries: readonly Entry[]): Promise<Set<ChunkId>> {
  const trash = new Trash(queries)
  const isDiscarded = async ({ chunk, record }: Entry): Promise<boolean> => {
    return record === undefined || !isReferenced(record) || (!record.pinned && (await trash.hasAll(chunk, record)))
  }
  const discarded = await Promise.all(entries.map(isDiscarded))
  return new Set(entries.flatMap(({ chunk }, i) => (discarded[i] ? [chunk] : [])))
}

/** References from manifests in the trash to the chunks of one commit. */
interface Trashed {
  /** References to every chunk of the commit. */
  readonly uploaded: number
  /** References to individual chunks. */
  readonly named: ReadonlyMap<ChunkId, number>
}

/** Caches trash lookups by commit, since the chunks of an object share one. */
class Trash {
  readonly #queries: MetaQueries
  readonly #first = new Map<CommitId, Promise<Trashed>>()
  readonly #whole = new Map<CommitId, Promise<Trashed>>()

  constructor(queries: MetaQueries) {
    this.#queries = queries
  }

  /** True when every reference to the chunk comes from the trash. */
  async hasAll(
    chunk: ChunkId,
    { commitId, references }: Pick<ChunkRecord, 'commitId' | 'references'>,
  ): Promise<boolean> {
    // Most commits have one object, so try that first. Otherwise read all manifests of the commit.
    const first = this.#first.get(commitId) ?? this.#readFirst(commitId)
    this.#first.set(commitId, first)
    if (referencesTo(chunk, await first) === references) return true
    const whole = this.#whole.get(commitId) ?? this.#read(this.#queries.manifestsOf(commitId))
    this.#whole.set(commitId, whole)
    return referencesTo(chunk, await whole) === references
  }

  /** The manifest of a commit's first object has the id of the commit. */
  async #readFirst(commitId: CommitId): Promise<Trashed> {
    const record = await this.#queries.manifest(commitId)
    return this.#read(Promise.resolve(record === undefined ? [] : [{ id: commitId, record }]))
  }

  async #read(manifests: ReturnType<MetaQueries['manifestsOf']>): Promise<Trashed> {
    let uploaded = 0
    const named = new Map<ChunkId, number>()
    for (const { id, record } of await manifests) {
      if (record.state !== 'dropping' && record.state !== 'kept' && !(await this.#isDiscardedPart(id))) continue
      // Pages are removed in order, so if the first exists, all do.
      const first = await this.#queries.page(id, 0)
      if (first === undefined) continue
      // A multi-page manifest is committed alone, so it contains all chunks of the commit.
      if (record.pages > 1) uploaded++
      else for (const { id: chunk } of first) named.set(chunk, (named.get(chunk) ?? 0) + 1)
    }
    return { uploaded, named }
  }

  /** True if the part's table is in the trash, or if the upload was completed without the part. */
  async #isDiscardedPart(manifest: string): Promise<boolean> {
    const owner = await this.#queries.partOwner(manifest)
    if (owner === undefined) return false
    if ((await this.#queries.manifest(owner.table))?.state !== 'committed') return true
    const parts = await this.#queries.partGroup(owner.table, groupOf(owner.number))
    return parts?.some((part) => part.manifest === manifest) !== true
  }
}

function referencesTo(chunk: ChunkId, { uploaded, named }: Trashed): number {
  return uploaded + (named.get(chunk) ?? 0)
}

/** The members of the repair controller that `Discards` uses. */
interface RepairView {
  readonly lost: { readonly size: number }
  readonly isClear: boolean
  changed(chunk: ChunkId): void
}

/**
 * While chunks are lost, rechecks the chunks of deleted objects. Their records stay unchanged during the grace period.
 */
export class Discards {
  readonly #context: LeaderContext
  readonly #repair: RepairView
  readonly #worker: Worker
  readonly #manifests = new Set<string>()

  constructor(context: LeaderContext, repair: RepairView) {
    this.#context = context
    this.#repair = repair
    this.#worker = new Worker(context, 'recheck the chunks of deleted objects', () => this.#look())
  }

  /** The manifest lost its last object, or undo has restored one. */
  add(manifest: string, isRestored = false): void {
    if (!isRestored && this.#repair.lost.size === 0 && this.#repair.isClear) return
    this.#manifests.add(manifest)
    this.#worker.kick()
  }

  async #look(): Promise<void> {
    const { queries } = this.#context
    for (const id of this.#manifests) {
      this.#manifests.delete(id)
      const pages = (await queries.manifest(id))?.pages ?? 0
      for (let page = 0; page < pages; page++) {
        this.#worker.progressed()
        for (const chunk of (await queries.page(id, page)) ?? []) this.#repair.changed(chunk.id)
      }
    }
  }
}

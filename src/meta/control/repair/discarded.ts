/**
 * Chunks that no object refers to, though their records still count references: those of a deleted object, or of an upload that was
 * given up, are dropped when the grace is over. Losing such a chunk is no loss.
 *
 * A chunk is called discarded only when each of its references was found in the trash: another object may name it.
 */

import { isHeld } from '../../../core/meta/replicas/chunks.ts'
import type { ChunkRecord } from '../../../core/meta/schema/records.ts'
import type { ChunkId, CommitId } from '../../../model/ids.ts'
import type { MetaQueries } from '../../state/queries.ts'
import { Pump, type Term } from '../runtime/leader-context.ts'

interface Entry {
  readonly chunk: ChunkId
  /** Undefined: it is forgotten. */
  readonly record: Pick<ChunkRecord, 'commitId' | 'references' | 'pinned'> | undefined
}

/** Those of the chunks that no object refers to. All are asked for at once, so at most a few hundred. */
export async function discardedOf(queries: MetaQueries, entries: readonly Entry[]): Promise<Set<ChunkId>> {
  const trash = new Trash(queries)
  const isDiscarded = async ({ chunk, record }: Entry): Promise<boolean> => {
    return record === undefined || !isHeld(record) || (!record.pinned && (await trash.hasAll(chunk, record)))
  }
  const discarded = await Promise.all(entries.map(isDiscarded))
  return new Set(entries.flatMap(({ chunk }, i) => (discarded[i] ? [chunk] : [])))
}

/** References that manifests in the trash still have to what a commit brought. */
interface Trashed {
  /** To each of its chunks. */
  readonly uploaded: number
  /** To single ones. */
  readonly named: ReadonlyMap<ChunkId, number>
}

/** Chunks of one object came with one commit, so what is read for one of them is kept for the others. */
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
    // Most commits put one object. Others are looked for under each id that they may have.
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
      if (record.state !== 'dropping') continue
      // Pages go from the first one on: while that is there, the others are.
      const first = await this.#queries.page(id, 0)
      if (first === undefined) continue
      // What has more pages was uploaded alone, so all that the commit brought is in it.
      if (record.pages > 1) uploaded++
      else for (const { id: chunk } of first) named.set(chunk, (named.get(chunk) ?? 0) + 1)
    }
    return { uploaded, named }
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

/** Has the chunks of deleted objects looked at again while some are lost: their records do not change before the grace is over. */
export class Discards {
  readonly #term: Term
  readonly #repair: RepairView
  readonly #pump: Pump
  readonly #manifests = new Set<string>()

  constructor(term: Term, repair: RepairView) {
    this.#term = term
    this.#repair = repair
    this.#pump = new Pump(term, 'look at the chunks of deleted objects', () => this.#look())
  }

  /** The manifest went to the trash. */
  add(manifest: string): void {
    if (this.#repair.lost.size === 0 && this.#repair.isClear) return
    this.#manifests.add(manifest)
    this.#pump.kick()
  }

  async #look(): Promise<void> {
    const { queries } = this.#term
    for (const id of this.#manifests) {
      this.#manifests.delete(id)
      const pages = (await queries.manifest(id))?.pages ?? 0
      for (let page = 0; page < pages; page++) {
        for (const chunk of (await queries.page(id, page)) ?? []) this.#repair.changed(chunk.id)
      }
    }
  }
}

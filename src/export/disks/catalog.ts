/** Where the disks have, or had, a copy of each chunk. It lives in the scratch store, so its size takes no memory. */

import { Semaphore } from '../../base/async/semaphore.ts'
import { equalBytes, getU64 } from '../../base/bytes.ts'
import { decode, encode, list, struct, type TypeOf, uint } from '../../base/schema.ts'
import { type PageChunk, root } from '../../core/meta/schema/records.ts'
import type { ChunkId } from '../../model/ids.ts'
import type { Kv } from '../../ports/kv.ts'
import { scratchKeys } from '../scratch.ts'

/** Of one chunk on one disk. Compaction leaves an old copy behind with each move. */
const copiesMax = 8

const copyRecord = struct({
  /** The disk's position among the given ones. */
  disk: uint,
  /** Higher for a later record of that disk. 0 in a free extent. */
  order: uint,
  /** 0 for the record of a delete or a quarantine, which has no bytes. */
  length: uint,
  root,
  extent: uint,
  group: uint,
  payload: uint,
  /** The place of a small chunk's second copy in the index. Table 0: none. */
  table: uint,
  block: uint,
})
const copiesRecord = list(copyRecord)
export type Copy = TypeOf<typeof copyRecord>

export interface FoundCopy {
  readonly id: ChunkId
  readonly copy: Copy
}

export interface Candidate extends Copy {
  /** No later record of its disk has deleted, quarantined or moved it. */
  readonly isCurrent: boolean
}

export function removalOf(disk: number, order: number): Copy {
  return { disk, order, length: 0, root: new Uint8Array(8), extent: 0, group: 0, payload: 0, table: 0, block: 0 }
}

function withCopy(known: readonly Copy[], copy: Copy): Copy[] {
  const { disk, extent, payload } = copy
  const same = known.find((one) => one.disk === disk && one.extent === extent && one.payload === payload)
  const merged = same ? { ...(same.table === 0 ? copy : same), order: Math.max(same.order, copy.order) } : copy
  const own = [merged, ...known.filter((one) => one.disk === disk && one !== same)].sort((a, b) => b.order - a.order)
  return [...known.filter((one) => one.disk !== disk), ...own.slice(0, copiesMax)]
}

function isCurrent(copy: Copy, all: readonly Copy[]): boolean {
  return copy.order > 0 && all.every(({ disk, order }) => disk !== copy.disk || order <= copy.order)
}

export class Catalog {
  readonly #kv: Kv
  /** An addition reads what the one before it wrote. */
  readonly #writing = new Semaphore(1)

  constructor(kv: Kv) {
    this.#kv = kv
  }

  async add(found: readonly FoundCopy[]): Promise<void> {
    const release = await this.#writing.acquire()
    try {
      const changed = new Map<ChunkId, readonly Copy[]>()
      for (const { id, copy } of found) changed.set(id, withCopy(changed.get(id) ?? this.#recorded(id), copy))
      const writes = Array.from(changed, ([id, copies]) => {
        return { type: 'put', key: scratchKeys.copies(id), value: encode(copiesRecord, copies) } as const
      })
      await this.#kv.batch(writes, { sync: false })
    } finally {
      release()
    }
  }

  /** The copies with this length and root. After a restore of the metadata, an id may also have other content. */
  copiesOf({ id, length, root: wanted }: PageChunk): Candidate[] {
    const all = this.#recorded(id)
    return all
      .filter((copy) => copy.length === length && equalBytes(copy.root, wanted))
      .map((copy) => ({ ...copy, isCurrent: isCurrent(copy, all) }))
  }

  /** The chunks with an id in this range that a disk has not deleted, in the order of their ids. */
  async *stored(first: ChunkId, end: ChunkId): AsyncGenerator<Pick<PageChunk, 'id' | 'length'>> {
    for await (const { key, value } of this.#kv.iterate({
      gte: scratchKeys.copies(first),
      lt: scratchKeys.copies(end),
    })) {
      const all = decode(copiesRecord, value)
      const copy = all.find((one) => one.length > 0 && isCurrent(one, all))
      if (copy !== undefined) yield { id: getU64(key, 1), length: copy.length }
    }
  }

  #recorded(id: ChunkId): readonly Copy[] {
    const value = this.#kv.getSync(scratchKeys.copies(id))
    return value === undefined ? [] : decode(copiesRecord, value)
  }
}

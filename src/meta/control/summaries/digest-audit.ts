/** Checks the metadata's digest trees. The spans of each level must add up to the digest of the disk's replicas. */

import { getU32 } from '../../../base/bytes.ts'
import { decode } from '../../../base/schema.ts'
import { addDigests, digestLevels, digestOfId, equalDigests } from '../../../core/chunk/digest-tree.ts'
import type { ReplicaRecord } from '../../../core/meta/schema/records.ts'
import { emptySpan, type SpanRecord, spanRecord } from '../../../core/meta/summaries/digests.ts'
import type { ChunkId, DiskNumber } from '../../../model/ids.ts'
import type { KvEntry } from '../../../ports/kv.ts'

const states = ['current', 'deleting'] as const

export class DigestAudit {
  readonly #found = new Map<DiskNumber, SpanRecord>()
  /** By disk and level. */
  readonly #kept = new Map<DiskNumber, SpanRecord[]>()

  addChunk(id: ChunkId, replicas: readonly ReplicaRecord[]): void {
    const digest = digestOfId(id)
    for (const { disk, state } of replicas) {
      if (state !== 'current' && state !== 'deleting') continue
      const before = this.#found.get(disk) ?? emptySpan
      this.#found.set(disk, { ...before, [state]: addDigests(before[state], digest, 1) })
    }
  }

  addSpan({ key, value }: KvEntry): void {
    const [disk, level] = [getU32(key, 1), key[5] ?? 0]
    const levels = this.#kept.get(disk) ?? []
    const [before, span] = [levels[level] ?? emptySpan, decode(spanRecord, value)]
    levels[level] = {
      current: addDigests(before.current, span.current, 1),
      deleting: addDigests(before.deleting, span.deleting, 1),
    }
    this.#kept.set(disk, levels)
  }

  get wrongDisks(): DiskNumber[] {
    return [...new Set([...this.#found.keys(), ...this.#kept.keys()])].filter((disk) =>
      digestLevels.some((level) => {
        const [kept, found] = [this.#kept.get(disk)?.[level] ?? emptySpan, this.#found.get(disk) ?? emptySpan]
        return states.some((state) => !equalDigests(kept[state], found[state]))
      }),
    )
  }
}

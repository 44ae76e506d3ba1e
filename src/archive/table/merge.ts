/** Merge joins of sorted records. */

import { compareBytes, equalBytes } from '../../base/bytes.ts'
import { tombstone } from '../../core/archive/table-format.ts'
import type { KvEntry } from '../../ports/kv.ts'
import type { Batches, FileRef, TableRef } from '../types.ts'

class Cursor {
  readonly source: AsyncIterator<readonly KvEntry[]>
  batch: readonly KvEntry[] = []
  at = 0
  isDone = false

  constructor(batches: Batches<KvEntry>) {
    this.source = batches[Symbol.asyncIterator]()
  }

  async fill(): Promise<void> {
    while (!this.isDone && this.at === this.batch.length) {
      const next = await this.source.next()
      this.isDone = next.done === true
      this.batch = next.done === true ? [] : next.value
      this.at = 0
    }
  }
}

/** Gets the entries of one key. At least one is defined. */
type Choose = (older: KvEntry | undefined, newer: KvEntry | undefined) => KvEntry | undefined

/** Joins until a cursor needs its next batch. */
function joinBatch(older: Cursor, newer: Cursor, choose: Choose): KvEntry[] {
  const out: KvEntry[] = []
  while ((older.isDone || older.at < older.batch.length) && (newer.isDone || newer.at < newer.batch.length)) {
    let order = older.isDone ? 1 : -1
    if (!older.isDone && !newer.isDone) {
      order = compareBytes((older.batch[older.at] as KvEntry).key, (newer.batch[newer.at] as KvEntry).key)
    }
    const chosen = choose(
      order <= 0 ? older.batch[older.at++] : undefined,
      order >= 0 ? newer.batch[newer.at++] : undefined,
    )
    if (chosen !== undefined) out.push(chosen)
  }
  return out
}

async function* join(olderBatches: Batches<KvEntry>, newerBatches: Batches<KvEntry>, choose: Choose): Batches<KvEntry> {
  const older = new Cursor(olderBatches)
  const newer = new Cursor(newerBatches)
  try {
    for (;;) {
      await older.fill()
      await newer.fill()
      if (older.isDone && newer.isDone) return
      const batch = joinBatch(older, newer, choose)
      if (batch.length > 0) yield batch
    }
  } finally {
    await Promise.all([older.source.return?.(), newer.source.return?.()])
  }
}

/** Later runs win, and tombstones stay. The oldest run is the largest, so it passes through only one join. */
export async function* overlay(runs: readonly Batches<KvEntry>[]): Batches<KvEntry> {
  if (runs.length > 0) yield* runs.reduceRight((later, run) => join(run, later, (older, newer) => newer ?? older))
}

function liveInEither(one: KvEntry | undefined, other: KvEntry | undefined): KvEntry | undefined {
  if (one !== undefined && one.value !== tombstone) return one
  return one === undefined && other?.value === tombstone ? undefined : other
}

/**
 * An entry for each key that one of the tables has, and a tombstone if all have removed it. Tables share their oldest
 * runs, and each run is read once.
 */
export function union(tables: readonly TableRef[], scan: (run: FileRef) => Batches<KvEntry>): Batches<KvEntry> {
  const branches = [...new Map(tables.map(([run]) => [run?.name, run])).values()].map((run) => {
    if (run === undefined) return overlay([])
    const later = tables.filter(([first]) => first?.name === run.name).map((table) => table.slice(1))
    return overlay([scan(run), union(later, scan)])
  })
  return branches.length === 0 ? overlay([]) : branches.reduce((one, other) => join(one, other, liveInEither))
}

export async function* withoutTombstones(batches: Batches<KvEntry>): Batches<KvEntry> {
  for await (const batch of batches) {
    const live = batch.filter((entry) => entry.value !== tombstone)
    if (live.length > 0) yield live
  }
}

/** The run that turns `before` into `after`. */
export function difference(before: Batches<KvEntry>, after: Batches<KvEntry>): Batches<KvEntry> {
  return join(before, after, (older, newer) => {
    if (older === undefined) return newer
    if (newer === undefined) return { key: older.key, value: tombstone }
    return equalBytes(older.value, newer.value) ? undefined : newer
  })
}

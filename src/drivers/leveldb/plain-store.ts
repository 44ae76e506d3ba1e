/** An open LevelDB as a `Kv`. Every read and write of the database goes through here, so that the guard sees it. */

import type { Kv, KvOperation, KvSnapshot } from '../../ports/kv.ts'
import type { Database } from './database.ts'
import { guard } from './errors.ts'
import { LevelFlusher } from './flush.ts'
import { countNativeGarbage } from './native-garbage.ts'
import { type KeyReader, Lookups } from './reads/lookups.ts'
import { rangeCursor, scan, type ScanCheck } from './reads/scan.ts'
import { bufferBytesOf, SnapshotGuard } from './reads/snapshot-guard.ts'
import { Snapshot, type SnapshotParts } from './reads/snapshot.ts'
import { unusedKeysInTables } from './tables/unused-keys.ts'

/** The writes between two generations of snapshots: one write buffer of the metadata. */
const generationBytes = 64 * 1024 * 1024
/**
 * A manual compaction may take tables with a gap between them, and LevelDB may meanwhile flush its write buffer into that gap.
 * The level then has overlapping tables. This delete of an unused key makes the buffer's range too wide for any gap.
 */
const widening: KvOperation = { type: 'del', key: new Uint8Array(15).fill(0xff) }

/** The package's types leave these methods out. */
interface WithTables {
  approximateSize(start: Uint8Array, end: Uint8Array): Promise<number>
  compactRange(start: Uint8Array, end: Uint8Array): Promise<void>
}

/**
 * A chained batch needs a tenth of the main-thread time of an array batch, which clones each operation and reads its
 * fields from native code. Both are atomic.
 */
async function writeBatch(db: Database, operations: readonly KvOperation[], sync: boolean): Promise<void> {
  const batch = db.batch()
  let bytes = 0
  for (const operation of operations) {
    bytes += operation.key.length + (operation.type === 'put' ? operation.value.length : 0)
    if (operation.type === 'put') batch.put(operation.key, operation.value)
    else batch.del(operation.key)
  }
  await batch.write({ sync })
  countNativeGarbage(bytes)
}

/**
 * After an append to its log has failed, LevelDB accepts further writes, but cannot read them back after a restart. So
 * those writes fail too. A shortage of descriptors fails a write before the append.
 */
function logWriter(db: Database): (operations: readonly KvOperation[], sync: boolean) => Promise<void> {
  let failure: Error | undefined
  const check = (): void => {
    if (failure !== undefined) throw failure
  }
  return async (operations, sync) => {
    check()
    await writeBatch(db, operations, sync).catch((error: Error) => {
      if (!/too many open files|cannot allocate memory/i.test(error.message)) failure ??= error
      throw error
    })
    // This write may have followed the failed one.
    check()
  }
}

/** An asynchronous lookup holds a snapshot until a thread of the pool has run it. A synchronous one holds none. */
function keyReader(db: Database, snapshots: SnapshotGuard): KeyReader {
  const held = <T>(read: Promise<T>): Promise<T> => read.finally(snapshots.hold(() => read.catch(() => undefined)))
  return {
    get: async (key) => (snapshots.allowsSnapshot ? held(db.get(key)) : db.getSync(key)),
    getMany: async (keys) => (snapshots.allowsSnapshot ? held(db.getMany(keys)) : keys.map((key) => db.getSync(key))),
  }
}

function snapshotOf(parts: SnapshotParts): KvSnapshot {
  const snapshot = new Snapshot(parts)
  return {
    generation: Math.floor(parts.guard.writtenBytes / generationBytes),
    get: (key) => snapshot.get(key),
    iterate: (range) => snapshot.iterate(range),
    close: () => snapshot.close(),
  }
}

/** `bufferBytes`: the size of the database's write buffer. */
export function plainStore(db: Database, name: string, bufferBytes: number, check?: ScanCheck): Kv {
  const snapshots = new SnapshotGuard(bufferBytes)
  const parts: SnapshotParts = { db, name, guard: snapshots, check, old: new Set() }
  const lookups = new Lookups(keyReader(db, snapshots))
  const flusher = new LevelFlusher(db)
  const write = logWriter(db)
  const tables = db as unknown as WithTables
  const unusedKeys = unusedKeysInTables(db.location)
  let compactions = 0
  const batch: Kv['batch'] = (given, { sync }) => {
    const operations = compactions > 0 ? [...given, widening] : given
    return guard(`write store ${name}`, () =>
      snapshots.write(bufferBytesOf(operations), () => flusher.write(() => write(operations, sync))),
    )
  }
  return {
    tables: {
      bytes: ({ gte, lt }) => guard(`measure store ${name}`, () => tables.approximateSize(gte, lt)),
      compact: ({ gte, lt }) =>
        guard(`compact store ${name}`, async () => {
          compactions++
          try {
            // Earlier writes lack the widening, and the compaction's own flush is not proven.
            await snapshots.flush(true, () => flusher.flush())
            const deletes = (await unusedKeys({ gte, lt })).map((key): KvOperation => ({ type: 'del', key }))
            if (deletes.length > 0) {
              await batch(deletes, { sync: false })
              await snapshots.flush(true, () => flusher.flush())
            }
            await snapshots.flush(false, () => tables.compactRange(gte, lt))
          } finally {
            compactions--
          }
        }),
    },
    get: (key) => guard(`read store ${name}`, () => lookups.get(key)),
    getSync: (key) => db.getSync(key),
    batch,
    iterate: (range) => scan(() => rangeCursor(db, range), range, name, check),
    snapshot: () => snapshotOf(parts),
    endOldSnapshots: () => {
      for (const snapshot of parts.old) snapshot.endForSpace()
    },
    flush: () => guard(`flush store ${name}`, () => snapshots.flush(true, () => flusher.flush())),
    close: () => guard(`close store ${name}`, () => db.close()),
  }
}

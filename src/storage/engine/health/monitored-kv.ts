/** Passes every call of a disk's index through its monitor (monitored-io.ts). */

import type { Kv, KvCheckOptions, KvEntry, KvFactory, KvRange } from '../../../ports/kv.ts'
import { type IoMonitor, slowIoFactor } from './monitored-io.ts'

const quiet = { kind: 'lookup', quiet: true, thresholdFactor: slowIoFactor } as const
/** A compaction rewrites tables at every level. */
const compacting = { ...quiet, place: 'index', thresholdFactor: 4 * slowIoFactor }

async function* monitoredScan<T>(scan: AsyncIterable<T>, place: string, watch: IoMonitor): AsyncGenerator<T> {
  const files = scan[Symbol.asyncIterator]()
  for (;;) {
    const next = await watch.run({ ...quiet, place }, () => files.next())
    if (next.done === true) return
    yield next.value
  }
}

export function monitorKv(factory: KvFactory, watch: IoMonitor): KvFactory {
  const scan = factory.scanForCorruption?.bind(factory)
  const check = factory.check?.bind(factory)
  const probeLock = factory.probeLock?.bind(factory)
  const rename = factory.rename?.bind(factory)
  return {
    ...(probeLock === undefined
      ? {}
      : { probeLock: (name: string) => watch.run({ ...quiet, place: name }, () => probeLock(name)) }),
    ...(rename === undefined
      ? {}
      : {
          rename: (from: string, to: string) => watch.run({ ...quiet, place: from }, () => rename(from, to)),
        }),
    ...(check === undefined
      ? {}
      : {
          // Monitored per read, so that a long check of a large index is not taken for a hang.
          check: (name: string, options: KvCheckOptions = {}) =>
            check(name, { ...options, io: (read) => watch.run({ ...quiet, place: name }, read) }),
        }),
    ...(scan && { scanForCorruption: (name, isOpen) => monitoredScan(scan(name, isOpen), name, watch) }),
    open: async (name) => {
      let opening: Promise<Kv> | undefined
      try {
        return monitoredKv(await watch.run({ ...quiet, place: name }, () => (opening = factory.open(name))), watch)
      } catch (error) {
        // A store that opens after its timeout would keep its lock until the process ends.
        opening?.then((kv) => kv.close()).catch(() => undefined)
        throw error
      }
    },
    destroy: (name) => watch.run({ ...quiet, place: name }, () => factory.destroy(name)),
  }
}

function wouldBlock(): never {
  throw new Error('the main thread must not wait for the index of a data disk')
}

function monitoredKv(kv: Kv, watch: IoMonitor): Kv {
  const lookup = { kind: 'lookup', place: 'index', needsNoSlot: true } as const
  const { tables } = kv
  return {
    isInherited: kv.isInherited,
    tables: tables && {
      bytes: (span) => watch.run({ ...quiet, place: 'index' }, () => tables.bytes(span)),
      compact: (span) => watch.run(compacting, () => tables.compact(span)),
    },
    get: (key) => watch.run(lookup, () => kv.get(key)),
    getSync: wouldBlock,
    batch: (operations, options) =>
      watch.run({ kind: 'index', place: 'index' }, () => watch.retryOnShortage(() => kv.batch(operations, options))),
    iterate: (range) => monitoredIterate(kv, range, watch),
    snapshot: wouldBlock,
    flush: () =>
      watch.run({ kind: 'index', place: 'index', thresholdFactor: slowIoFactor }, () =>
        watch.retryOnShortage(() => kv.flush()),
      ),
    // Closing waits for LevelDB's compaction. On a hung disk, the lock stays while an abandoned write may still land.
    close: () => watch.close('index', () => kv.close(), slowIoFactor),
  }
}

const keysPerStep = 128

async function* monitoredIterate(kv: Kv, range: KvRange, watch: IoMonitor): AsyncGenerator<KvEntry> {
  const entries = kv.iterate(range)[Symbol.asyncIterator]()
  // Monitoring a step costs more than reading a key.
  const count = range.keysOnly === true ? keysPerStep : (range.atOnce ?? 1)
  const step = async (): Promise<KvEntry[]> => {
    const read: KvEntry[] = []
    while (read.length < count) {
      const next = await entries.next()
      if (next.done === true) break
      read.push(next.value)
    }
    return read
  }
  let isOver = false
  try {
    while (!isOver) {
      const read = await watch.run({ kind: 'lookup', place: 'index' }, step)
      isOver = read.length < count
      for (const entry of read) yield entry
    }
  } finally {
    if (!watch.hung && !isOver) await watch.run({ kind: 'lookup', place: 'index' }, async () => entries.return?.())
  }
}

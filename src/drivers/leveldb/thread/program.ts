/** An index thread (see factory.ts). It starts its orders in the order of their arrival. */

import { parentPort, workerData } from 'node:worker_threads'
import { Semaphore } from '../../../base/async/semaphore.ts'
import { putU64 } from '../../../base/bytes.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Kv, KvEntry, KvOperation, KvRange } from '../../../ports/kv.ts'
import { encodeError, type Item, type Order, pack, type Packed, type Reply, type Request, unpack } from './messages.ts'
import { loadPrivateAddon } from './private-addon.ts'

const scanEntriesMax = 512
const scanBytesMax = 256 * 1024
/** After a lookup that took longer, and so probably read from the disk, the next ones overlap in the thread pool. */
const cachedMs = 1
const overlapMs = 100

interface Store {
  readonly kv: Kv
  readonly scans: Map<number, AsyncIterator<KvEntry>>
}

const isPrivate = loadPrivateAddon(workerData as string[])
if (!isPrivate) parentPort?.postMessage('shared')
/**
 * A lookup in a closed table first reads its footer, index and filter, so all tables of a 1 GiB index stay open. Each copy of
 * LevelDB maps up to 1,000 tables, which then take no file descriptor.
 */
const factoryOptions = isPrivate ? { openFiles: 600 } : {}
/** Loaded after the addon. A bundled module cannot await it here. */
const loading = import('../kv.ts')

const stores = new Map<number, Store>()
/** The threads of the process's pool that lookups on a hung disk can block. */
const poolThreads = new Semaphore(2)
let overlapsUntilMs = 0

async function get(kv: Kv, keys: readonly Uint8Array[]): Promise<Item[]> {
  const startMs = performance.now()
  const free = startMs < overlapsUntilMs ? poolThreads.tryAcquire() : undefined
  if (free === undefined) {
    try {
      const values = keys.map((key) => kv.getSync(key))
      const nowMs = performance.now()
      if (nowMs - startMs > cachedMs) overlapsUntilMs = nowMs + overlapMs
      return values
    } catch {
      // The lookup below gives the error its type.
    }
  }
  const release = free ?? (await poolThreads.acquire())
  return await Promise.all(keys.map((key) => kv.get(key))).finally(release)
}

function operationsOf(pairs: readonly Item[]): KvOperation[] {
  return Array.from({ length: pairs.length / 2 }, (_, i) => {
    const [key, value] = [pairs[2 * i] as Uint8Array, pairs[2 * i + 1]]
    return value === undefined ? { type: 'del', key } : { type: 'put', key, value }
  })
}

async function continueScan({ kv, scans }: Store, id: number, range: KvRange): Promise<Item[]> {
  const entries = scans.get(id) ?? kv.iterate(range)[Symbol.asyncIterator]()
  scans.delete(id)
  const items: Item[] = []
  for (let bytes = 0; bytes < scanBytesMax && items.length < 2 * (range.atOnce ?? scanEntriesMax);) {
    const next = await entries.next()
    if (next.done === true) return [...items, undefined]
    const { key, value } = next.value
    items.push(key, value)
    bytes += key.length + value.length
  }
  scans.set(id, entries)
  return items
}

function noResult(): undefined {
  return undefined
}

async function execute(order: Order): Promise<Packed | undefined> {
  if (order.kind === 'probeLock')
    return (await loading).createLevelFactory(order.directory).probeLock?.(order.name).then(noResult)
  if (order.kind === 'open') {
    const kv = await (await loading).createLevelFactory(order.directory, factoryOptions).open(order.name)
    stores.set(order.store, { kv, scans: new Map() })
    return kv.isInherited === true ? pack([undefined]) : undefined
  }
  const store = stores.get(order.store)
  if (order.kind === 'endScan') {
    const entries = store?.scans.get(order.scan)
    store?.scans.delete(order.scan)
    return entries?.return?.().then(noResult)
  }
  if (store === undefined) throw new StoreError('IO', 'use a store: it is closed')
  switch (order.kind) {
    case 'get':
      return pack(await get(store.kv, unpack(order.keys) as Uint8Array[]))
    case 'scan':
      return pack(await continueScan(store, order.scan, order.range))
    case 'batch':
      return store.kv.batch(operationsOf(unpack(order.pairs, 'subarray')), order).then(noResult)
    case 'measure': {
      const bytes = new Uint8Array(8)
      putU64(bytes, 0, (await store.kv.tables?.bytes(order.span)) ?? 0)
      return pack([bytes])
    }
    case 'compact':
      return store.kv.tables?.compact(order.span).then(noResult)
    case 'flush':
      return store.kv.flush().then(noResult)
    case 'close':
      stores.delete(order.store)
      return store.kv.close().then(noResult)
  }
}

function reply(message: Reply): void {
  parentPort?.postMessage(message)
}

parentPort?.on('message', ([id, order]: Request) => {
  execute(order).then(
    (result) => reply([id, result]),
    (error: unknown) => reply([id, undefined, encodeError(error)]),
  )
})

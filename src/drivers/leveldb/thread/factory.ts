/**
 * Runs the LevelDB stores of one data disk on a worker thread. Even an asynchronous lookup or scan first takes the store's
 * mutex on the calling thread, and LevelDB holds that mutex while it creates, logs and deletes files.
 *
 * Invariants: a thread serves one directory at a time. A directory keeps its thread while a store is open or a call is
 * pending, because only that thread's LevelDB knows that this process holds the lock. Threads are reused and never
 * ended, because that would unload the addon under its background thread.
 */

import { tmpdir } from 'node:os'
import { Worker } from 'node:worker_threads'
import { getU64 } from '../../../base/bytes.ts'
import { ChurnMap } from '../../../base/churn-map.ts'
import { StoreError } from '../../../model/errors.ts'
import type { Kv, KvEntry, KvFactory, KvRange } from '../../../ports/kv.ts'
import { createLevelFactory } from '../kv.ts'
import { Lookups } from '../reads/lookups.ts'
import { memoryVariables } from '../memory.ts'
import { decodeError, type Item, type Order, pack, type Reply, type Request, unpack } from './messages.ts'

interface Call {
  readonly resolve: (items: Item[]) => void
  readonly reject: (error: Error) => void
}

const threads = new Set<IndexThread>()
let lastId = 0

class IndexThread {
  /** The device and inode of the directory, which may have several paths. */
  directory = ''
  stores = 0
  hasPrivateAddon = true
  readonly #worker: Worker
  readonly #calls = new ChurnMap<number, Call>()
  #failure: StoreError | undefined

  constructor() {
    this.#worker = new Worker(new URL('program.js', import.meta.url), {
      // Hardened systems allow no code in temporary directories. systemd names the data directory in this variable.
      workerData: [tmpdir(), '/var/tmp', process.env['STATE_DIRECTORY'] ?? []].flat(),
      // Without these two, each thread would load the operator's preloaded modules.
      execArgv: [],
      env: memoryVariables(),
      resourceLimits: { maxYoungGenerationSizeMb: 3 },
    })
    this.#worker.on('message', (reply: Reply | 'shared') => {
      if (reply === 'shared') this.hasPrivateAddon = false
      else this.#answer(reply)
    })
    this.#worker.on('error', (error: Error) => this.#end(error))
  }

  get isIdle(): boolean {
    return this.stores === 0 && this.#calls.size === 0
  }

  call(order: Order): Promise<Item[]> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    return new Promise((resolve, reject) => {
      if (this.#calls.size === 0) this.#worker.ref()
      this.#calls.set(++lastId, { resolve, reject })
      this.#worker.postMessage([lastId, order] satisfies Request)
    })
  }

  #answer([id, result, error]: Reply): void {
    const call = this.#calls.get(id)
    this.#calls.delete(id)
    if (this.#calls.size === 0) this.#worker.unref()
    if (error === undefined) call?.resolve(result === undefined ? [] : unpack(result))
    else call?.reject(decodeError(error))
  }

  #end(cause: Error): void {
    this.#failure = new StoreError('IO', `the thread of the index has ended: ${cause.message}`, { cause })
    threads.delete(this)
    for (const { reject } of this.#calls.values()) reject(this.#failure)
    this.#calls.clear()
  }
}

function threadOf(directory: string): IndexThread {
  const all = [...threads]
  const thread = all.find((one) => one.directory === directory) ?? all.find((one) => one.isIdle) ?? new IndexThread()
  thread.directory = directory
  threads.add(thread)
  return thread
}

/** False if a hung disk can stall the compaction of other stores (private-addon.ts). */
export function areIndexesIsolated(): boolean {
  return [...threads].every(({ hasPrivateAddon }) => hasPrivateAddon)
}

async function* iterate(thread: IndexThread, store: number, { gte, lt, ...rest }: KvRange): AsyncGenerator<KvEntry> {
  const range = { ...rest, ...(gte && { gte: new Uint8Array(gte) }), ...(lt && { lt: new Uint8Array(lt) }) }
  const scan = ++lastId
  let isOver = false
  try {
    while (!isOver) {
      const items = await thread.call({ kind: 'scan', store, scan, range })
      isOver = items.length % 2 === 1
      for (let at = 0; at + 1 < items.length; at += 2) yield { key: items[at], value: items[at + 1] } as KvEntry
    }
  } finally {
    // This reports a read error that LevelDB has passed over.
    if (!isOver) await thread.call({ kind: 'endScan', store, scan })
  }
}

function unsupported(): never {
  throw new Error('a store on another thread has no synchronous calls')
}

async function open(thread: IndexThread, directory: string, name: string): Promise<Kv> {
  const store = ++lastId
  const isInherited = (await thread.call({ kind: 'open', store, directory, name })).length > 0
  thread.stores++
  const getMany = (keys: Uint8Array[]): Promise<Item[]> => thread.call({ kind: 'get', store, keys: pack(keys) })
  const lookups = new Lookups({ getMany, get: async (key) => (await getMany([key]))[0] })
  let closed: Promise<void> | undefined
  return {
    isInherited,
    get: (key) => lookups.get(key),
    tables: {
      bytes: async (span) => getU64((await thread.call({ kind: 'measure', store, span }))[0] as Uint8Array, 0),
      compact: async (span) => void (await thread.call({ kind: 'compact', store, span })),
    },
    getSync: unsupported,
    snapshot: unsupported,
    batch: async (operations, { sync }) => {
      const pairs: Item[] = []
      for (const one of operations) pairs.push(one.key, one.type === 'put' ? one.value : undefined)
      await thread.call({ kind: 'batch', store, pairs: pack(pairs), sync })
    },
    iterate: (range) => iterate(thread, store, range),
    flush: async () => void (await thread.call({ kind: 'flush', store })),
    close: () => (closed ??= thread.call({ kind: 'close', store }).then(() => void thread.stores--)),
  }
}

/** Stores below `directory`. `inode` identifies that directory among all filesystems. */
export function createThreadedLevelFactory(directory: string, inode: string): KvFactory {
  // Of the others, only `repair` would call LevelDB.
  const { repair: _repair, ...onFiles } = createLevelFactory(directory)
  return {
    ...onFiles,
    open: async (name) => await open(threadOf(inode), directory, name),
    probeLock: async (name) => void (await threadOf(inode).call({ kind: 'probeLock', directory, name })),
  }
}

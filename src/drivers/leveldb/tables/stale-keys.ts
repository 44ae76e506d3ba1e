/**
 * Cures the keys for which LevelDB may return an old version: split keys and inverted ones.
 *
 * A scan orders the versions of a key correctly. Such a key is therefore read by a scan and written again. The new version lies
 * above all others, and each compaction that moves it down removes those that it passes.
 *
 * A marker file has the number of the MANIFEST of the last run that had no such key. Each opening starts a new MANIFEST, so the marker is
 * out of date after any run of an earlier release.
 */

import { readdir, rm, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import type { Kv, KvOperation } from '../../../ports/kv.ts'
import { bufferBytesOf } from '../reads/snapshot-guard.ts'
import { rangeOf } from '../reads/snapshot.ts'
import { WriteGate } from '../write-gate.ts'
import { InvertedKeySearch } from './inverted-keys.ts'
import { SplitKeyWatch } from './split-keys.ts'

const markerPrefix = 'CHECKED-'
/** An opening waits this long for the search. The rest runs beside the store's work. */
const surveyMs = 3000
/** The MANIFEST is read again after this many bytes of writes. */
const watchBytes = 1024 * 1024
const rewriteKeysMax = 256

const markerOf = (watch: SplitKeyWatch): string => basename(watch.path).replace('MANIFEST-', markerPrefix)

async function currentWrite(kv: Kv, key: Uint8Array): Promise<KvOperation> {
  for await (const { value } of kv.iterate(rangeOf(key))) return { type: 'put', key, value }
  return { type: 'del', key }
}

export class StaleKeys {
  readonly #directory: string
  readonly #gate = new WriteGate()
  #keys: Uint8Array[] = []
  /** Present while a part of the store is unsearched. */
  #search: InvertedKeySearch | undefined
  #isInherited = false
  #isMarked = false
  #isClosed = false
  #unwatchedBytes = 0
  #work: Promise<void> | undefined

  private constructor(directory: string) {
    this.#directory = directory
  }

  /** Call it before LevelDB opens the store. A compaction can drop a delete that hides an older version. */
  static async survey(directory: string, limitMs: number = surveyMs): Promise<StaleKeys> {
    const stale = new StaleKeys(directory)
    // LevelDB reports why a store cannot be read. If it opens, the search goes on afterwards.
    await stale.#survey(limitMs).catch(() => undefined)
    return stale
  }

  async #survey(limitMs: number): Promise<void> {
    this.#search = new InvertedKeySearch(this.#directory)
    const watch = await SplitKeyWatch.of(this.#directory)
    watch.follow()
    this.#keys = watch.splitKeys.filter((key) => watch.isSplit(key))
    if ((await readdir(this.#directory)).includes(markerOf(watch))) this.#search = undefined
    else this.#isInherited = watch.levels.depth > 1
    const endMs = performance.now() + limitMs
    while (this.#search !== undefined && performance.now() < endMs) await this.#searchNext(this.#search, watch)
  }

  /** Rewrites what the survey found. The returned store goes on watching. */
  async rewriteIn(kv: Kv): Promise<Kv> {
    await this.#rewrite(kv)
    const watch = await SplitKeyWatch.of(this.#directory).catch(() => undefined)
    if (watch === undefined) return kv
    if (this.#search === undefined) await this.#mark(watch)
    else this.#continue(kv, watch)
    return {
      ...methodsOf(kv),
      isInherited: this.#isInherited,
      batch: (operations, options) => {
        this.#unwatchedBytes += bufferBytesOf(operations)
        if (this.#unwatchedBytes > watchBytes) this.#continue(kv, watch)
        return this.#gate.write(() => kv.batch(operations, options))
      },
      close: async () => {
        this.#isClosed = true
        await this.#work
        await kv.close()
      },
    }
  }

  /** After a failure, later writes start it again. The owner meets a lasting fault in its own reads and writes. */
  #continue(kv: Kv, watch: SplitKeyWatch): void {
    this.#unwatchedBytes = 0
    this.#work ??= this.#cure(kv, watch)
      .catch(() => undefined)
      .then(() => void (this.#work = undefined))
  }

  async #cure(kv: Kv, watch: SplitKeyWatch): Promise<void> {
    while (!this.#isClosed) {
      watch.follow()
      for (const key of watch.splitKeys.splice(0)) this.#keys.push(key)
      await this.#rewrite(kv)
      if (this.#search === undefined) return this.#mark(watch)
      await this.#searchNext(this.#search, watch).catch((error: unknown) => {
        // A compaction has deleted a table.
        if (watch.follow().length === 0) throw error
      })
    }
  }

  async #searchNext(search: InvertedKeySearch, watch: SplitKeyWatch): Promise<void> {
    const found = await search.next(watch.levels)
    if (found === undefined) this.#search = undefined
    for (const key of found ?? []) this.#keys.push(key)
  }

  async #rewrite(kv: Kv): Promise<void> {
    while (this.#keys.length > 0) {
      const keys = this.#keys.slice(0, rewriteKeysMax)
      await this.#gate.alone(async () => {
        await kv.batch(await Promise.all(keys.map((key) => currentWrite(kv, key))), { sync: true })
      })
      this.#keys = this.#keys.slice(keys.length)
    }
  }

  /** A lost marker only causes another search. */
  async #mark(watch: SplitKeyWatch): Promise<void> {
    if (this.#isMarked) return
    try {
      const markers = (await readdir(this.#directory)).filter((name) => name.startsWith(markerPrefix))
      for (const name of markers) await rm(join(this.#directory, name))
      await writeFile(join(this.#directory, markerOf(watch)), '')
      this.#isMarked = true
    } catch {
      // The filesystem is full. The next check tries again.
    }
  }
}

function methodsOf(kv: Kv): Omit<Kv, 'batch' | 'close'> {
  return {
    tables: kv.tables,
    get: (key) => kv.get(key),
    getSync: (key) => kv.getSync(key),
    iterate: (range) => kv.iterate(range),
    snapshot: () => kv.snapshot(),
    endOldSnapshots: () => kv.endOldSnapshots?.(),
    flush: () => kv.flush(),
    ...(kv.tableBytes && { tableBytes: kv.tableBytes.bind(kv) }),
    ...(kv.onDamage && { onDamage: kv.onDamage.bind(kv) }),
  }
}

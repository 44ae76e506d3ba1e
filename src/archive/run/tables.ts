/** Derives a run's tables from those of the previous point, and finds the chunks that they lack. */

import { compareBytes, concatBytes, equalBytes, getU64, putU32 } from '../../base/bytes.ts'
import { decode } from '../../base/schema.ts'
import { folders } from '../../core/archive/names.ts'
import { decodeLocation, decodePack, encodeLocation, encodePack, type PackUse } from '../../core/archive/records.ts'
import { type PageChunk, pageRecord } from '../../core/meta/schema/records.ts'
import { encryptedLength } from '../../core/object/encrypted-size.ts'
import type { KvEntry } from '../../ports/kv.ts'
import { batchRecords, Spool, SpoolFiles } from '../image/spool.ts'
import type { Image } from '../image/take.ts'
import { NameFlags } from '../prune/name-flags.ts'
import { damageOnly } from '../store/encrypted-files.ts'
import { readAhead } from '../store/read-ahead.ts'
import { overlay } from '../table/merge.ts'
import type { Archive, ArchiveEnv, ArchiveWriter, Batches, FileRef, StoredChunk, TableRef } from '../types.ts'
import type { RunOptions, Tables } from './types.ts'

const tallyPacksMax = 32_768
const tallyRunsMax = 32
/** Rewriting must not delay a point for long. */
const rewriteMax = { packs: 4096, bytes: 4 * 2 ** 30, seconds: 600 }

export interface SentPack {
  readonly pack: FileRef
  /** A `pageRecord` in the pack's order. As objects, the chunks that wait for a draft would take far more memory. */
  readonly chunks: Uint8Array
}

export async function* inBatches<Item>(items: readonly Item[]): Batches<Item> {
  for (let at = 0; at < items.length; at += batchRecords) yield items.slice(at, at + batchRecords)
}

/** Ends where both copies of a file are damaged. What follows is then sent again. */
async function* readablePart(archive: Archive, table: TableRef): Batches<KvEntry> {
  try {
    yield* archive.table(table).scan()
  } catch (error) {
    damageOnly(error)
  }
}

/** Gives `pick` each chunk with the location under its id, and yields what it returns. */
async function* withLocations<T>(
  chunks: Batches<PageChunk>,
  locations: Batches<KvEntry>,
  pick: (chunk: PageChunk, location: KvEntry | undefined) => T | undefined,
): Batches<T> {
  const source = locations[Symbol.asyncIterator]()
  let next = await source.next()
  let at = 0
  try {
    for await (const batch of chunks) {
      const picked: T[] = []
      for (const chunk of batch) {
        let location: KvEntry | undefined
        while (next.done !== true && location === undefined) {
          const entry = next.value[at]
          if (entry === undefined) {
            next = await source.next()
            at = 0
            continue
          }
          const id = getU64(entry.key, 0)
          if (id > chunk.id) break
          if (id === chunk.id) location = entry
          at++
        }
        const result = pick(chunk, location)
        if (result !== undefined) picked.push(result)
      }
      if (picked.length > 0) yield picked
    }
  } finally {
    await source.return?.()
  }
}

/** Sums the used bytes of each pack. Partial sums are sorted in scratch, because there may be millions of packs. */
class PackTally {
  readonly #files: SpoolFiles
  #runs: Spool[] = []
  #spills = 0
  readonly #recent = new Map<string, { readonly pack: FileRef; usedBytes: number }>()

  constructor(files: SpoolFiles) {
    this.#files = files
  }

  add({ pack, length }: StoredChunk): void {
    const use = this.#recent.get(pack.name)
    if (use === undefined) this.#recent.set(pack.name, { pack, usedBytes: length })
    else use.usedBytes += length
  }

  async spillAbove(packs: number): Promise<void> {
    if (this.#recent.size <= packs) return
    // The suffix keeps the partial sums of a pack apart in the merge.
    const suffix = new Uint8Array(4)
    putU32(suffix, 0, this.#spills++)
    const entries = Array.from(this.#recent.values(), encodePack)
      .map(({ key, value }) => ({ key: concatBytes([key, suffix]), value }))
      .sort((a, b) => compareBytes(a.key, b.key))
    this.#recent.clear()
    const runs = this.#runs
    if (runs.push(await Spool.of(this.#files, inBatches(entries))) < tallyRunsMax) return
    this.#runs = [await Spool.of(this.#files, overlay(runs))]
    for (const run of runs) await run.remove()
  }

  async *sorted(): Batches<KvEntry> {
    await this.spillAbove(0)
    const sums: PackUse[] = []
    for await (const batch of overlay(this.#runs)) {
      for (const { key, value } of batch) {
        const { pack, usedBytes } = decodePack({ key: key.subarray(0, -4), value })
        const before = sums.at(-1)?.pack.name === pack.name ? sums.pop() : undefined
        sums.push({ pack, usedBytes: usedBytes + (before?.usedBytes ?? 0) })
      }
      yield sums.splice(0, sums.length - 1).map(encodePack)
    }
    yield sums.map(encodePack)
  }
}

/** The packs that the next point replaces, because at most half of their bytes are in use. */
export async function halfDeadPacks({ archive, rate }: RunOptions, packs: TableRef): Promise<string[]> {
  const names: string[] = []
  let leftBytes = Math.min(rewriteMax.bytes, rate * rewriteMax.seconds || Infinity)
  for await (const batch of readablePart(archive, packs)) {
    for (const { pack, usedBytes } of batch.map(decodePack)) {
      if (2 * usedBytes > pack.bytes) continue
      leftBytes -= usedBytes
      if (names.push(pack.name) === rewriteMax.packs || leftBytes <= 0) return names
    }
  }
  return names
}

/** The packs that are gone from the store, or have another size there. */
export async function missingPacks(archive: Archive, packs: TableRef): Promise<string[]> {
  if (packs.length === 0) return []
  const listed = new NameFlags()
  for await (const { name, bytes } of archive.files.list(folders.packs)) listed.add(`${name} ${bytes}`, 1)
  // A listing may lag, so only a read decides. It also reports the damage.
  const confirm = async ({ pack }: PackUse): Promise<string[]> => ((await archive.verify(pack)) ? [] : [pack.name])
  const isUnlisted = ({ pack }: PackUse): boolean => listed.get(`${pack.name} ${encryptedLength(pack.bytes)}`) === 0
  const missing: string[] = []
  for await (const batch of readablePart(archive, packs)) {
    for await (const names of readAhead(batch.map(decodePack).filter(isUnlisted), 2, confirm)) missing.push(...names)
  }
  return missing
}

interface Inheritance {
  readonly writer: ArchiveWriter
  readonly image: Image
  readonly previous: Tables
}

/** Writes the image's records, and the locations of those of its chunks that are in packs that may be named. */
export async function inherit(
  env: ArchiveEnv,
  { archive, scratch, signal }: RunOptions,
  { writer, image, previous }: Inheritance,
): Promise<{ readonly tables: Tables; readonly storedBytes: number }> {
  const files = new SpoolFiles(env.hasher, scratch, signal, 'packs-')
  let tally = new PackTally(files)
  let storedBytes = 0
  const keep = (chunk: PageChunk, entry: KvEntry | undefined): KvEntry | undefined => {
    const at = entry && decodeLocation(entry)
    if (at?.length !== chunk.length || !equalBytes(at.root, chunk.root) || !writer.mayInherit(at.pack)) return undefined
    tally.add(at)
    storedBytes += at.length
    return entry
  }
  async function* kept(): Batches<KvEntry> {
    tally = new PackTally(files)
    storedBytes = 0
    for await (const batch of withLocations(image.chunks(), readablePart(archive, previous.locations), keep)) {
      await tally.spillAbove(tallyPacksMax)
      yield batch
    }
  }
  const write = (before: TableRef, content: () => Batches<KvEntry>): Promise<TableRef> =>
    writer.table(before, content()).catch((error: unknown) => {
      damageOnly(error)
      return writer.table([], content())
    })
  const records = await write(previous.records, () => image.records())
  const locations = await write(previous.locations, kept)
  const packs = await write(previous.packs, () => tally.sorted())
  await files.remove()
  return { tables: { records, locations, packs }, storedBytes }
}

/** `tables` must come from `inherit` for this image. */
export function lackingChunks(archive: Archive, image: Image, tables: Tables): Batches<PageChunk> {
  const locations = archive.table(tables.locations).scan()
  return withLocations(image.chunks(), locations, (chunk, location) => (location === undefined ? chunk : undefined))
}

async function* locationsIn(sent: readonly SentPack[]): Batches<KvEntry> {
  for (const { pack, chunks } of sent) {
    let end = 0
    for await (const batch of inBatches(decode(pageRecord, chunks))) {
      yield batch.map(({ id, length, root }) =>
        encodeLocation({ id, length, root, pack, offset: (end += length) - length }),
      )
    }
  }
}

/** The chunk ids of `sent` must ascend. */
export async function withPacks(writer: ArchiveWriter, tables: Tables, sent: readonly SentPack[]): Promise<Tables> {
  if (sent.length === 0) return tables
  const uses = sent.map(({ pack }) => encodePack({ pack, usedBytes: pack.bytes }))
  return {
    records: tables.records,
    locations: await writer.extend(tables.locations, locationsIn(sent)),
    packs: await writer.extend(tables.packs, inBatches(uses.sort((a, b) => compareBytes(a.key, b.key)))),
  }
}

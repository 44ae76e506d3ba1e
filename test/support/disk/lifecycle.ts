/**
 * One run of the real disk engine on a journal disk, with a model of its promises to check after a crash.
 *
 * The model maps facts (`chunk 7`, `stopped in order`, `identity`) to their allowed values. A call in
 * progress adds its possible outcomes. A call that has resolved leaves only the promised value. A chunk without a fact
 * must be absent.
 */

import { expect } from 'chai'
import { fromHex } from '../../../src/base/bytes.ts'
import {
  decodeCheckpoint,
  decodeChunkRecord,
  decodeExtentRecord,
  decodeQuarantine,
} from '../../../src/core/chunk/index-record.ts'
import { indexKeys, numberOfKey } from '../../../src/core/chunk/keyspace.ts'
import type { Location } from '../../../src/core/chunk/record.ts'
import type { Sum } from '../../../src/core/chunk/sums.ts'
import { toHex } from '../../../src/base/bytes.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import type { DiskDeps, DiskOptions } from '../../../src/storage/engine/types.ts'
import type { DiskEngine } from '../../../src/storage/types.ts'
import type { DiskJournal, Image } from './journal.ts'
import { content, get, put, seeded, testHasher } from './world.ts'
import { ManualClock } from '../fakes/manual-clock.ts'
import { turn } from '../turns.ts'
import { silentLog, silentMetrics } from '../fakes/sinks.ts'

export const absent = 'absent'
/** The chunk is present, and every read of it fails with CORRUPT. */
export const corrupt = 'corrupt'
const stopped = 'stopped in order'
const identity = 'identity'
const owner = 'owner'
/** Extent files without live data that a disk may keep: free ones, the active one and the preallocated one. */
const spareExtents = 4

const sum: Sum = (bytes, out, at) => testHasher.sumInto(bytes, out, at)

/** Values that a fact may have; a fact that is not there is not known yet. */
export type DiskModel = ReadonlyMap<string, ReadonlySet<string>>

interface Note {
  readonly at: number
  readonly fact: string
  readonly values: readonly string[]
  /** Replace the allowed values instead of adding to them. */
  readonly only: boolean
}

const chunkFact = (id: number): string => `chunk ${id}`
/** How the model names a chunk's content: by seed and length. */
const contentName = (seed: number, length: number): string => `${seed}:${length}`

const contents = new Map<string, Uint8Array>()
export function contentOf(seed: number, length: number): Uint8Array {
  const name = contentName(seed, length)
  const bytes = contents.get(name) ?? content(seed, length)
  contents.set(name, bytes)
  return bytes
}

function ownerOf(disk: DiskEngine): string {
  return disk.clusterId === undefined ? 'nobody' : `${disk.clusterId} ${disk.clusterIncarnation}`
}

/** Names bytes by their checksum, so that two contents are compared without keeping both. */
function nameOf(bytes: Uint8Array, allowed: ReadonlySet<string>): string {
  for (const name of allowed) {
    const expected = contents.get(name)
    if (expected?.length === bytes.length && Buffer.compare(expected, bytes) === 0) return name
  }
  return `${bytes.length} bytes that were never put`
}

export const diskRunOptions: DiskOptions = {
  path: '/disk',
  nodeId: 'n1',
  extentBytes: 128 * 1024,
  reserveBytes: 0,
  arenaBytes: 1 << 20,
  // So that most large chunks are on the disk in part before they are all there.
  earlyBytes: 8192,
  syncedWriteBytes: 8192,
  // `placeOf` reads the stored index right after a put.
  indexBufferBytes: 0,
}

export class DiskRun {
  readonly journal: DiskJournal
  readonly clock = new ManualClock()
  readonly options: DiskOptions
  readonly #start: DiskModel
  readonly #books: Map<string, ReadonlySet<string>>
  readonly #notes: Note[] = []
  readonly #deps: DiskDeps
  readonly #reported: number[] = []
  /** Log damage that replay reported. These are false alarms, because no test here damages a group header. */
  readonly #alarms: string[] = []
  #disk: DiskEngine | undefined
  /** What the open disk may report about its last shutdown. */
  #mayBeClean: ReadonlySet<string> | undefined

  constructor(journal: DiskJournal, books: DiskModel, seed: number, options: Partial<DiskOptions> = {}) {
    this.journal = journal
    this.#start = books
    this.#books = new Map(books)
    this.options = {
      ...diskRunOptions,
      ...options,
      onReplayed: ({ damage }) => {
        for (const { from, to } of damage) {
          this.#alarms.push(`damage from ${from.extent}:${from.offset} to ${to.extent}:${to.offset}`)
        }
      },
    }
    const random = seeded(seed)
    this.#deps = {
      files: journal.files,
      extents: journal.extents,
      kv: journal.kv,
      hasher: testHasher,
      clock: this.clock,
      entropy: { bytes: (length) => Uint8Array.from({ length }, () => random() * 256), unit: random },
      log: silentLog,
      metrics: silentMetrics,
    }
  }

  get disk(): DiskEngine {
    if (this.#disk === undefined) throw new Error('the disk is not open')
    return this.#disk
  }

  /** The model of a disk that lost power at `time`. */
  booksAt(time: number): DiskModel {
    const books = new Map(this.#start)
    for (const note of this.#notes) {
      if (note.at > time) break
      merge(books, note)
    }
    return books
  }

  #note(fact: string, only: boolean, ...values: string[]): void {
    const at = only ? this.journal.now : this.journal.weaken()
    const note = { at, fact, values, only }
    this.#notes.push(note)
    merge(this.#books, note)
  }

  async open(): Promise<void> {
    this.#mayBeClean = this.#books.get(stopped)
    if (this.#mayBeClean?.has('yes') === true) this.#note(stopped, false, 'no')
    this.#disk = await openDisk(this.#deps, this.options)
    this.#disk.onCorrupt((id) => this.#reported.push(id))
    this.#note(stopped, true, 'no')
    if (!this.#books.has(identity)) this.#note(identity, true, this.#disk.id)
    if (!this.#books.has(owner)) this.#note(owner, true, ownerOf(this.#disk))
  }

  async close(): Promise<void> {
    this.#note(stopped, false, 'yes')
    await this.disk.close()
    this.#disk = undefined
    this.#note(stopped, true, 'yes')
  }

  async adopt(cluster: string, incarnation: number): Promise<void> {
    const value = `${cluster} ${incarnation}`
    this.#note(owner, false, value)
    await this.disk.adopt(cluster, 'n1', incarnation)
    this.#note(owner, true, value)
  }

  async put(id: number, length: number, seed: number = id, replace = false): Promise<void> {
    await this.#put(id, contentName(seed, length), contentOf(seed, length), replace)
  }

  /** The same in two parts, with `meanwhile` between them. */
  async putInParts(id: number, length: number, meanwhile: () => Promise<void>): Promise<void> {
    const name = contentName(id, length)
    const bytes = contentOf(id, length)
    this.#note(chunkFact(id), true, absent)
    this.#note(chunkFact(id), false, name)
    const writer = await this.disk.beginPut({ id, length, lease: 0 }, new AbortController().signal)
    const half = Math.floor(length / 2)
    writer.write(bytes.subarray(0, half))
    await meanwhile()
    writer.write(bytes.subarray(half))
    await writer.commit()
    this.#note(chunkFact(id), true, name)
  }

  /** Puts these bytes. */
  async putBytes(id: number, bytes: Uint8Array): Promise<void> {
    const name = `bytes of chunk ${id}`
    contents.set(name, bytes)
    await this.#put(id, name, bytes, false)
  }

  async #put(id: number, name: string, bytes: Uint8Array, replace: boolean): Promise<void> {
    if (!this.#books.has(chunkFact(id))) this.#note(chunkFact(id), true, absent)
    this.#note(chunkFact(id), false, name)
    await put(this.disk, id, bytes, { replace })
    this.#note(chunkFact(id), true, name)
  }

  async delete(ids: readonly number[]): Promise<void> {
    for (const id of ids) this.#note(chunkFact(id), false, absent)
    await this.disk.delete(ids)
    for (const id of ids) this.#note(chunkFact(id), true, absent)
  }

  /** Corrupts the chunk on disk. It must be a large chunk, because the index has a copy of a small one. */
  rot(id: number): void {
    const place = this.placeOf(id)
    this.journal.rot(place.extent, place.payload + 5)
    this.#note(chunkFact(id), true, corrupt)
  }

  /** Undoes the corruption, as if only the reads had been faulty. */
  mend({ extent, payload }: Location): void {
    this.journal.rot(extent, payload + 5)
  }

  /** Resolves when the restored chunk has left quarantine. */
  async back(id: number, length: number): Promise<void> {
    this.#note(chunkFact(id), false, contentName(id, length))
    for (let step = 0; (await this.disk.missing([id])).length > 0; step++) {
      if (step > 100) throw new Error(`chunk ${id} stays in quarantine`)
      await this.advance(100)
    }
    this.#note(chunkFact(id), true, contentName(id, length))
  }

  /** Damages one of the two copies of a small chunk: nothing is lost by that. */
  rotCopy(id: number, where: 'index' | 'log'): void {
    const place = this.placeOf(id)
    if (where === 'log') this.journal.rot(place.extent, place.payload + 5)
    else this.journal.rotValue('index', indexKeys.chunk(id))
  }

  /** Runs a full scrub pass, which quarantines corrupt chunks. */
  async scrub(): Promise<void> {
    const rotten = [...this.#books].flatMap(([fact, values]) => (values.has(corrupt) ? [fact] : []))
    for (const fact of rotten) this.#note(fact, false, absent)
    const { pass } = this.disk.scrub()
    this.disk.startScrub()
    for (let step = 0; step < 500; step++) {
      await this.advance(100)
      const now = this.disk.scrub()
      if (now.pass <= pass || now.state === 'running' || now.suspects > 0) continue
      for (const fact of rotten) this.#note(fact, true, absent)
      return
    }
    throw new Error(`the scrub does not end: ${JSON.stringify(this.disk.scrub())}`)
  }

  /** Makes the index of the closed disk unopenable. */
  loseIndex(): void {
    this.journal.damaged.add('index')
    this.#note(stopped, true, 'yes', 'no')
  }

  /** Shuts down cleanly, and restarts with an index rebuilt from the log. */
  async rebuild(): Promise<void> {
    await this.close()
    this.loseIndex()
    await this.open()
  }

  /** Renames an extent file of the closed disk. A negative number hides it from the engine. */
  moveExtent(from: number, to: number): void {
    this.journal.move(from, to)
    this.#note(stopped, true, 'yes', 'no')
  }

  async verify(id: number): Promise<'intact' | 'corrupt' | 'missing'> {
    const rotten = this.#books.get(chunkFact(id))?.has(corrupt) === true
    if (rotten) this.#note(chunkFact(id), false, absent)
    const found = await this.disk.verify(id)
    if (rotten) this.#note(chunkFact(id), true, absent)
    return found
  }

  placeOf(id: number): Location {
    const value = this.journal.live.store('index').get(toHex(indexKeys.chunk(id)))
    const record = value === undefined ? undefined : decodeChunkRecord(id, value, sum)
    if (record === undefined) throw new Error(`chunk ${id} is not in the index`)
    return record.location
  }

  /** Waits until the engine is idle. */
  async settle(): Promise<void> {
    for (let quiet = 0; quiet < 20; quiet = this.journal.busy === 0 ? quiet + 1 : 0) {
      await turn()
    }
  }

  async advance(ms: number): Promise<void> {
    await this.settle()
    this.clock.advance(ms)
    await this.settle()
  }

  /** Checks the open disk against the model, and makes its state the new baseline. */
  async check(): Promise<void> {
    const clean = this.disk.clean ? 'yes' : 'no'
    if (this.#mayBeClean?.has(clean) === false) throw new Error(`${stopped}: it says ${clean}`)
    const observed = await this.#observe()
    for (const [fact, value] of observed) {
      const allowed = this.#books.get(fact) ?? (fact.startsWith('chunk') ? new Set([absent]) : undefined)
      if (allowed?.has(value) === false) throw new Error(`${fact} is ${value}, it must be ${[...allowed].join(' or ')}`)
      // Corrupt chunks were quarantined when they were read.
      this.#note(fact, true, value === corrupt ? absent : value)
    }
    const allowedCorrupt = this.#reported
      .splice(0)
      .filter((id) => observed.get(chunkFact(id)) !== corrupt && observed.get(chunkFact(id)) !== absent)
    expect(allowedCorrupt, 'chunks called corrupt').to.deep.equal([])
    expect(this.#alarms, 'false alarms').to.deep.equal([])
  }

  async #observe(): Promise<Map<string, string>> {
    const { disk } = this
    const observed = new Map<string, string>()
    observed.set(identity, disk.id)
    observed.set(owner, ownerOf(disk))
    for (const fact of this.#books.keys()) if (fact.startsWith('chunk')) observed.set(fact, absent)
    const { ids } = await disk.list(0, Number.MAX_SAFE_INTEGER, 100_000)
    expect(disk.status().chunks, 'the count of chunks').to.equal(ids.length)
    for (const id of ids) observed.set(chunkFact(id), await this.#read(id))
    return observed
  }

  async #read(id: number): Promise<string> {
    // Reading a corrupt chunk quarantines it.
    if (this.#books.get(chunkFact(id))?.has(corrupt) === true) this.#note(chunkFact(id), false, absent)
    try {
      const name = nameOf(await get(this.disk, id), this.#books.get(chunkFact(id)) ?? new Set())
      const found = await this.disk.verify(id)
      return found === 'intact' ? name : `${name} and ${found} in the log`
    } catch (error) {
      if (isStoreError(error) && error.code === 'CORRUPT') return corrupt
      throw error
    }
  }

  /** Checks a closed disk: the counters of the last checkpoint match a recount, and no file has leaked. */
  checkFigures(): void {
    const { live } = this.journal
    const recount = recountOf(live)
    expect(Object.fromEntries(recount.saved), 'live bytes by extent, saved and counted').to.deep.equal(
      Object.fromEntries(recount.live),
    )
    expect(recount.chunksSaved, 'chunks, saved and counted').to.equal(recount.chunks)
    const spare = [...live.names.keys()].filter((name) => !recount.live.has(name))
    expect(spare.length, `extents that hold nothing: ${spare.join(' ')}`).to.be.at.most(spareExtents)
    for (const extent of recount.live.keys()) expect(live.names.has(extent), `extent ${extent} is there`).to.equal(true)
  }
}

function merge(books: Map<string, ReadonlySet<string>>, { fact, values, only }: Note): void {
  books.set(fact, new Set(only ? values : [...(books.get(fact) ?? []), ...values]))
}

interface Recount {
  readonly live: Map<number, number>
  readonly saved: Map<number, number>
  readonly chunks: number
  readonly chunksSaved: number | undefined
}

/** Totals recounted from the index records, and the saved counters. */
function recountOf(image: Image): Recount {
  const live = new Map<number, number>()
  const saved = new Map<number, number>()
  let chunks = 0
  let chunksSaved: number | undefined
  const add = ({ extent, span }: Location): void => {
    live.set(extent, (live.get(extent) ?? 0) + span)
  }
  for (const [hex, value] of image.store('index')) {
    const key = fromHex(hex) as Uint8Array
    const kind = String.fromCharCode(key[0] as number)
    if (kind === 'c') {
      chunks++
      const record = decodeChunkRecord(numberOfKey(key), value, sum)
      if (record !== undefined) add(record.location)
    } else if (kind === 'q') {
      const record = decodeQuarantine(key, value, sum)
      if (record !== undefined) add(record.location)
    } else if (kind === 'e') {
      const bytes = decodeExtentRecord(numberOfKey(key), value, sum) ?? -1
      // An empty extent stays in the counters until it is recycled.
      if (bytes !== 0) saved.set(numberOfKey(key), bytes)
    } else if (kind === 'P') {
      const checkpoint = decodeCheckpoint(value, sum)
      chunksSaved = checkpoint === undefined ? undefined : checkpoint.chunks
    }
  }
  return { live, saved, chunks, chunksSaved }
}

/** The locations of quarantined bytes in the index, with their chunk ids. */
export function quarantinesIn(image: Image): { id: number; location: Location }[] {
  const out: { id: number; location: Location }[] = []
  for (const [hex, value] of image.store('index')) {
    const key = fromHex(hex) as Uint8Array
    if (String.fromCharCode(key[0] as number) !== 'q') continue
    const record = decodeQuarantine(key, value, sum)
    if (record !== undefined) out.push({ id: numberOfKey(key), location: record.location })
  }
  return out
}

/**
 * The trial export of a rehearsal: it loads all metadata from a live machine's disks, counts the objects that they hold, and
 * reads a sample. It asks no node, so what may have changed meanwhile is only a suspect (docs/RULES.md, rescue rule 3).
 */

import { toHex } from '../../base/bytes.ts'
import { recordsOf } from '../../core/meta/history/read.ts'
import { s3EtagOf } from '../../core/meta/objects/versions.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { diskRecord, type PageChunk, rawChunkRecord } from '../../core/meta/schema/records.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { type DiskNumber, formatChunkId } from '../../model/ids.ts'
import { quote } from '../../model/names.ts'
import { shortList } from '../../model/short-list.ts'
import type { Entropy } from '../../ports/entropy.ts'
import type { KvFactory } from '../../ports/kv.ts'
import { surveyDisks } from '../../server/restore/survey.ts'
import { chunkMemory } from '../chunk-memory.ts'
import { DiskSource } from '../disks/source.ts'
import { type LoadedState, loadState } from '../disks/state.ts'
import { stripeOf } from '../disks/stripes.ts'
import { ObjectReader } from '../objects/reader.ts'
import { bucketsOf, objectsOf, type StoredObject } from '../objects/walk.ts'
import type { BareDisk, ExportEnv } from '../types.ts'
import { WeightedSample } from './sample.ts'
import type { Suspect, TrialFindings } from './types.ts'

/** An object costs about as much time as this many of its bytes. */
const objectCostBytes = 16 * 1024
const sampled = { held: 4096, absent: 256 } as const
const suspectsMax = 64
/** One object gets at most this share of the sample. */
const objectShare = 1 / 4

type TrialEnv = ExportEnv & { readonly entropy: Pick<Entropy, 'unit'> }

export interface TrialOptions {
  readonly scratch: KvFactory
  readonly disks: readonly BareDisk[]
  readonly masterKeys: readonly Uint8Array[]
  readonly sampleBytes: number
}

/** Rejects with DATA_LOST if the backups and journals no longer reach the last change that was recorded. */
async function loadWhole(env: TrialEnv, { scratch, disks }: TrialOptions): Promise<LoadedState> {
  const backups = disks.map((disk) => disk.backups)
  const [journal] = (await surveyDisks(backups)).journals
  if (journal === undefined) throw new StoreError('DATA_LOST', 'no disk has a journal of the metadata')
  const state = await loadState(env, scratch, backups)
  if (state.index >= journal.end.index) return state
  await state.kv.close()
  throw new StoreError('DATA_LOST', `its backup and journal lack the latest changes: ${shortList(state.warnings)}`)
}

export async function trialExport(env: TrialEnv, options: TrialOptions): Promise<TrialFindings> {
  const startMs = env.clock.monotonicMs()
  const state = await loadWhole(env, options)
  try {
    const source = await DiskSource.open(env, state, options.disks)
    try {
      const metadataMs = Math.round(env.clock.monotonicMs() - startMs)
      const reader = await ObjectReader.open(env, state.records, source, options.masterKeys)
      const identities = await Promise.all(options.disks.map(({ backups }) => backups.identity()))
      const trial = new Trial(env, { state, source, reader, diskIds: identities.map((one) => one?.diskId) })
      return await trial.run(options.sampleBytes, metadataMs)
    } finally {
      await source.close()
    }
  } finally {
    await state.kv.close()
  }
}

interface Parts {
  readonly state: LoadedState
  readonly source: DiskSource
  readonly reader: ObjectReader
  readonly diskIds: readonly (string | undefined)[]
}

/** Any other error is no fault of one object. */
function lossIn(error: unknown): string {
  const { code, message } = asStoreError(error, 'read an object')
  if (code !== 'DATA_LOST') throw error
  return message
}

class Trial {
  readonly #env: TrialEnv
  readonly #parts: Parts
  readonly #suspects: Suspect[] = []

  constructor(env: TrialEnv, parts: Parts) {
    this.#env = env
    this.#parts = parts
  }

  async run(sampleBytes: number, metadataMs: number): Promise<TrialFindings> {
    const { clock, entropy } = this.#env
    const { state, source, reader } = this.#parts
    const objectBytesMax = objectShare * sampleBytes
    const held = new WeightedSample<StoredObject>(entropy, sampled.held)
    const absent = new WeightedSample<StoredObject>(entropy, sampled.absent)
    let [objects, heldObjects, totalCost] = [0, 0, 0]
    for (const bucket of await bucketsOf(state.records)) {
      for await (const batch of objectsOf(state.records, bucket)) {
        for (const object of batch) {
          const { size } = object.record
          const isHeld = await reader.isAvailable(object.record)
          if (isHeld) held.add(object, objectCostBytes + Math.min(size, objectBytesMax))
          else absent.add(object, 1)
          heldObjects += Number(isHeld)
          totalCost += objectCostBytes + size
        }
        this.#progressed('count the objects', (objects += batch.length))
      }
    }
    // Compaction may have moved a chunk while the logs were scanned.
    await source.refresh()
    const missing = async (chunk: PageChunk): Promise<string | undefined> =>
      (await source.has(chunk)) ? undefined : `chunk ${formatChunkId(chunk.id)} was not found`
    for (const object of absent.items()) await this.#examine(object, missing, Number.POSITIVE_INFINITY)

    const startMs = clock.monotonicMs()
    let [readBytes, count] = [0, 0]
    for (const object of held.items()) {
      if (readBytes >= sampleBytes || this.#suspects.length >= suspectsMax) break
      readBytes += await this.#readOrSuspect(object, objectBytesMax)
      this.#progressed('read the sample', ++count)
    }
    // With stripes, these disks may hold no whole object. Their part must still be readable.
    for (const object of absent.items()) {
      if (readBytes >= sampleBytes || this.#suspects.length >= suspectsMax) break
      readBytes += await this.#readOwnPart(object)
      this.#progressed('read the sample', ++count)
    }
    const scale = totalCost / Math.max(1, readBytes + count * objectCostBytes)
    const filesMs = Math.round(scale * (clock.monotonicMs() - startMs))
    return { proof: { objects, heldObjects, readBytes, metadataMs, filesMs }, suspects: this.#suspects }
  }

  #progressed(subject: string, done: number): void {
    this.#env.onWork?.({ work: 'rehearsal', subject, unit: 'objects', done, total: null })
  }

  async #unreadable(chunk: PageChunk): Promise<string | undefined> {
    const { source } = this.#parts
    const read = (): Promise<string | undefined> =>
      source.read(chunk).then((bytes) => void chunkMemory.giveBack(bytes), lossIn)
    // Compaction may have moved the chunk.
    return (await read()) && source.refresh().then(read)
  }

  /** Reads what these disks have of the first chunk and its stripe. Resolves to those bytes. */
  async #readOwnPart(object: StoredObject): Promise<number> {
    let bytes = 0
    for await (const chunk of this.#parts.reader.chunksOf(object.record)) {
      await this.#checkOwn(object, chunk, (member) => {
        bytes += member.length
        return this.#unreadable(member)
      })
      break
    }
    return bytes
  }

  /** Resolves to the bytes that were read. Rejects if the object fails although each of its chunks reads. */
  async #readOrSuspect(object: StoredObject, bytesMax: number): Promise<number> {
    const first = await this.#read(object, bytesMax).catch(lossIn)
    if (typeof first === 'number') return first
    const unreadable = (chunk: PageChunk): Promise<string | undefined> => this.#unreadable(chunk)
    if (await this.#examine(object, unreadable, bytesMax)) return 0
    const second = await this.#read(object, bytesMax).catch(lossIn)
    if (typeof second === 'number') return second
    if (await this.#examine(object, unreadable, bytesMax)) return 0
    throw new StoreError('DATA_LOST', `${quote(`${object.bucket}/${object.key}`)}: ${second}`)
  }

  async #read({ bucket, key, record }: StoredObject, bytesMax: number): Promise<number> {
    const { source, reader } = this.#parts
    let bytes = 0
    // Only the client has the key of SSE-C.
    if (record.attributes?.encryption?.kind === 'customer') {
      for await (const chunk of reader.chunksOf(record)) {
        chunkMemory.giveBack(await source.read(chunk))
        if ((bytes += chunk.length) > bytesMax) break
      }
      return bytes
    }
    const etag = s3EtagOf(record)
    const hash = /^[0-9a-f]{32}$/.test(etag) ? this.#env.crypto.md5() : undefined
    for await (const piece of reader.read(record)) {
      hash?.update(piece)
      if ((bytes += piece.length) > bytesMax) return bytes
    }
    const md5 = hash === undefined ? etag : toHex(hash.digest())
    const problem = 'its content differs from what the cluster returns'
    // The ETag of a migrated object may only look like an MD5, so those must not crowd out the other suspects.
    if (md5 !== etag && !this.#suspects.some(({ kind }) => kind === 'content'))
      this.#suspects.push({ kind: 'content', bucket, key, etag: toHex(record.etag), md5, problem })
    return bytes
  }

  /** True if a chunk has a problem. */
  async #examine(
    object: StoredObject,
    problemOf: (chunk: PageChunk) => Promise<string | undefined>,
    bytesMax: number,
  ): Promise<boolean> {
    let bytes = 0
    for await (const chunk of this.#parts.reader.chunksOf(object.record)) {
      // The encrypted chunks are a little longer than the plain text that was read.
      if (bytes > 2 * bytesMax) break
      bytes += chunk.length
      if ((await problemOf(chunk)) === undefined) continue
      await this.#checkOwn(object, chunk, problemOf)
      return true
    }
    return false
  }

  /** The chunk, or a member of its stripe, is a suspect if it has a problem and the metadata expects it on these disks. */
  async #checkOwn(
    { bucket, key }: StoredObject,
    chunk: PageChunk,
    problemOf: (member: PageChunk) => Promise<string | undefined>,
  ): Promise<void> {
    for (const member of stripeOf(this.#parts.state.kv, chunk.id)?.members ?? [chunk]) {
      if (member === undefined) continue
      const disks = this.#ownDisksOf(member)
      const problem = disks.length === 0 ? undefined : await problemOf(member)
      if (problem !== undefined && this.#suspects.length < suspectsMax)
        this.#suspects.push({ kind: 'replica', bucket, key, chunk: member.id, disks, problem })
    }
  }

  #ownDisksOf({ id }: PageChunk): DiskNumber[] {
    const records = recordsOf(this.#parts.state.kv)
    const replicas = records.get(keys.chunk(id), rawChunkRecord)?.replicas ?? []
    return replicas.flatMap(({ disk, state }) =>
      state === 'current' && this.#parts.diskIds.includes(records.get(keys.disk(disk), diskRecord)?.id ?? '')
        ? disk
        : [],
    )
  }
}

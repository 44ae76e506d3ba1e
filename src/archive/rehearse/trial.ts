/** Restores a point into a temporary cluster, refills a sample, and reads it as clients would. */

import { concatBytes, equalBytes } from '../../base/bytes.ts'
import { blockSumsOf, chunkRoot, type Sum } from '../../core/chunk/sums.ts'
import { keyParts, keys } from '../../core/meta/schema/keys.ts'
import { type ObjectRecord, objectRecord, type PageChunk } from '../../core/meta/schema/records.ts'
import { plainLength } from '../../core/object/encrypted-size.ts'
import { volumeKeys } from '../../core/volume/keys.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import { volumesBucket } from '../../model/names.ts'
import type { KvEntry } from '../../ports/kv.ts'
import type { ObjectPort } from '../../sdk/volumes/object-port.ts'
import { PointContent } from '../get/content.ts'
import { bucketIn, recordIn, versionIn } from '../image/records.ts'
import { refillChunks } from '../refill/refill.ts'
import { inBatches } from '../run/tables.ts'
import type { Archive, ArchiveEnv, Point } from '../types.ts'
import { Sample } from './sample.ts'
import type { OnProgress, StartCluster, TemporaryCluster, TrialResult } from './types.ts'

interface TrialOptions {
  readonly archive: Archive
  readonly point: Point
  readonly sampleBytes: number
  readonly start: StartCluster
  readonly onProgress: OnProgress
  readonly signal: AbortSignal
}

const volumeReadBytes = 2 ** 20
const volumeStepBytes = 2 ** 30

/** Monitors read the cause of a failed rehearsal, so only the log may name the object. */
function unnamed(what: string): (cause: unknown) => never {
  return (cause) => {
    const { code } = asStoreError(cause, what)
    throw new StoreError(code, `the restored cluster cannot ${what} (${code}): see the archiver's log`, { cause })
  }
}

function sizeOf({ attributes }: ObjectRecord, { length }: PageChunk): number {
  return attributes?.encryption === undefined ? length : plainLength(length)
}

class Trial {
  refilledBytes = 0
  readonly #env: ArchiveEnv
  readonly #options: TrialOptions
  readonly #cluster: TemporaryCluster
  readonly #content: PointContent
  readonly #refilled = new Set<number>()
  #refilling: Promise<void> = Promise.resolve()

  constructor(env: ArchiveEnv, options: TrialOptions, cluster: TemporaryCluster, content: PointContent) {
    this.#env = env
    this.#options = options
    this.#cluster = cluster
    this.#content = content
  }

  /** One at a time, because a volume reads all its log records at once. */
  refill(wanted: readonly PageChunk[]): Promise<void> {
    const { archive, point, onProgress, signal } = this.#options
    return (this.#refilling = this.#refilling.then(async () => {
      const chunks = wanted.filter(({ id }) => !this.#refilled.has(id))
      const result = await refillChunks(this.#env, {
        store: this.#cluster.store,
        archive,
        points: [point],
        chunks: inBatches(chunks),
        onBatch: ({ bytes }) =>
          onProgress({ subject: 'refill a sample', unit: 'bytes', done: this.refilledBytes + bytes, total: null }),
        signal,
      })
      if (result.firstError !== undefined) throw new StoreError('CORRUPT', result.firstError.message)
      for (const { id } of chunks) this.#refilled.add(id)
      this.refilledBytes += result.bytes
    }))
  }

  async #firstChunks(object: ObjectRecord): Promise<readonly PageChunk[]> {
    if (object.attributes?.parts === undefined) return this.#content.page(object, 0)
    for await (const part of this.#content.parts(object)) if (part.chunks > 0) return this.#content.page(part, 0)
    return []
  }

  /** Resolves to false if a lifecycle rule, which was due at the point's time, has removed the object. */
  async readObject(bucket: string, record: KvEntry): Promise<boolean> {
    const [{ store }, { signal }] = [this.#cluster, this.#options]
    // The policy may deny this address or this user.
    const { config } = await store.buckets.configure(bucket, { policy: null }, { signal })
    try {
      await this.#readRange(bucket, record)
      return true
    } catch (error) {
      if (config.lifecycle !== undefined && asStoreError(error, 'read').code === 'NOT_FOUND') return false
      throw error
    }
  }

  /** Reads one chunk's range, so that an object of any size fits. */
  async #readRange(bucket: string, record: KvEntry): Promise<void> {
    const [{ store, s3 }, { signal }] = [this.#cluster, this.#options]
    const [key, object] = [keyParts.objectKey(record.key), versionIn(record)]
    const encryption = object.attributes?.encryption?.kind
    const chunks = await this.#firstChunks(object)
    const at = Math.floor(this.#env.entropy.unit() * chunks.length)
    const chunk = chunks[at]
    if (chunk !== undefined) await this.refill([chunk])
    if (chunk === undefined || encryption === 'customer') {
      // Only the client has the key of SSE-C. S3 gives the tags without it, and the stored bytes have a checksum.
      await s3.send({ method: 'GET', bucket, key, query: { tagging: '' } }, { signal }, (reply) => reply.discard())
      const stored = chunk === undefined ? [] : [{ ...chunk, into: new Uint8Array(chunk.length) }]
      const [failure] = (await store.chunks.readMany(stored, { signal })).values()
      if (failure !== undefined) throw failure
      return
    }
    const first = chunks.slice(0, at).reduce((total, one) => total + sizeOf(object, one), 0)
    const headers = { range: `bytes=${first}-${first + sizeOf(object, chunk) - 1}` }
    const bytes = await s3.send({ method: 'GET', bucket, key, headers }, { signal }, async ({ body }) => {
      const pieces: Uint8Array[] = []
      for await (const piece of body) pieces.push(piece)
      return concatBytes(pieces)
    })
    const sum: Sum = (input, out, offset) => this.#env.hasher.sumInto(input, out, offset)
    // Decryption authenticates the content.
    const matches = encryption ?? equalBytes(chunkRoot(sum, bytes.length, blockSumsOf(sum, bytes)), chunk.root)
    if (bytes.length !== sizeOf(object, chunk) || !matches)
      throw new StoreError('CORRUPT', `${bucket}/${key} has other bytes`)
  }

  /** A layer is one commit, so its chunks fit one page. */
  async refillLayer(key: string, from: number, to: number): Promise<void> {
    const { table } = this.#content
    const bucket = await bucketIn(table, volumesBucket)
    const layer = bucket && (await recordIn(table, keys.object(bucket.number, key), objectRecord))
    if (layer === undefined) return
    const chunks = await this.#firstChunks(layer)
    let end = 0
    await this.refill(chunks.filter((chunk) => end < to && (end += sizeOf(layer, chunk)) > from))
  }

  /** Resolves to the bytes that it has read: 0 for a volume that is empty or not ready. */
  async readVolume(fence: KvEntry): Promise<number> {
    const [{ volumes }, { signal }] = [this.#cluster.store, this.#options]
    const name = keyParts.objectKey(fence.key).slice(0, -volumeKeys.fence('').length)
    if ((await volumes.info(name, { signal })).state !== 'ready') return 0
    // A writer would start to merge layers, and so need all of them.
    const volume = await volumes.open(name, { mode: 'read-only', signal })
    const { entropy } = this.#env
    try {
      const steps = Math.ceil(volume.size / volumeStepBytes)
      const first = Math.floor(entropy.unit() * steps)
      for (let step = 0; step < steps; step++) {
        const offset = ((first + step) % steps) * volumeStepBytes
        const extents = await volume.extents(offset, Math.min(volumeStepBytes, volume.size - offset), { signal })
        const written = extents.filter(({ isData }) => isData)
        const one = written[Math.floor(entropy.unit() * written.length)]
        if (one) return (await volume.read(one.offset, Math.min(one.length, volumeReadBytes), { signal })).length
      }
      return 0
    } finally {
      await volume.close({ signal })
    }
  }
}

export async function trialRestore(env: ArchiveEnv, options: TrialOptions): Promise<TrialResult> {
  const { archive, point } = options
  const startedMs = env.clock.monotonicMs()
  const sample = new Sample(env.entropy, point.image, options.sampleBytes)
  const table = archive.table(point.records)
  const watched: typeof table = { ...table, scan: (range) => (range ? table.scan(range) : sample.watch(table.scan())) }
  // Only the chunks that a volume reads are refilled, so that a volume of any size fits.
  const refilling = (objects: ObjectPort): ObjectPort => ({
    ...objects,
    open: async (key, signal) => async (from, to, pageCheck) => {
      await trial.refillLayer(key, from, to)
      return (await objects.open(key, signal))(from, to, pageCheck)
    },
  })
  const cluster = await options.start({ ...archive, table: () => watched }, refilling)
  const content = await PointContent.open(env, { archive, table, points: [point], onRead: () => Promise.resolve() })
  const trial = new Trial(env, options, cluster, content)
  const readyMs = env.clock.monotonicMs()
  await trial.refill(sample.chunks)
  const fullRestoreMs = Math.ceil(readyMs - startedMs + (env.clock.monotonicMs() - readyMs) * sample.scale)
  let objects = 0
  for (const object of sample.objects.drawn) {
    if (await trial.readObject(sample.bucketOf(object), object).catch(unnamed('read an object through S3'))) objects++
  }
  let volumeBytes = 0
  for (const fence of sample.volumeFences.drawn) {
    volumeBytes ||= await trial.readVolume(fence).catch(unnamed('read a volume'))
  }
  return { refilledBytes: trial.refilledBytes, objects, volumeBytes, fullRestoreMs }
}

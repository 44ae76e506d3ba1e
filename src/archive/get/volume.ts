/**
 * Brings a volume of a point and its snapshots back under a new name. Layers that they shared are shared again. Each is
 * in the state `creating` until it is whole, and every commit depends on the version of its head.
 */

import { keyParts, keys } from '../../core/meta/schema/keys.ts'
import { type ObjectRecord, objectRecord } from '../../core/meta/schema/records.ts'
import { volumeKeys } from '../../core/volume/keys.ts'
import { type FenceRecord, type Head, parseFence, parseHead } from '../../core/volume/records.ts'
import type { GetCount } from '../../model/archive/get.ts'
import { StoreError } from '../../model/errors.ts'
import { volumesBucket as bucket } from '../../model/names.ts'
import { checkNewVolumeName, recordField } from '../../model/volumes.ts'
import type { JobRun } from '../../replication/jobs/types.ts'
import type { Conditions } from '../../sdk/api/put-types.ts'
import type { CommitOperation } from '../../sdk/api/types.ts'
import { changesMax } from '../../sdk/volumes/fence.ts'
import { hasCode } from '../../sdk/volumes/heads.ts'
import { bucketIn, forEach, recordIn, scanPrefix, versionIn, volumeText } from '../image/records.ts'
import type { PointContent } from './content.ts'
import type { GetProgress, GetSource } from './progress.ts'

interface Volume {
  readonly from: string
  readonly into: string
  readonly head: Head
}

/** A layer or log record, under its new key. */
type Layer = Pick<ObjectRecord, 'manifest' | 'chunks' | 'size'> & { readonly key: string }

export class VolumeSource implements GetSource {
  readonly kind = 'volume'
  readonly #run: JobRun
  readonly #content: PointContent
  readonly #bucket: number
  /** The writable one comes last, because its user may remove layers that the others would copy. */
  readonly #volumes: readonly Volume[]

  private constructor(run: JobRun, content: PointContent, number: number, volumes: readonly Volume[]) {
    checkNewVolumeName(run.job.name)
    this.#run = run
    this.#content = content
    this.#bucket = number
    this.#volumes = volumes
  }

  /** A snapshot that is named alone becomes a writable volume. */
  static async find(run: JobRun, content: PointContent, name: string): Promise<VolumeSource | undefined> {
    const { table } = content
    const number = (await bucketIn(table, bucket))?.number
    if (number === undefined) return undefined
    const volumes: Volume[] = []
    const token = run.job.number.toString(16).padStart(16, '0')
    const add = (from: string, object: ObjectRecord): void => {
      const old = parseHead(volumeKeys.head(from), volumeText(object))
      if (old.state !== 'ready') return
      const kind = from === name ? { readOnly: false, source: null } : { source: run.job.name }
      const head = { ...old, ...kind, id: token, writer: token, attachment: null, holds: [] }
      volumes.push({ from, into: run.job.name + from.slice(name.length), head })
    }
    await forEach(scanPrefix(table, keys.object(number, `${name}@`)), (record) => {
      const key = keyParts.objectKey(record.key)
      const from = key.slice(0, key.indexOf('/'))
      if (key === volumeKeys.head(from)) add(from, versionIn(record))
    })
    const own = await recordIn(table, keys.object(number, volumeKeys.head(name)), objectRecord)
    if (own !== undefined) add(name, own)
    return volumes.length === 0 ? undefined : new VolumeSource(run, content, number, volumes)
  }

  async count(): Promise<GetCount> {
    const sizes = new Map<string, number>()
    for (const volume of this.#volumes) {
      for (const { manifest, size } of await this.#layers(volume)) sizes.set(manifest, size)
    }
    return { items: this.#volumes.length, bytes: [...sizes.values()].reduce((sum, size) => sum + size, 0) }
  }

  async copy(progress: GetProgress): Promise<void> {
    const { store, signal } = this.#run
    // A taken name fails the job before it creates anything.
    for (const volume of this.#volumes) await this.#ownHead(volume)
    const copied = new Map<string, string>()
    for (const [position, volume] of this.#volumes.entries()) {
      const layers = await this.#layers(volume)
      const bytes = layers.reduce((sum, { manifest, size }) => sum + (copied.has(manifest) ? 0 : size), 0)
      if (position >= progress.done.items) {
        try {
          await this.#build(volume, layers, copied)
        } catch (error) {
          if (!hasCode(error, 'DATA_LOST')) throw error
          // Without the layer, reads would return older data and no error.
          await progress.noteMissing(volume.from, '', bytes, error)
          if (await this.#ownHead(volume)) await store.volumes.delete(volume.into, { signal })
        }
        await progress.advance({ items: 1, bytes })
      }
      if ((await this.#ownHead(volume))?.state !== 'ready') continue
      for (const { manifest, key } of layers) copied.set(manifest, key)
    }
  }

  async #layers({ from, into }: Volume): Promise<Layer[]> {
    const layers: Layer[] = []
    await forEach(scanPrefix(this.#content.table, keys.object(this.#bucket, volumeKeys.dataPrefix(from))), (record) => {
      const { manifest, chunks, size } = versionIn(record)
      layers.push({ key: into + keyParts.objectKey(record.key).slice(from.length), manifest, chunks, size })
    })
    return layers
  }

  /** Undefined if the name is free. Throws if this job did not create the volume. */
  async #ownHead({ into, head }: Volume): Promise<(Pick<Head, 'state'> & { readonly version: number }) | undefined> {
    const { store, signal } = this.#run
    const key = volumeKeys.head(into)
    try {
      const { metadata, version } = await store.head(bucket, key, { signal })
      const { id, state } = parseHead(key, metadata[recordField] ?? '')
      if (id !== head.id) throw new StoreError('ALREADY_EXISTS', `volume ${into} exists: give --into a new name`)
      return { state, version }
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return undefined
      throw error
    }
  }

  /** The archived counters stay, so that an attach still detects a volume that was damaged before. */
  async #fence({ from }: Volume): Promise<FenceRecord> {
    const key = volumeKeys.fence(from)
    const object = await recordIn(this.#content.table, keys.object(this.#bucket, key), objectRecord)
    return parseFence(key, object === undefined ? '' : volumeText(object))
  }

  async #build(volume: Volume, layers: readonly Layer[], copied: ReadonlyMap<string, string>): Promise<void> {
    const { store, signal } = this.#run
    const { into, head } = volume
    const own = await this.#ownHead(volume)
    if (own?.state === 'ready') return
    if (own?.state === 'deleting') throw new StoreError('DATA_LOST', `volume ${into} was deleted before it was whole`)
    let version = own?.version
    const commit = async (operations: readonly CommitOperation[], state: Head['state']): Promise<void> => {
      const condition = version === undefined ? { ifAbsent: true } : { ifMatch: version }
      const guard = recordPut(volumeKeys.head(into), { ...head, state }, condition)
      version = (await store.commit([...operations, guard], { signal })).at(-1)?.version
    }
    await commit(
      own ? [] : [recordPut(volumeKeys.fence(into), await this.#fence(volume), { ifAbsent: true })],
      'creating',
    )
    const present = new Set<string>()
    for await (const { key } of store.list(bucket, { prefix: volumeKeys.dataPrefix(into), signal })) present.add(key)
    const operations: CommitOperation[] = []
    for (const layer of layers.filter(({ key }) => !present.has(key))) {
      const { key, size } = layer
      const fromKey = copied.get(layer.manifest)
      const put = { bucket, key, size, body: () => this.#content.bytes(layer), replicas: head.replicas }
      operations.push(fromKey === undefined ? { put } : { copy: { bucket, key, fromBucket: bucket, fromKey } })
      if (fromKey === undefined || operations.length === changesMax) await commit(operations.splice(0), 'creating')
    }
    await commit(operations, 'ready')
  }
}

function recordPut(key: string, record: Head | FenceRecord, condition: Conditions): CommitOperation {
  return { put: { bucket, key, body: '', metadata: { [recordField]: JSON.stringify(record) }, ...condition } }
}

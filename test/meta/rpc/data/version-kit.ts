/** The Meta service at cluster version 3, with short forms of the calls on bucket `photos`. */

import { decodeCommand } from '../../../../src/core/meta/schema/commands.ts'
import { noSettings, type SettingsChange } from '../../../../src/core/meta/schema/bucket-settings.ts'
import type { holdfast } from '../../../../src/wire/messages.ts'
import { metaMethods as meta } from '../../../../src/wire/methods.ts'
import { World } from '../../../core/meta/world.ts'
import { id, MetaKit } from '../../kit.ts'

type Entry = holdfast.v1.ObjectEntry
type Operation = holdfast.v1.ObjectOperation.$Properties
export type Target = holdfast.v1.RemoveTarget.$Properties

export const bucket = 'photos'

export class VersionKit {
  readonly meta: MetaKit
  /** A second member that applies the same commands, for checks of the stored records. */
  readonly world: World
  lease = 0
  #chunks = 0
  #ids = 0x1000

  private constructor(kit: MetaKit, version: number) {
    this.meta = kit
    this.world = World.founded(4, version)
    const apply = kit.log.payload.bind(kit.log)
    kit.log.payload = (payload) => {
      const command = decodeCommand(payload)
      this.world.nowMs = command.nowMs
      this.world.run(command)
      return apply(payload)
    }
  }

  static async open(version = 3): Promise<VersionKit> {
    const kit = new VersionKit(await MetaKit.open(version), version)
    kit.lease = (await kit.meta.call(meta.grantLease, { ttlMs: 60_000 })).id
    return kit
  }

  get nowMs(): number {
    return this.meta.clock.wallMs()
  }

  /** Ids differ in their last digits, because a commit varies the first ones for its manifests. */
  newId(): string {
    return id(this.#ids++)
  }

  async configure(set: Partial<SettingsChange['set']>): Promise<void> {
    const change = { set: { ...noSettings, ...set }, documents: [], removed: [] }
    const { reply } = await this.meta.log.command({ kind: 'configureBucket', name: bucket, change })
    if (!reply.ok) throw new Error(reply.message)
  }

  /** A put of one new chunk. */
  putOf(key: string, size = 10, more: holdfast.v1.PutObject.$Properties = {}): Operation {
    const root = new Uint8Array(8).fill(size)
    const chunk = { id: this.lease + this.#chunks++, length: size, root, replicas: [{ disk: 1, generation: 1 }] }
    return { put: { bucket, key, size, chunks: [chunk], copies: 1, write: 'one', ...more } }
  }

  async commit(operations: Operation[], commitId = this.newId()): Promise<Entry[]> {
    const { objects } = await this.meta.call(meta.commit, { commitId, lease: this.lease, operations })
    return objects as Entry[]
  }

  async #one(operation: Operation): Promise<Entry> {
    return (await this.commit([operation]))[0] as Entry
  }

  put(key: string, size = 10, more: holdfast.v1.PutObject.$Properties = {}): Promise<Entry> {
    return this.#one(this.putOf(key, size, more))
  }

  delete(key: string): Promise<Entry> {
    return this.#one({ delete: { bucket, key } })
  }

  copy(fromKey: string, key: string, more: holdfast.v1.CopyObject.$Properties = {}): Promise<Entry> {
    return this.#one({ copy: { fromBucket: bucket, fromKey, bucket, key, ...more } })
  }

  async head(key: string, versionId = ''): Promise<Entry> {
    return (await this.meta.call(meta.openObject, { bucket, key, versionId, head: true })).object
  }

  async update(key: string, more: holdfast.v1.UpdateObjectRequest.$Properties): Promise<Entry> {
    return (await this.meta.call(meta.updateObject, { commitId: this.newId(), bucket, key, ...more })).object
  }

  /** Each outcome as `marker ID`, `removed ID`, or the code and the reason of a refusal. */
  async remove(targets: Target[], more: holdfast.v1.RemoveObjectsRequest.$Properties = {}): Promise<string[]> {
    const { outcomes } = await this.meta.call(meta.removeObjects, { commitId: this.newId(), bucket, targets, ...more })
    return outcomes.map(({ error, deleteMarker, versionId }) =>
      (error ? `${error.code} ${error.reason}` : `${deleteMarker ? 'marker' : 'removed'} ${versionId}`).trim(),
    )
  }

  /** All pages of a listing of versions. */
  async versions(query: holdfast.v1.ListVersionsRequest.$Properties = {}): Promise<Entry[]> {
    const all: Entry[] = []
    for (let from = {}; ;) {
      const page = await this.meta.call(meta.listVersions, { bucket, ...query, ...from })
      all.push(...(page.entries as Entry[]))
      if (page.next === '') return all
      from = { after: page.next, afterVersionId: page.nextVersionId }
    }
  }
}

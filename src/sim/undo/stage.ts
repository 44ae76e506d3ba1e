/** One cluster of an undo run: waiting for it, and what its disks really hold. */

import { assert } from '../../base/assert.ts'
import { decode } from '../../base/schema.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { type ChunkRecord, chunkRecord, manifestRecord } from '../../core/meta/schema/records.ts'
import type { ChunkId } from '../../model/ids.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Site } from '../archive/site.ts'
import { retryUntilSolved } from '../check/retry.ts'
import type { RealStorageHost } from '../cluster/storage-host.ts'
import { versionsIn } from '../migration/oracle.ts'
import type { Count } from './user.ts'

const waitMs = 120_000
const replicas = 3

export class Stage {
  readonly site: Site
  readonly store: Store
  readonly count: Count
  /** Moves all clocks forward. */
  readonly leap: (ms: number) => void
  readonly #destroyed = new Set<ChunkId>()

  constructor(site: Site, { count, leap }: Pick<Stage, 'count' | 'leap'>) {
    this.site = site
    this.store = site.store
    this.count = count
    this.leap = leap
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.site.world.after(delayMs, 'the operator waits', undefined, resolve))
  }

  /** Repeats `step` until it returns no problem. */
  until(what: string, step: () => Promise<string | undefined>, forMs: number = waitMs): Promise<void> {
    return retryUntilSolved(this.site.world, { who: 'operator', what, forMs }, step)
  }

  get stored(): Set<ChunkId> {
    return new Set(this.site.storages.flatMap(({ disks }) => disks.flatMap((disk) => disk.intactIds())))
  }

  restartLeader(): void {
    const { leader } = this.site
    leader?.crash()
    leader?.start()
  }

  /** Its node stays stopped, with an empty disk. */
  loseDisk(): RealStorageHost {
    const storage = this.site.random.pick(this.site.storages)
    if (storage.host.alive) storage.crash()
    for (const disk of storage.disks) {
      for (const id of disk.intactIds()) this.#destroyed.add(id)
      disk.replace()
    }
    this.count('dead disks')
    return storage
  }

  #chunk(id: ChunkId): ChunkRecord | undefined {
    const value = this.site.leader?.node?.peek(keys.chunk(id))
    return value && decode(chunkRecord, value)
  }

  /** A stripe ends when the trash drops one of its chunks. The other parts of that object wait there with one replica. */
  #hasLeftStripeInTrash({ stripe, copies, commitId }: ChunkRecord): boolean {
    const value = this.site.leader?.node?.peek(keys.manifest(commitId))
    return (
      stripe === undefined && copies === 1 && value !== undefined && decode(manifestRecord, value).state === 'dropping'
    )
  }

  /** By default for all chunks of dead disks, whether they are live or kept. */
  untilRepaired(ids: Iterable<ChunkId> = this.#destroyed): Promise<void> {
    return this.until('repair a dead disk', async () => {
      if (this.site.leader === undefined) return 'there is no leader'
      for (const id of ids) {
        const chunk = this.#chunk(id)
        if (chunk === undefined || chunk.garbageMs || this.#hasLeftStripeInTrash(chunk)) continue
        const found = this.site.invariants.intactCopies(id)
        const wanted = chunk.liveCopies === undefined ? replicas : chunk.copies
        if (found < (chunk.stripe === undefined ? wanted : 1)) return `chunk ${id} has ${found} replicas`
      }
      return undefined
    })
  }

  /** True if one of these chunks is kept, and has given up a spare replica. */
  hasTrimmed(ids: readonly ChunkId[]): boolean {
    return ids.some((id) => this.#chunk(id)?.liveCopies !== undefined)
  }

  async chunksOf(bucket: string, key: string): Promise<ChunkId[]> {
    const ids = (await this.store.stat(bucket, key)).chunks.map(({ id }) => Number.parseInt(id, 16))
    assert(
      ids.every((id) => this.stored.has(id)),
      'the disks hold a live object',
    )
    return ids
  }

  /** Much sooner than a grace period ends. */
  untilErased(ids: readonly ChunkId[]): Promise<void> {
    const left = async (): Promise<string | undefined> => ids.find((id) => this.stored.has(id))?.toString()
    return this.until('delete an erased chunk', left, 20_000)
  }

  /** Deletes everything and turns undo off. No chunk, record or count may stay. */
  async checkNoLeak(): Promise<void> {
    const { store } = this
    for (const { name } of await store.buckets.list()) {
      for (const upload of (await store.uploads.list(name)).entries) await store.uploads.abort(upload)
      for (const { key, versionId } of await versionsIn(store, name)) await store.remove(name, [{ key, versionId }])
      await store.admin.undo.set({ bucket: name, periodMs: 'default', confirm: true })
    }
    await store.admin.undo.set({ periodMs: 0, confirm: true })
    await this.until('free everything without undo', async () => {
      // Grace periods and the claims of backups must end.
      this.leap(10 * 86_400_000)
      await this.sleep(4000)
      await store.admin.confirmClock()
      const kept = (await store.admin.undo.get()).buckets.find(({ objects, bytes }) => objects + bytes !== 0)
      if (kept !== undefined) return `undo keeps ${JSON.stringify(kept)}`
      const { chunks, space } = await store.admin.status()
      if (this.stored.size > 0) return `the disks hold the chunks ${[...this.stored].slice(0, 5).join(', ')}`
      if (space?.reclaimable.undo !== 0) return `the status counts ${JSON.stringify(space)}`
      // The record of a chunk waits for its deletion from a dead disk, which may return.
      const waiting = [...this.#destroyed].filter((id) =>
        this.#chunk(id)?.replicas.every(({ state }) => state === 'deleting'),
      )
      return chunks.total > waiting.length ? `${chunks.total - waiting.length} chunks keep their records` : undefined
    })
  }
}

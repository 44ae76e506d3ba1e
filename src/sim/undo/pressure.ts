/** Fills small disks with kept data. A put, a repair and a conversion must each get their space from it, and only many puts may cost a version. */

import type { ChunkId } from '../../model/ids.ts'
import { createClient } from '../../sdk/client.ts'
import type { Store } from '../../sdk/api/types.ts'
import { bystander } from '../cluster/run.ts'
import { objectBytes, spaceChunkBytes, spaceDiskSizes } from '../space/plan.ts'
import type { SimDevice } from '../world/disk.ts'
import { contentTypeOf, Past } from './past.ts'
import type { Stage } from './stage.ts'

const bucket = 'large'
const liveKeys = ['0', '1', '2', '3', '4', '5']
/** They leave about 27 MiB of kept data on each disk. */
const rounds = 16

export const needs = ['repair', 'put', 'conversion'] as const

export class Pressure {
  readonly #stage: Stage
  readonly #store: Store
  readonly #devices: readonly SimDevice[]
  readonly #past = new Past(bucket)
  readonly #bytes: Uint8Array

  constructor(stage: Stage) {
    const { site } = stage
    this.#stage = stage
    this.#store = createClient(site.env(bystander('writer')), { meta: site.meta, chunkBytes: spaceChunkBytes })
    this.#devices = site.storages.flatMap(({ devices }) => devices)
    this.#bytes = site.random.bytes(objectBytes)
  }

  /** The disks have their old size afterwards. */
  async run(need: (typeof needs)[number]): Promise<void> {
    const [stage, store, past] = [this.#stage, this.#store, this.#past]
    const capacityBytes = Math.max(...this.#devices.map((device) => device.capacityBytes))
    await store.buckets.create(bucket)
    const replaced: ChunkId[] = []
    for (let round = 0; round < rounds; round++) {
      await this.#overwrite()
      for (const key of need === 'conversion' ? liveKeys : []) replaced.push(...(await stage.chunksOf(bucket, key)))
    }
    await this.#put('deleted')
    await stage.sleep(10_000)
    for (const device of this.#devices) device.capacityBytes -= device.freeBytes() - spaceDiskSizes.reserveBytes
    await store.delete(bucket, 'deleted')
    await stage.sleep(10_000)
    if ((await past.reachable(store)).length < rounds) throw new Error('undo gave up data that nothing needed')
    const election = stage.sleep(stage.site.random.between(0, 12_000)).then(() => stage.restartLeader())
    if (need === 'repair') await this.#repair()
    else if (need === 'conversion') await this.#convert()
    else await this.#overwrite()
    if (need === 'conversion') {
      const problem = 'undo has given up no spare replica'
      await stage.until('give a conversion its space', async () => (stage.hasTrimmed(replaced) ? undefined : problem))
    }
    const reachable = await past.reachable(store)
    if (reachable[0] !== past.moments[0])
      throw new Error(`undo gave up a version for a ${need}, and not a spare replica`)
    for (const moment of reachable.slice(0, 1)) await past.revert(store, moment)
    if (need === 'put') await this.#overwriteUntilForgotten()
    for (const moment of (await past.reachable(store)).slice(0, 1)) await past.read(store, moment)
    await election
    stage.count(`${need}s on full disks`)
    for (const device of this.#devices) device.capacityBytes = capacityBytes
    await store.admin.undo.erase(bucket, { prefix: '' })
    await store.close()
  }

  async #put(key: string): Promise<void> {
    const bytes = this.#bytes.slice()
    bytes.set(this.#stage.site.random.bytes(8))
    await this.#store.put(bucket, key, bytes, { contentType: contentTypeOf(bytes) })
  }

  async #overwrite(): Promise<void> {
    for (const key of liveKeys) await this.#put(key)
    await this.#past.note(this.#store)
  }

  async #overwriteUntilForgotten(): Promise<void> {
    for (let round = 0; round < 3 * rounds; round++) await this.#overwrite()
    const reachable = await this.#past.reachable(this.#store)
    if (reachable[0] === this.#past.moments[0]) throw new Error('undo gave up nothing for the puts on full disks')
    if (reachable.length < 3) throw new Error('the puts made undo give up everything')
  }

  async #repair(): Promise<void> {
    const stage = this.#stage
    const ids = await Promise.all(liveKeys.map((key) => stage.chunksOf(bucket, key)))
    await stage.sleep(0)
    const storage = stage.loseDisk()
    await stage.untilRepaired(ids.flat())
    storage.start()
  }

  async #convert(): Promise<void> {
    const { admin, erasure } = this.#store
    // Otherwise these few stripes may be made between two looks of the leader at the space.
    await admin.repair.pause()
    await erasure.set(bucket, '2+2', { afterMs: 0 })
    await this.#stage.sleep(20_000)
    await this.#stage.until('resume repair', async () => void (await admin.repair.resume()))
    for (const key of liveKeys) {
      await this.#stage.until('convert on full disks', async () => {
        const { chunks } = await this.#store.stat(bucket, key)
        return chunks.every(({ stripe }) => stripe !== undefined) ? undefined : `${key} is not coded`
      })
    }
  }
}

/** A simulated cluster of three machines with two small disks each, and steps that fill it. */

import { expect } from 'chai'
import { isStoreError } from '../../../src/model/errors.ts'
import { limits } from '../../../src/model/limits.ts'
import { assertContent } from '../../meta/control/erasure/kit.ts'
import { on } from '../../meta/control/repair/spread/steps.ts'
import { content } from '../content.ts'
import { bucket, onStripes, type StripeCluster, type StripeClusterOptions } from '../stripes.ts'

const MiB = 2 ** 20
export const objectBytes = MiB
export const diskSizes = { extentBytes: 2 * MiB, arenaBytes: 4 * MiB, reserveBytes: 4 * MiB, headroomBytes: 3 * MiB }
/** What one disk offers. A disk without room for the largest chunk counts as full, which matters on such small ones. */
export const diskBytes = 16 * MiB
export const capacityBytes = diskBytes + limits.chunkBytesMax + diskSizes.reserveBytes + diskSizes.headroomBytes

export class Filler {
  readonly keys: string[] = []
  readonly #cluster: StripeCluster
  readonly #store
  #next = 0

  constructor(cluster: StripeCluster) {
    this.#cluster = cluster
    this.#store = cluster.client('filler', { chunkBytes: objectBytes / 4 })
  }

  get bytes(): number {
    return this.keys.length * objectBytes
  }

  /** Four writers put without a pause, until the cluster holds `bytes` or refuses a put. */
  async fill(bytes = Number.POSITIVE_INFINITY): Promise<void> {
    let left = Math.ceil((bytes - this.bytes) / objectBytes)
    const write = async (): Promise<void> => {
      while (left-- > 0) {
        const seed = ++this.#next
        await this.#store.put(bucket, `${seed}`, content(seed, objectBytes)).then(
          () => this.keys.push(`${seed}`),
          (error: unknown) => {
            if (!isStoreError(error) || error.code !== 'NO_SPACE') throw error
            left = 0
          },
        )
      }
    }
    await Promise.all(Array.from({ length: 4 }, write))
  }

  async expectIntact(): Promise<void> {
    expect(this.keys).not.to.be.empty
    for (const key of this.keys) await assertContent(this.#cluster.store, key, content(Number(key), objectBytes))
  }
}

/** Every object that was acknowledged must be readable at the end. */
export function onSmallDisks(
  work: (cluster: StripeCluster, filler: Filler) => Promise<void>,
  more: StripeClusterOptions = {},
): () => Promise<void> {
  return onStripes(
    on('abc', { disksPerNode: 2, diskSizes, capacityBytes, scrubs: false, ...more }),
    async (cluster) => {
      const filler = new Filler(cluster)
      await work(cluster, filler)
      await filler.expectIntact()
    },
  )
}

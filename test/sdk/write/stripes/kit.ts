/** Three machines with two disks each and a policy without a delay, for the tests of writers that encode. */

import { plainKernel } from '../../../../src/core/erasure/field.ts'
import { createSimdKernel } from '../../../../src/drivers/erasure/simd-kernel.ts'
import { limits } from '../../../../src/model/limits.ts'
import type { Store } from '../../../../src/sdk/api/types.ts'
import { onStripes, type StripeCluster, type StripeClusterOptions } from '../../../support/stripes.ts'

export const MiB = 2 ** 20
export const simdKernel = createSimdKernel(plainKernel)

/** `store` has chunks of the default size. */
export function onCoded(
  options: StripeClusterOptions,
  work: (cluster: StripeCluster, store: Store) => Promise<void>,
): () => Promise<void> {
  const defaults: StripeClusterOptions = {
    nodes: 3,
    disksPerNode: 2,
    scrubs: false,
    diskSizes: { extentBytes: 16 * MiB, arenaBytes: 32 * MiB },
    env: (env) => ({ ...env, erasureKernel: simdKernel }),
  }
  return onStripes({ ...defaults, ...options }, async (cluster) => {
    await cluster.setPolicy('4+2')
    await work(cluster, cluster.client('writer', { chunkBytes: limits.chunkBytesDefault }))
  })
}

/** A body of unknown size. `before` runs ahead of each piece, with its offset. */
export async function* streamOf(
  bytes: Uint8Array,
  pieceBytes: number,
  before: (offset: number) => unknown = () => undefined,
): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    await before(at)
    yield bytes.subarray(at, at + pieceBytes)
  }
  await before(bytes.length)
}

/** The data in all stripes. */
export async function codedBytesOf(cluster: StripeCluster): Promise<number> {
  return (await cluster.stripes()).flatMap(({ record }) => record.data).reduce((sum, { length }) => sum + length, 0)
}

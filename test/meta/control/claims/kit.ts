/** A simulated cluster with a grace period of one second, for tests of claims. */

import assert from 'node:assert/strict'
import type { Store } from '../../../../src/sdk/api/types.ts'
import { bucket, onStripes, type StripeCluster, type StripeClusterOptions } from '../../../support/stripes.ts'

/** Longer than the grace period, the wait of a new leader and the life of an unrenewed claim. */
export const pauseMs = 45_000

export function onShortGrace(
  options: StripeClusterOptions,
  work: (cluster: StripeCluster) => Promise<void>,
): () => Promise<void> {
  return onStripes({ nodes: 3, config: (config) => ({ ...config, gcGraceMs: 1000 }), ...options }, work)
}

/** The chunks that are really on the disks of running nodes. */
export function storedChunks({ storages }: StripeCluster): number {
  return new Set(
    storages.flatMap(({ host, disks }) => (host.alive ? disks.flatMap((disk) => [...disk.intactIds()]) : [])),
  ).size
}

export function untilChunks(cluster: StripeCluster, count: number, withinMs = 15_000): Promise<void> {
  return cluster.until(`${count} chunks are left`, () => storedChunks(cluster) === count, withinMs, 1000)
}

/** Takes the first piece of a stream. The result reads the rest, and compares all of it. */
export async function begin(stream: AsyncIterable<Uint8Array>): Promise<(expected: Uint8Array) => Promise<void>> {
  const iterator = stream[Symbol.asyncIterator]()
  let next = await iterator.next()
  return async (expected) => {
    const pieces: Uint8Array[] = []
    for (; next.done !== true; next = await iterator.next()) pieces.push(next.value)
    assert.ok(Buffer.concat(pieces).equals(expected), 'the download has the bytes of its version')
  }
}

export const partBytes = 100

export async function putMultipart({ uploads }: Store, key: string, bytes: Uint8Array): Promise<void> {
  const upload = await uploads.create(bucket, key)
  const parts = Array.from({ length: bytes.length / partBytes }, (_, i) =>
    uploads.putPart(upload, i + 1, bytes.subarray(i * partBytes, (i + 1) * partBytes), { replicas: 1 }),
  )
  await uploads.complete(upload, await Promise.all(parts))
}

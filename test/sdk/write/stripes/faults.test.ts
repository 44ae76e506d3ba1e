/** Puts and uploads that meet a hung, slow or full disk, and those that fail (erasure rule 19). */

import { expect } from 'chai'
import { ParityMemory } from '../../../../src/sdk/body/parity-memory.ts'
import type { Store } from '../../../../src/sdk/api/types.ts'
import { ByteBudget } from '../../../../src/sdk/call/byte-budget.ts'
import type { SimDevice } from '../../../../src/sim/world/disk.ts'
import { assertContent, untilStored } from '../../../meta/control/erasure/kit.ts'
import { bucket, chunkBytes, type StripeCluster } from '../../../support/stripes.ts'
import { onCoded, streamOf } from './kit.ts'

const bodyBytes = 16 * chunkBytes

const faults: Record<string, (device: SimDevice) => void> = {
  hung: (device) => device.stall(3_600_000),
  slow: (device) => {
    const work = device.work.bind(device)
    device.work = (...args) => {
      if (device.faulted) device.stall(3000)
      return work(...args)
    }
  },
  full: (device) => device.fill(0),
}

/** Stores the bytes as one body or as two parts. `before` is called in the middle of the first. */
async function store({ store: client }: StripeCluster, key: string, bytes: Uint8Array, before?: () => void) {
  const body = streamOf(bytes.subarray(0, bodyBytes), chunkBytes, (at) => at === 6 * chunkBytes && before?.())
  if (bytes.length === bodyBytes) return await client.put(bucket, key, body, { size: bodyBytes })
  const upload = await client.uploads.create(bucket, key)
  const bodies = [body, bytes.subarray(bodyBytes)]
  const parts = await Promise.all(
    bodies.map((one, i) => client.uploads.putPart(upload, i + 1, one, { size: bodyBytes })),
  )
  return await client.uploads.complete(upload, parts, { partBytesMin: 0 })
}

describe('a writer that encodes', () => {
  for (const [what, strike] of Object.entries(faults)) {
    for (const parts of [1, 2]) {
      it(
        `finishes ${parts === 1 ? 'puts' : 'uploads'} soon despite a ${what} disk, and they end up coded`,
        onCoded({}, async (cluster) => {
          const node = cluster.node('s2')
          const { device } = node.disks[0]!
          const objects = [0, 1, 2].map(() => cluster.content(parts * bodyBytes))
          for (const [i, bytes] of objects.entries()) {
            const startMs = cluster.world.nowMs
            await store(cluster, `${i}`, bytes, () => {
              device.faulted = true
              if (i === 0) strike(device)
            })
            expect(cluster.world.nowMs - startMs, `the time of put ${i}`).to.be.below(i === 0 ? 3000 : 1000)
            await assertContent(cluster.store, `${i}`, bytes)
          }
          node.crash()
          device.heal()
          node.start()
          await cluster.ready()
          await cluster.store.close()
          await cluster.converted()
          await untilStored(cluster, objects.length * parts * 24)
          cluster.node('s1').crash()
          const reader = cluster.client('reader')
          for (const [i, bytes] of objects.entries()) await assertContent(reader, `${i}`, bytes)
        }),
      )
    }
  }

  /** Resolves to the bytes that `work` has taken from any budget and not returned. */
  async function bytesKeptBy(work: () => Promise<void>): Promise<number> {
    /* oxlint-disable typescript/unbound-method */
    const [{ take, tryTake, release }, { reserve }] = [ByteBudget.prototype, ParityMemory.prototype]
    /* oxlint-enable typescript/unbound-method */
    let kept = 0
    ByteBudget.prototype.take = async function (bytes, signal) {
      await take.call(this, bytes, signal)
      kept += bytes
    }
    ByteBudget.prototype.tryTake = function (bytes) {
      const isTaken = tryTake.call(this, bytes)
      if (isTaken) kept += bytes
      return isTaken
    }
    ByteBudget.prototype.release = function (bytes) {
      kept -= bytes
      release.call(this, bytes)
    }
    ParityMemory.prototype.reserve = async function (bytes, ...rest) {
      const free = await reserve.call(this, bytes, ...rest)
      if (free === undefined) return undefined
      kept += bytes
      return () => {
        kept -= bytes
        free()
      }
    }
    try {
      await work()
      return kept
    } finally {
      Object.assign(ByteBudget.prototype, { take, tryTake, release })
      ParityMemory.prototype.reserve = reserve
    }
  }

  const endings: Record<string, (cluster: StripeCluster, abort: AbortController) => void> = {
    succeeds: () => undefined,
    'is aborted': (_, abort) => abort.abort(),
    'has a body that fails': () => {
      throw new Error('the body fails')
    },
    'loses a machine': (cluster) => cluster.node('s1').crash(),
    'is aborted while it falls back to replicas': (cluster, abort) => {
      cluster.node('s1').crash()
      cluster.onLog = ({ event }) => event === 'stripe is stored as replicas' && abort.abort()
    },
    'loses all machines': (cluster) => {
      for (const storage of cluster.storages) storage.crash()
    },
  }

  async function putUntil(
    cluster: StripeCluster,
    client: Store,
    size: number | undefined,
    offset: number,
    end: (typeof endings)[string],
  ) {
    const abort = new AbortController()
    const body = streamOf(cluster.content(8 * chunkBytes), chunkBytes, (at) => at === offset && end(cluster, abort))
    const put = client.put(bucket, 'a', body, { size, signal: abort.signal })
    const code = await put.then(
      () => 'OK',
      (error: { code: string }) => error.code,
    )
    expect(code).not.to.equal('INTERNAL')
    await client.close()
  }

  for (const [what, end] of Object.entries(endings)) {
    it(
      `returns all its memory after a put that ${what}`,
      onCoded({}, async (cluster) => {
        for (const chunks of [3, 4, 8]) {
          for (const size of [8 * chunkBytes, undefined]) {
            const client = cluster.client(`c${chunks}-${size}`, { retryMs: 2000 }, { stripeBytesMin: chunkBytes })
            const kept = await bytesKeptBy(() => putUntil(cluster, client, size, chunks * chunkBytes, end))
            expect(kept, `after ${chunks} chunks of ${size ?? 'unknown'} bytes`).to.equal(0)
            for (const storage of cluster.storages) if (!storage.host.alive) storage.start()
            await cluster.ready()
          }
        }
      }),
    )
  }
})

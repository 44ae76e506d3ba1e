/** What the leader converts, when, and onto which nodes. */

import assert from 'node:assert/strict'
import type { MetaConfig } from '../../../../src/config/types.ts'
import { StoreError } from '../../../../src/model/errors.ts'
import { bucket, chunkBytes, onStripes, type StripeCluster } from '../../../support/stripes.ts'
import {
  assertContent,
  assertSpread,
  atStep,
  type Step,
  stored,
  untilBlocked,
  untilStored,
  widths,
  withSteps,
} from './kit.ts'

/** Waits without a survey, which would wake the conversion. */
function untilStripes(cluster: StripeCluster, count: number, forMs: number): Promise<void> {
  return cluster.until(`${count} stripes exist`, async () => (await cluster.stripes()).length === count, forMs)
}

async function putParts(cluster: StripeCluster, key: string, parts: number, chunks: number): Promise<Uint8Array> {
  const { uploads } = cluster.store
  const upload = await uploads.create(bucket, key)
  const bodies = Array.from({ length: parts }, () => cluster.content(chunks * chunkBytes))
  const entries = []
  // The numbers span two groups of the part table.
  for (const [i, body] of bodies.entries()) entries.push(await uploads.putPart(upload, 60 + i, body))
  await uploads.complete(upload, entries, { partBytesMin: 1 })
  return Buffer.concat(bodies)
}

describe('conversion to stripes', () => {
  it(
    'converts current objects and old versions, and says what it skips',
    onStripes({}, async (cluster) => {
      await cluster.store.buckets.configure(bucket, { versioning: 'Enabled' })
      await cluster.put('a', 4)
      const bytes = await cluster.put('a', 7.5)
      await cluster.put('gone', 4)
      await cluster.store.delete(bucket, 'gone')
      await cluster.put('small', 1)
      await cluster.put('four', 4, { replicas: 4 })
      await cluster.put('one', 2, { replicas: 1 })
      const stripes = await cluster.convert()
      assert.deepEqual(widths(stripes), ['4+2', '4+2', '4+2', '4+2'])
      assertSpread(cluster, stripes)
      await assertContent(cluster.store, 'a', bytes)
      assert.deepEqual((await cluster.survey()).skipped, [
        { reason: 'more-replicas', objects: 1, bytes: 4 * chunkBytes },
        { reason: 'no-saving', objects: 1, bytes: 2 * chunkBytes },
        { reason: 'too-small', objects: 1, bytes: chunkBytes },
      ])
    }),
  )

  it(
    'waits for room on full disks, and counts what compaction can free',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 4)
      const ignore = (): void => undefined
      const report = (field: 'freeForNewBytes' | 'compactableBytes', bytes: number): void => {
        for (const disk of cluster.leadership.topology.disks.values())
          Object.defineProperty(disk, field, { get: () => bytes, set: ignore })
      }
      report('freeForNewBytes', chunkBytes / 2)
      const converting = cluster.convert()
      await untilBlocked(cluster, /room for a stripe/)
      report('compactableBytes', 16 * 2 ** 30)
      assert.deepEqual(widths(await converting), ['4+2'])
    }),
  )

  it(
    'groups the chunks of a multipart object across parts, by length',
    onStripes({}, async (cluster) => {
      const bytes = await putParts(cluster, 'parts', 8, 1.25)
      const stripes = await cluster.convert()
      const space = stripes.flatMap(({ members }) => members).reduce((sum, { chunk }) => sum + (chunk?.length ?? 0), 0)
      assert.equal((await cluster.survey()).skipped.length, 0)
      assert.ok(space > 1.5 * bytes.length && space < 1.51 * bytes.length, `${space / bytes.length}`)
      for (const node of ['s1', 's2']) cluster.node(node).crash()
      await assertContent(cluster.store, 'parts', bytes)
    }),
  )

  it(
    'finds an object behind many others',
    onStripes({}, async (cluster) => {
      const puts = Array.from({ length: 130 }, (_, i) => cluster.store.put(bucket, `a${i}`, new Uint8Array(0)))
      await Promise.all(puts)
      await cluster.put('z', 4)
      assert.equal((await cluster.convert()).length, 1)
    }),
  )

  it(
    'converts a new object by itself, as soon as it is due',
    onStripes({}, async (cluster) => {
      await cluster.setPolicy('4+2', { afterMs: 3000 })
      await cluster.sleep(2000)
      await cluster.put('a', 4)
      const { pendingBytes, youngBytes, blocked } = await cluster.survey()
      assert.deepEqual([pendingBytes, youngBytes, blocked], [4 * chunkBytes, 4 * chunkBytes, ''])
      await cluster.sleep(1500)
      await cluster.put('b', 4)
      await cluster.sleep(1300)
      assert.equal((await cluster.stripes()).length, 0)
      await untilStripes(cluster, 1, 1000)
      await untilStripes(cluster, 2, 2500)
    }),
  )

  it(
    'reads and sends nothing when all is converted, and gives up its lease',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 4)
      await cluster.store.close()
      await cluster.convert()
      const { queries } = cluster.leadership.context
      await cluster.until('no lease is left', async () => (await queries.leases(0, 9)).length === 0, 5000)
      const steps: string[] = []
      queries.objects = () => Promise.resolve((steps.push('walk'), []))
      queries.queuedVersions = () => Promise.resolve((steps.push('queue'), []))
      await withSteps(
        ({ name, body }) => void steps.push(body?.check?.listQuarantined === true ? 'listQuarantined' : name),
        () => cluster.sleep(12_000),
      )
      // These follow each pass of the scrub.
      const periodic = ['digestIds', 'readDigests', 'listQuarantined', 'reconciled', 'noteService']
      assert.deepEqual(
        steps.filter((name) => !periodic.includes(name)),
        [],
      )
    }),
  )

  it(
    'leaves existing stripes when the scheme changes',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 4)
      await cluster.convert('4+2')
      await cluster.setPolicy('3+3')
      await cluster.put('b', 3)
      assert.deepEqual(widths(await cluster.convert('3+3')), ['3+3', '4+2'])
    }),
  )

  it(
    'converts shared chunks only if every copy is in a bucket with a policy',
    onStripes({}, async (cluster) => {
      const { store } = cluster
      for (const name of ['plain', 'coded']) await store.buckets.create(name)
      for (const key of ['a', 'b', 'c']) await cluster.put(key, 4)
      await store.copy({ bucket, key: 'a' }, { bucket, key: 'a2' })
      await store.copy({ bucket, key: 'b' }, { bucket: 'coded', key: 'b' })
      await store.copy({ bucket, key: 'c' }, { bucket: 'plain', key: 'c' })
      await cluster.setPolicy('4+2', { name: 'coded' })
      assert.equal((await cluster.convert()).length, 2)
      assert.deepEqual((await cluster.survey()).skipped, [{ reason: 'shared', objects: 1, bytes: 4 * chunkBytes }])
      await cluster.sleep(2000)
      await store.delete('plain', 'c')
      await untilStripes(cluster, 3, 5000)
    }),
  )

  it(
    'does not count a copy that has gone since the walk saw it',
    onStripes({}, async (cluster) => {
      const { store } = cluster
      await store.buckets.create('plain')
      await cluster.put('a', 4)
      await store.copy({ bucket, key: 'a' }, { bucket, key: 'a2' })
      await cluster.setPolicy('4+2', { afterMs: 2000 })
      assert.equal((await cluster.survey()).youngBytes, 4 * chunkBytes)
      await store.delete(bucket, 'a2')
      await store.copy({ bucket, key: 'a' }, { bucket: 'plain', key: 'a' })
      await cluster.sleep(3000)
      assert.equal((await cluster.convert()).length, 0)
    }),
  )
})

describe('the keepers of a conversion', () => {
  const clusters = {
    'one zone': [{ zones: 1 }, 3, '4+2'],
    'two disks a node and two replicas': [{ disksPerNode: 2 }, 2, '4+2'],
    'uneven zones': [{ zones: ['a', 'a', 'b', 'b', 'c', 'd'] }, 3, '4+2'],
    'zones that are too uneven for the full width': [{ zones: ['a', 'a', 'a', 'b', 'b', 'c'] }, 3, '3+2'],
  } as const
  for (const [name, [options, replicas, width]] of Object.entries(clusters)) {
    it(
      `exist on six nodes with ${name}`,
      onStripes(options, async (cluster) => {
        await cluster.put('a', 24, { replicas })
        const stripes = await cluster.convert()
        assert.deepEqual([...new Set(widths(stripes))], [width])
        assert.equal(
          stripes.reduce((sum, { k }) => sum + k, 0),
          24,
        )
        assertSpread(cluster, stripes)
      }),
    )
  }

  it(
    'get a further copy if the data was written to three nodes',
    onStripes({ nodes: 3 }, async (cluster) => {
      const bytes = await cluster.put('a', 16)
      await cluster.setPolicy('4+2')
      await untilBlocked(cluster, /4\+2 needs 6 healthy nodes, and the cluster has 3/)
      for (const zone of ['z1', 'z2', 'z3']) cluster.addNode(zone)
      let copies = 0
      const stripes = await withSteps(
        ({ name }) => void (copies += Number(name === 'copy')),
        () => cluster.convert(),
      )
      assert.deepEqual([stripes.length, copies], [4, 4])
      assertSpread(cluster, stripes)
      await untilStored(cluster, 24)
      await assertContent(cluster.store, 'a', bytes)
    }),
  )

  it(
    'are balanced, and avoid a draining node',
    onStripes({ nodes: 10, zones: 1 }, async (cluster) => {
      await cluster.put('a', 48)
      await cluster.store.admin.nodes.drain('s10')
      await cluster.convert()
      await untilStored(cluster, 72)
      const counts = cluster.storages.map(({ disks }) => disks[0]?.intactIds().length ?? 0)
      assert.equal(counts.pop(), 0)
      assert.ok(Math.max(...counts) - Math.min(...counts) <= 2, counts.join())
    }),
  )
})

describe('conversion and repair', () => {
  it(
    'waits while repair is paused',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 4)
      await cluster.store.admin.repair.pause()
      await cluster.setPolicy('4+2')
      await cluster.sleep(2000)
      assert.match((await cluster.survey()).blocked, /paused repair/)
      await cluster.store.admin.repair.resume()
      await untilStripes(cluster, 1, 2000)
    }),
  )

  it(
    'waits for under-replicated chunks',
    onStripes({ nodes: 7, zones: 1 }, async (cluster) => {
      await cluster.put('a', 12)
      await cluster.sleep(1500)
      cluster.node('s1').crash()
      await cluster.until('chunks are short', () => cluster.leadership.repair.short > 0, 5000, 5)
      let short = 0
      const note = ({ name }: { name: string }): void => {
        if (name === 'parity') short += cluster.leadership.repair.short
      }
      await withSteps(note, async () => {
        await cluster.setPolicy('4+2')
        assert.match((await cluster.survey()).blocked, /repair comes first/)
        await cluster.converted()
      })
      assert.equal(short, 0)
    }),
  )

  it(
    'waits for the trim of a surplus replica, which might be the one to keep',
    onStripes({ nodes: 7, zones: 1 }, async (cluster) => {
      await cluster.put('a', 4, { write: 'all' })
      const [node = ''] = cluster.holders(Math.min(...stored(cluster)))
      cluster.node(node).crash()
      await cluster.until('repair has made a replica', () => stored(cluster).length > 12)
      await cluster.until('repair is done', () => cluster.leadership.repair.short === 0)
      const steps: string[] = []
      const delayTrims = async ({ name }: Step): Promise<void> => {
        if (name === 'trim') await cluster.sleep(3000)
        steps.push(name)
      }
      await withSteps(delayTrims, async () => {
        cluster.node(node).start()
        await cluster.ready()
        await cluster.convert()
      })
      assert.deepEqual([...new Set(steps.filter((name) => name === 'trim' || name === 'parity'))], ['trim', 'parity'])
    }),
  )

  it(
    'retries a failed stripe soon, even if the walk over the queue was slow',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 8, { write: 'all' })
      const { queries } = cluster.leadership.context
      const queued = queries.queuedVersions.bind(queries)
      queries.queuedVersions = (...args) => cluster.sleep(1000).then(() => queued(...args))
      const fail = (): never => {
        throw new StoreError('UNAVAILABLE', 'the node is busy')
      }
      await atStep('sealStripe', fail, async () => {
        await cluster.setPolicy('4+2')
        await untilStripes(cluster, 2, 15_000)
      })
    }),
  )

  it(
    'is not held up by chunks that are lost or have no target',
    onStripes({}, async (cluster) => {
      await cluster.put('lost', 5, { write: 'all' })
      const lost = Math.min(...stored(cluster))
      await cluster.put('many', 1, { replicas: 7 })
      for (const { disks } of cluster.storages) disks[0]?.rot(lost)
      const { verifier, topology, repair } = cluster.leadership
      for (const disk of topology.disks.keys()) verifier.report(lost, disk)
      await cluster.until('the chunk is lost', () => repair.lost.size === 1)
      await cluster.setPolicy('4+2')
      await untilStripes(cluster, 1, 15_000)
      const { pendingBytes, blocked } = await cluster.survey()
      assert.deepEqual([pendingBytes, blocked], [chunkBytes, 'some chunks have no valid replica'])
    }),
  )

  it(
    'stays within the rate that the operator set',
    onStripes({}, async (cluster) => {
      await cluster.put('a', 32)
      await cluster.sleep(1500)
      const rateMax = 1024 * 1024
      await cluster.store.admin.repair.set({ rateMax })
      const startMs = cluster.world.nowMs
      await cluster.convert()
      // Each of the two parity chunks and the proof reads as many bytes as the stripe has data.
      const seconds = (3 * 32 * chunkBytes) / rateMax
      assert.ok(cluster.world.nowMs - startMs > (seconds - 1.5) * 1000, `${cluster.world.nowMs - startMs} ms`)
    }),
  )

  const config = (base: MetaConfig): MetaConfig => ({ ...base, placement: { ...base.placement, scatterWidth: 2 } })
  it(
    'converts nothing with a scatter width',
    onStripes({ config }, async (cluster) => {
      await cluster.put('a', 4)
      await cluster.setPolicy('4+2')
      await cluster.sleep(2500)
      assert.match((await cluster.survey()).blocked, /--scatter-width/)
    }),
  )
})

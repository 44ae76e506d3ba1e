/** Runs that take long enough for the cluster to change under them. */

import assert from 'node:assert/strict'
import type { RunProgress } from '../../../src/archive/run/types.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { NetClient } from '../../../src/ports/net.ts'
import type { holdfast } from '../../../src/wire/messages.ts'
import { storedChunks, untilChunks } from '../../meta/control/claims/kit.ts'
import { collect } from '../../sdk/objects/kit.ts'
import { bucket, chunkBytes } from '../../support/stripes.ts'
import { onArchiver } from '../../archive/run/kit.ts'

const minuteMs = 60_000
const discard = async (bytes: AsyncIterable<Uint8Array>): Promise<void> => void (await collect(bytes))

describe('a run in a changing cluster', function () {
  this.timeout(60_000)

  it(
    'archive rule 3: renews its claim, which keeps only the image, also after a restart of meta',
    onArchiver({ nodes: 1, minutesMax: 90 }, async (cluster, archiver) => {
      const a = await cluster.put('a', 2, { replicas: 1 })
      const point = await archiver.runAfterImage(async () => {
        await cluster.put('a', 5, { replicas: 1 })
        await cluster.store.delete(bucket, 'a')
        cluster.metas[0]!.crash()
        cluster.metas[0]!.start()
        await cluster.sleep(75 * minuteMs)
        assert.equal(storedChunks(cluster), 2)
      })
      await archiver.assertHolds(point, [a])
      await untilChunks(cluster, 0, minuteMs)
    }),
  )

  it(
    'counts as no backup, displaces none, and is displaced by none',
    onArchiver({}, async (cluster, archiver) => {
      const { admin, chunks } = cluster.store
      const a = await cluster.put('a', 1)
      const point = await archiver.runAfterImage(async () => {
        const { backup, lastBackup } = await admin.status()
        assert.ok(!backup && !lastBackup)
        await cluster.store.delete(bucket, 'a')
        await cluster.sleep(10_000)
        await admin.backup(discard, { schedule: { machine: 'one', intervalMs: 1000 } })
        await cluster.sleep(minuteMs)
      })
      await archiver.assertHolds(point, [a])
      const { claim } = await admin.backup(async (bytes) => {
        for (let run = 10; run < 50; run++) await chunks.claim(String(run).repeat(16), 'hold')
        await cluster.leadership.claims.backups.begin('f'.repeat(32))
        await discard(bytes)
      })
      await archiver.run()
      assert.equal(claim?.state, 'kept')
      assert.deepEqual((await admin.status()).backup, claim)
    }),
  )

  it(
    'archive rule 3: keeps its packs and takes new images while its claim yields',
    onArchiver({}, async (cluster, archiver) => {
      const { admin, chunks } = cluster.store
      const still = await cluster.put('still', 20)
      let size = 6
      let busy = await cluster.put('busy', size)
      const claim = async (_id: string, step: string): Promise<void> => {
        if (step !== 'narrow' || size === 1) return
        busy = await cluster.put('busy', --size)
        await untilChunks(cluster, 20 + size, minuteMs)
      }
      const point = await archiver.run({ store: { admin, chunks: { ...chunks, claim } } })
      await archiver.assertHolds(point, [still, busy])
      assert.ok(point.sentBytes < 1.1 * still.length)
    }),
  )

  it(
    'ends with a partial point if every image loses a chunk',
    onArchiver({}, async (cluster, archiver) => {
      const { chunks } = cluster.store
      const a = await cluster.put('a', 1)
      let pin = await chunks.put(a)
      const point = await archiver.runAfterImage(async () => {
        await chunks.rm(pin)
        await untilChunks(cluster, 1, 5 * minuteMs)
        pin = await chunks.put(a)
      })
      await archiver.assertHolds(point, [a], 'partial')
    }),
  )

  it(
    'waits for a node that restarts, but not for one that stays away',
    onArchiver({ nodes: 1 }, async (cluster, archiver) => {
      const a = await cluster.put('a', 2, { replicas: 1 })
      cluster.node('s1').crash()
      await archiver.assertHolds(await archiver.run(), [], 'partial')
      const running = archiver.run()
      await cluster.sleep(5 * minuteMs)
      cluster.node('s1').start()
      await archiver.assertHolds(await running, [a])
    }),
  )

  it(
    'continues from its last draft after it was stopped',
    onArchiver({}, async (cluster, archiver) => {
      const a = await cluster.put('a', 8)
      const stop = new AbortController()
      const onProgress = ({ doneBytes }: RunProgress): void => {
        if (doneBytes === 6 * chunkBytes) stop.abort()
      }
      await assert.rejects(archiver.run({ rate: chunkBytes / 100, onProgress, signal: stop.signal }), {
        code: 'CANCELLED',
      })
      const point = await archiver.run()
      await archiver.assertHolds(point, [a])
      assert.ok(point.sentBytes < 5.1 * chunkBytes)
    }),
  )

  const sent: (holdfast.v1.ChunkRequest.$Properties & holdfast.v1.MetaRequest.$Properties)[] = []
  const tapped = (env: Env, host: string): Env => {
    const net = Object.create(env.net) as NetClient
    net.open = (address, method) => {
      const stream = env.net.open(address, method)
      const send = stream.send.bind(stream)
      stream.send = (message, done) => {
        sent.push(message as (typeof sent)[number])
        return send(message, done)
      }
      return stream
    }
    return host === 'c1' ? { ...env, net } : env
  }

  it(
    'locates chunks by the page, and reads them as background traffic',
    onArchiver({ nodes: 1, env: tapped }, async (cluster, archiver) => {
      const content = cluster.content(10)
      await Promise.all(
        Array.from({ length: 600 }, (_, i) => cluster.store.put(bucket, `k${i}`, content, { replicas: 1 })),
      )
      sent.length = 0
      await archiver.assertHolds(
        await archiver.run(),
        Array.from({ length: 600 }, () => content),
      )
      assert.equal(sent.filter(({ get }) => get?.background).length, 600)
      assert.equal(sent.filter(({ locateChunks, statChunk }) => locateChunks ?? statChunk).length, 2)
    }),
  )
})

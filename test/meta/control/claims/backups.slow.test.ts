/** The newest backup keeps the data that it names. */

import assert from 'node:assert/strict'
import type { BackupSummary } from '../../../../src/sdk/api/admin-types.ts'
import { collect } from '../../../sdk/objects/kit.ts'
import { bucket, type StripeCluster } from '../../../support/stripes.ts'
import { assertContent, backUp, restore } from '../erasure/kit.ts'
import { onShortGrace, partBytes, pauseMs, putMultipart, storedChunks, untilChunks } from './kit.ts'

function backUpFor({ store }: StripeCluster, keepMs: number): Promise<BackupSummary> {
  return store.admin.backup(async (bytes) => void (await collect(bytes)), { keepMs })
}

describe('the claim of a backup', () => {
  it(
    'keeps only what the backup names, across a leader change, until the stated time',
    onShortGrace({ metas: 3 }, async (cluster) => {
      const { store } = cluster
      await cluster.put('a', 1)
      await cluster.put('a', 2)
      await putMultipart(store, 'b', cluster.content(4 * partBytes))
      const { claim, index } = await backUpFor(cluster, 60_000)
      const createdMs = claim?.createdMs ?? 0
      assert.deepEqual(claim, {
        state: 'kept',
        index,
        createdMs,
        keptUntilMs: createdMs + 60_000,
        givenUpMs: null,
        replicated: true,
      })
      await cluster.put('a', 8)
      for (const key of ['a', 'b']) await store.delete(bucket, key)
      cluster.leader?.crash()
      await cluster.sleep(55_000)
      assert.equal(storedChunks(cluster), 6)
      assert.deepEqual((await store.admin.status()).backup, claim)
      await untilChunks(cluster, 0)
      assert.equal((await store.admin.status()).backup?.state, 'expired')
    }),
  )

  it(
    'covers a delete during the backup, and is replaced only by a complete backup',
    onShortGrace({}, async (cluster) => {
      const { admin } = cluster.store
      await cluster.put('a', 2)
      const { claim } = await admin.backup(async (bytes) => {
        await collect(bytes)
        await cluster.store.delete(bucket, 'a')
        await cluster.sleep(10_000)
      })
      await assert.rejects(admin.backup(() => Promise.reject(new Error('the disk is full'))))
      assert.equal((await backUpFor(cluster, 0)).claim, null)
      for (let abandoned = 0; abandoned < 10; abandoned++)
        await cluster.leadership.claims.backups.begin(String(abandoned).repeat(32))
      await cluster.sleep(10_000)
      assert.equal(storedChunks(cluster), 2)
      assert.deepEqual((await admin.status()).backup, claim)
      await backUp(cluster)
      await untilChunks(cluster, 0)
    }),
  )

  it(
    'lasts as long as the status says for a machine, however many backups follow',
    onShortGrace({}, async (cluster) => {
      const { store } = cluster
      const schedule = { machine: 'one', intervalMs: 60_000 }
      const promised: number[] = []
      for (let round = 0; round < 24; round++) {
        if (round < 6) await cluster.put('a', 1)
        const { claim } = await store.admin.backup(async (bytes) => void (await collect(bytes)), { schedule })
        assert.deepEqual((await store.admin.status()).backup, claim)
        if (round < 6) promised.push(claim!.keptUntilMs)
        await cluster.sleep(10_000)
        const nowMs = cluster.leadership.context.confirmedMs()
        assert.ok(storedChunks(cluster) >= promised.filter((untilMs) => untilMs > nowMs).length)
      }
      await untilChunks(cluster, 1)
    }),
  )

  const changes: Record<string, (cluster: StripeCluster) => Promise<unknown>> = {
    'was coded': (cluster) => cluster.convert(),
    'moved to other nodes': async (cluster) => {
      for (const old of cluster.storages.slice()) {
        cluster.addNode(old.zone)
        old.crash()
        await cluster.sleep(15_000)
      }
    },
  }
  for (const [change, make] of Object.entries(changes)) {
    it(
      `restores an object that ${change} and was deleted after the backup`,
      onShortGrace({ nodes: 6 }, async (cluster) => {
        const bytes = await cluster.put('a', 4, { write: 'all' })
        const pieces = await backUp(cluster)
        await make(cluster)
        await cluster.store.delete(bucket, 'a')
        await cluster.sleep(pauseMs)
        await restore(cluster, pieces)
        await cluster.sleep(5000)
        const store = cluster.client('c2')
        await assertContent(store, 'a', bytes)
        assert.equal((await store.admin.status()).backup, null)
      }),
    )
  }

  it(
    'rejects a time that is no whole number or too long',
    onShortGrace({}, async (cluster) => {
      for (const keepMs of [-1, 0.5, Number.NaN, 2 ** 40])
        await assert.rejects(backUpFor(cluster, keepMs), { code: 'INVALID_ARGUMENT' })
    }),
  )
})

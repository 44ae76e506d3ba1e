/** What a run sends to the store, and what its point names. */

import assert from 'node:assert/strict'
import { writeMark } from '../../../src/archive/prune/marks.ts'
import type { RunProgress } from '../../../src/archive/run/types.ts'
import { openArchive } from '../../../src/archive/store/open.ts'
import type { Point } from '../../../src/archive/types.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { bucket, chunkBytes } from '../../support/stripes.ts'
import { type Archiver, lose, masterKey, onArchiver } from './kit.ts'

const dayMs = 86_400_000
/** Makes a pack of each chunk. */
const rate = chunkBytes / 10

describe('making a point', () => {
  it(
    'archive rule 1: writes the point last, sends only new chunks, and never deduplicates by root',
    onArchiver({}, async (cluster, archiver) => {
      await archiver.assertHolds(await archiver.run(), [])
      const a = await cluster.put('a', 3.5)
      const first = await archiver.run()
      assert.ok(
        archiver
          .stored('')
          .slice(-2)
          .every((name) => name.startsWith(`points/${first.id}`)),
      )
      await cluster.store.put(bucket, 'same', a)
      const second = await archiver.run()
      assert.ok(second.sentBytes > a.length && second.sentBytes < 1.1 * a.length)
      await archiver.assertHolds(first, [a])
      await archiver.assertHolds(second, [a, a])
      await archiver.assertHolds(await archiver.run(), [a, a])
      assert.equal(archiver.stored('packs/').length, 2)
      assert.equal(archiver.scratch.stored.size, 0)
    }),
  )

  it(
    'archive rule 4: decodes stripes, and sends no parity',
    onArchiver({ nodes: 6 }, async (cluster, archiver) => {
      const a = await cluster.put('a', 8)
      const [stripe] = await cluster.convert()
      for (const [node] of stripe!.nodes.slice(0, 2)) cluster.node(node!).crash()
      const point = await archiver.run()
      await archiver.assertHolds(point, [a])
      assert.ok(point.sentBytes < 1.1 * a.length)
    }),
  )

  it(
    'archive rule 3: is partial with the names of lost objects, unless an earlier point holds them',
    onArchiver({}, async (cluster, archiver) => {
      const held = await cluster.put('held', 1)
      await archiver.run()
      await archiver.assertHolds(await archiver.run({ excluded: [bucket] }), [])
      await cluster.put('lost', 2)
      const intact = await cluster.put('intact', 1)
      for (const key of ['held', 'lost']) await lose(cluster, key)
      const point = await archiver.run()
      await archiver.assertHolds(point, [held, intact], 'partial')
      assert.deepEqual(
        point.affected.names.map(({ key }) => key),
        ['lost'],
      )
      assert.ok(point.tookMs < 60_000, 'it does not wait for lost chunks')
    }),
  )

  it(
    'archive rule 5: rewrites a half-dead pack, also the chunks that only the archive has',
    onArchiver({}, async (cluster, archiver) => {
      const kept = [await cluster.put('a', 1), await cluster.put('lost', 1)]
      for (const key of ['b', 'c']) await cluster.put(key, 1)
      await archiver.run()
      await cluster.store.delete(bucket, 'b')
      await archiver.run()
      await cluster.store.delete(bucket, 'c')
      await archiver.run()
      const [pack, ...others] = archiver.stored('packs/')
      assert.deepEqual(others, [])
      await lose(cluster, 'lost')
      const point = await archiver.run()
      archiver.files.stored.delete(pack!)
      await archiver.assertHolds(point, kept)
    }),
  )

  for (const fault of ['marked', 'damaged', 'unreadable']) {
    it(
      `archive rule 5: names no ${fault} file`,
      onArchiver({}, async (cluster, archiver) => {
        const a = await cluster.put('a', 2)
        const names = await archiver.named(await archiver.run())
        if (fault === 'marked') await writeMark(archiver.env, archiver.open(), names, { confirmedMs: 0, storeMs: 0 })
        if (fault === 'unreadable')
          for (const name of archiver.stored('tables/')) archiver.files.stored.get(name)!.bytes.fill(0)
        const point = await archiver.run({ damaged: fault === 'damaged' ? names : [] })
        assert.deepEqual(
          (await archiver.named(point)).filter((name) => names.includes(name)),
          [],
        )
        await archiver.assertHolds(point, [a])
      }),
    )
  }

  it(
    'sends again what is gone from the store or cut short, and reports it',
    onArchiver({}, async (cluster, archiver) => {
      const contents: Uint8Array[] = []
      for (const key of ['a', 'b', 'c']) {
        contents.push(await cluster.put(key, 1))
        await archiver.run()
      }
      const { env, files } = archiver
      const [gone = '', short = ''] = archiver.stored('packs/')
      files.stored.delete(gone)
      files.stored.get(short)!.bytes = new Uint8Array(100)
      const reported = new Set<string>()
      const archive = openArchive(env, { files, masterKeys: [masterKey], onDamage: (name) => reported.add(name) })
      await archiver.assertHolds(await archiver.run({ archive }), contents)
      assert.deepEqual(reported, new Set([gone, short]))
    }),
  )

  it(
    "archive rule 2: inherits only what the point's key opens, and never starts again for lack of a key",
    onArchiver({}, async (cluster, archiver) => {
      const newer = cluster.content(32)
      const a = await cluster.put('a', 2)
      await archiver.run()
      await archiver.switchKey(masterKey, newer)
      await assert.rejects(archiver.run({ archive: archiver.open([newer]) }), /need the master key with the check/)
      const b = await cluster.put('b', 1)
      assert.ok((await archiver.run({ archive: archiver.open([masterKey, newer]) })).sentBytes < a.length)
      await archiver.switchKey(newer, masterKey)
      const point = await archiver.run({ archive: archiver.open([masterKey, newer]) })
      await archiver.assertHolds(point, [a, b])
      for (const file of await archiver.open().tableFiles(point))
        assert.equal(file.keyCheck, point.image.masterKeyCheck)
    }),
  )

  it(
    'is ordered after the points whose key it lacks',
    onArchiver({}, async (cluster, archiver) => {
      const newer = cluster.content(32)
      const archive = archiver.open([masterKey, newer])
      await archiver.run()
      await archiver.switchKey(masterKey, newer)
      for (let run = 0; run < 2; run++) await archiver.run({ archive })
      await archiver.switchKey(newer, masterKey)
      const { id } = await archiver.run()
      assert.equal((await archive.points()).points.at(-1)?.id, id)
    }),
  )

  it(
    'writes neither point nor draft without the lease',
    onArchiver({}, async (cluster, archiver) => {
      await cluster.put('a', 1)
      await assert.rejects(archiver.run({ confirmLease: () => Promise.reject(new Error('no lease')) }), /no lease/)
      assert.deepEqual(await archiver.states(), [])
    }),
  )

  it(
    'keeps its packs when the store is full, and reports its progress at its rate',
    onArchiver({}, async (cluster, archiver) => {
      const a = await cluster.put('a', 6)
      archiver.files.before = (call, name) => {
        if (call === 'put' && name.startsWith('packs/') && archiver.stored('packs/').length === 3)
          throw new StoreError('NO_SPACE', 'the store is full')
      }
      await assert.rejects(archiver.run({ rate }), /the store is full/)
      assert.deepEqual(await archiver.states(), ['draft'])
      archiver.files.before = () => undefined
      const reports: RunProgress[] = []
      const point = await archiver.run({ rate, onProgress: (progress) => reports.push(progress) })
      await archiver.assertHolds(point, [a])
      assert.deepEqual(await archiver.states(), ['complete'])
      assert.deepEqual([...new Set(reports.map(({ doneBytes }) => doneBytes / chunkBytes))], [0, 1, 2, 3])
      assert.equal(reports.at(-1)?.totalBytes, 3 * chunkBytes)
      assert.ok(point.tookMs >= 30_000 && point.tookMs < 33_000, `${point.tookMs} ms`)
    }),
  )
})

describe('the locks of a point', () => {
  const lockMs = 8 * dayMs

  async function assertLocked(archiver: Archiver, point: Point): Promise<void> {
    assert.ok(point.lockedUntilMs >= archiver.storeMs + lockMs)
    for (const name of await archiver.named(point)) {
      const { lockedUntilMs } = archiver.files.stored.get(name)!
      assert.ok(lockedUntilMs >= point.lockedUntilMs && lockedUntilMs < archiver.storeMs + 1.3 * lockMs, name)
    }
  }

  it(
    "archive rule 7: cover every file in use by the store's clock, and are seldom extended",
    onArchiver({}, async (cluster, archiver) => {
      await cluster.put('before', 1)
      await archiver.run()
      const extended = new Set<number>()
      for (let run = 0; run < 7; run++) {
        archiver.files.before = (call) => void (call === 'lock' && extended.add(run))
        await cluster.put(`new${run}`, 0.1)
        await assertLocked(archiver, await archiver.run({ lockMs }))
        archiver.storeMs += 0.9 * dayMs
      }
      assert.deepEqual([...extended], [0, 3, 6])
    }),
  )

  it(
    'archive rule 7: count from the end of a long run, and a pack that has vanished is sent again',
    onArchiver({}, async (cluster, archiver) => {
      const a = await cluster.put('a', 1)
      await archiver.run({ lockMs })
      const [vanishing = ''] = archiver.stored('packs/')
      const b = await cluster.put('b', 1)
      archiver.files.before = (call, name) => {
        if (call === 'put') archiver.files.stored.delete(vanishing)
        if (call === 'put' && name.startsWith('packs/')) archiver.storeMs += 20 * dayMs
      }
      const point = await archiver.run({ lockMs })
      await assertLocked(archiver, point)
      await archiver.assertHolds(point, [a, b])
      assert.deepEqual(await archiver.states(), ['complete', 'complete'])
    }),
  )
})

/** Long work shows progress, continues after an election, and ends only for lack of progress (scale rule 10). */

import assert from 'node:assert/strict'
import { expect } from 'chai'
import { fromUtf8 } from '../../../../src/base/bytes.ts'
import { lifecyclePassRecord, workKeys } from '../../../../src/core/meta/work/schema.ts'
import type { WorkProgress } from '../../../../src/model/tasks/progress.ts'
import { bucket, onStripes } from '../../../support/stripes.ts'
import { elect, intercept, three, workOf } from './kit.ts'
import { showFsck } from '../../../../src/cli/admin/fsck.ts'

describe('long work across an election', () => {
  it(
    'continues a lifecycle pass at its cursor, and repeats none that has ended',
    onStripes(three, async (c) => {
      await c.store.buckets.configure(bucket, { versioning: 'Enabled' })
      for (let round = 0; round < 4; round++)
        await Promise.all(Array.from({ length: 100 }, (_, i) => c.store.put(bucket, `k${100 + i}`, '')))
      const pass = () => c.get(workKeys.lifecycle(bucket), lifecyclePassRecord)
      const starts: unknown[] = []
      const watch = (): void => intercept(c, 'history', (_bucket, _prefix, from) => starts.push(fromUtf8(from)))
      intercept(c, 'history', () => c.sleep(5000))
      await c.store.buckets.configure(bucket, {
        lifecycle: [{ id: 'a', enabled: true, filter: {}, noncurrentDays: 9 }],
      })
      await c.until('the cursor is saved', () => pass() !== undefined)
      await elect(c)
      watch()
      await c.until('the pass has ended', () => pass()?.cursor === undefined)
      // The first step has ended among the versions of this key.
      expect(starts[0]).to.equal('k142')
      expect(starts.splice(0)).to.have.length(2)
      await c.sleep(2000)
      await elect(c)
      watch()
      await c.sleep(12_000)
      expect(starts).to.eql([])
    }),
  )

  it(
    'continues fsck, also after longer without a leader than a short call waits',
    onStripes(three, async (c) => {
      await Promise.all(Array.from({ length: 100 }, (_, i) => c.store.put(bucket, `k${i}`, 'text', { write: 'all' })))
      const seen: WorkProgress[] = []
      const onWork = async (progress: WorkProgress): Promise<void> => {
        if (seen.push(progress) > 1) return
        for (const meta of c.metas) meta.crash()
        await c.sleep(40_000)
        c.world.after(30_000, 'test', undefined, () => c.metas.forEach((meta) => meta.start()))
      }
      expect(await c.store.admin.fsck({ deep: true, onWork })).to.include({ chunks: 100, objects: 100, lost: 0 })
      expect(seen.slice(0, 3).map(({ done, total }) => `${done}/${total}`)).to.eql(['192/400', '384/400', '400/400'])
      expect(seen[1]?.secondsLeft).to.be.within(5, 8)
    }),
  )

  it(
    'keeps the pass of a scrub',
    onStripes(three, async (c) => {
      const { scrub } = c.store.admin
      await c.put('a', 4, { write: 'all' })
      await scrub.start()
      await scrub.pause()
      await c.sleep(3000)
      const positions = async () => (await scrub.status()).disks.map(({ pass, scannedBytes }) => [pass, scannedBytes])
      const before = await positions()
      await elect(c)
      await c.sleep(5000)
      expect(await positions())
        .to.have.length(3)
        .and.eql(before)
    }),
  )
})

describe('the check before a drain', () => {
  const options = { ...three, metas: 1, nodes: 2, disksPerNode: 4 }

  it(
    'outlasts the timeout of a call while it advances, but not that of the caller',
    onStripes(options, async (c) => {
      await c.sleep(2000)
      intercept(c, 'diskChunks', () => c.sleep(20_000))
      const startMs = c.world.nowMs
      const drained = c.store.admin.nodes.drain('s1', { force: true })
      await c.sleep(45_000)
      expect(await workOf(c, 'check')).to.include({ subject: 'replicas on s1' })
      const limited = assert.rejects(c.store.admin.nodes.drain('s2', { timeoutMs: 30_000 }), { code: 'TIMEOUT' })
      expect(await drained).to.include({ done: true })
      expect(c.world.nowMs - startMs, 'one page for each disk').to.be.within(80_000, 85_000)
      await limited
    }),
  )

  it(
    'times out when it stops advancing',
    onStripes({ ...options, disksPerNode: 1 }, async (c) => {
      intercept(c, 'diskChunks', () => new Promise(() => undefined))
      await assert.rejects(c.store.admin.nodes.drain('s1'), /not done within/)
    }),
  )
})

describe('the recount of fsck', () => {
  it(
    'reports summaries that differ from the records, also after an election (scale rule 5)',
    onStripes(three, async (c) => {
      await c.put('a', 3, { write: 'all' })
      const isReady = (): boolean => c.leadership.context.points.summaries().phase === 'ready'
      await c.until('the summaries are built', isReady)
      expect(await c.store.admin.fsck()).not.to.have.property('badSummaries')
      const { term } = c.leadership.context
      const onWork = async ({ subject }: WorkProgress): Promise<void> => {
        if (subject !== 'recount the summaries' || c.leadership.context.term > term) return
        await elect(c)
        // The new leader finds one chunk record fewer than it has counted.
        const { context } = c.leadership
        const state = await context.snapshot()
        const entries: typeof state.entries = async (range) =>
          (await state.entries(range)).filter(({ key }, at) => at > 0 || key[0] !== 'c'.charCodeAt(0))
        context.snapshot = async () => ({ ...state, entries })
      }
      const found = await c.store.admin.fsck({ onWork })
      expect(found).to.include({ verdict: 'corrupt', lost: 0, chunks: 3 })
      expect(showFsck(found)).to.match(/nothing is lost.*summary has 3 .* records have 2 /s)
    }),
  )
})

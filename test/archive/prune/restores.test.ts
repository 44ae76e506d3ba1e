/** Pruning beside a restore on another cluster, and of a point that cannot be finished. */

import assert from 'node:assert/strict'
import { keepingPoint, renewRestoreNote } from '../../../src/archive/restore/restore-notes.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { dayMs, hourMs, TestArchive } from './kit.ts'

describe('archive pruning beside a restore', () => {
  let site: TestArchive
  const note = (afterMs = 0) => ({ files: site.files, pointId: 'p1', holder: 'h', onFailure: assert.fail, afterMs })

  beforeEach(async () => {
    site = new TestArchive()
    for (let points = 0; points < 2; points++) await site.point([await site.pack()])
  })

  it('archive rule 6: keeps the point of a running restore, for as long as that runs', async () => {
    let renew = (): void => assert.fail('no timer is set')
    const after = (_ms: number, fire: () => void) => ((renew = fire), { cancel: () => undefined })
    await keepingPoint({ ...site.env, clock: { ...site.env.clock, after } }, note(), async () => {
      for (let day = 0; day < 9; day++) {
        await site.pruneFully()
        renew()
      }
      assert.deepEqual(await site.wholePoints(), ['p1', 'p2'])
    })
    await site.prune()
    assert.deepEqual([await site.wholePoints(), site.names('restores/')], [['p2'], []])
  })

  it('archive rule 6: keeps the point of a restore that begins during the pass', async () => {
    site.files.before = (call, name) =>
      call === 'list' && name === 'packs/' ? renewRestoreNote(site.env, note()) : undefined
    await site.prune()
    assert.deepEqual(await site.wholePoints(), ['p1', 'p2'])
  })

  it('keeps the point of a failed restore for a week', async () => {
    await assert.rejects(keepingPoint(site.env, note(), () => Promise.reject(new Error('stopped'))))
    site.pass(6 * dayMs)
    assert.equal((await site.prune()).removedPoints, 0)
    site.pass(dayMs)
    assert.deepEqual([(await site.prune()).removedPoints, site.names('restores/')], [1, []])
  })

  it('is not told of a short restore, or of one whose key cannot write', async () => {
    const causes: string[] = []
    site.files.before = (call) =>
      call === 'put' ? Promise.reject(new StoreError('PERMISSION_DENIED', 'no')) : undefined
    for (const afterMs of [hourMs, 0]) {
      const options = { ...note(afterMs), onFailure: (cause: string) => void causes.push(`${afterMs} ${cause}`) }
      assert.equal(await keepingPoint(site.env, options, async () => 'restored'), 'restored')
    }
    assert.deepEqual(causes, ['0 no'])
  })
})

describe('pruning of an unfinished point', () => {
  it('empties a store that the first point has filled', async () => {
    const site = new TestArchive()
    await site.point([await site.pack()], { state: 'draft' })
    await site.pack()
    site.files.before = (call) => (call === 'put' ? Promise.reject(new StoreError('NO_SPACE', 'full')) : undefined)
    assert.equal((await site.prune({ discards: 'first' })).stopped, undefined)
    assert.deepEqual(site.names(), [])
  })

  it('archive rule 5: frees only its own files at once', async () => {
    const site = new TestArchive()
    const [expired, shared] = [await site.pack(), await site.pack()]
    for (const packs of [[expired], [shared]]) await site.point(packs)
    site.pass(hourMs)
    const sent = await site.pack()
    await site.point([shared, sent], { state: 'draft' })
    await site.prune({ discards: 'next' })
    assert.deepEqual([await site.wholePoints(), site.has(sent), site.has(expired)], [['p2'], false, true])
  })

  it('archive rule 5: deletes nothing if the files are locked, or if finished points have vanished', async () => {
    const site = new TestArchive()
    const pack = await site.pack()
    assert.match((await site.prune({ discards: 'next' })).stopped ?? '', /lists no point/)
    await site.point([pack], { state: 'draft', lockedUntilMs: site.storeMs + dayMs })
    assert.match((await site.prune({ discards: 'first' })).stopped ?? '', /locked/)
    assert.deepEqual(await site.wholePoints(), ['p1'])
  })
})

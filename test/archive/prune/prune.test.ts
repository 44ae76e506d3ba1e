/** What a pass of pruning deletes, and what stops it. */

import assert from 'node:assert/strict'
import { markedFiles } from '../../../src/archive/prune/marks.ts'
import type { FileRef } from '../../../src/archive/types.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { dayMs, hourMs, TestArchive } from './kit.ts'

describe('archive pruning', () => {
  let site: TestArchive
  /** Only in p1, in both points, and only in p2. */
  let old: FileRef, shared: FileRef, fresh: FileRef

  beforeEach(async () => {
    site = new TestArchive()
    ;[old, shared, fresh] = [await site.pack(), await site.pack(), await site.pack()]
    await site.point([old, shared])
    await site.point([shared, fresh])
  })

  function damage(prefix: string): void {
    for (const name of site.names(prefix)) site.files.stored.get(name)?.bytes.fill(7, 20, 30)
  }

  it('archive rule 5: marks a pack, and deletes it when a day has passed by both clocks', async () => {
    assert.equal((await site.prune()).removedPoints, 1)
    assert.ok((await markedFiles(site.open())).has(old.name))
    site.pass(dayMs - 1)
    for (const clock of ['confirmedMs', 'storeMs'] as const) {
      site[clock] += 400 * dayMs
      const { removedFiles, markedFiles: marked } = await site.prune()
      assert.deepEqual([removedFiles, marked], [0, 0])
      site[clock] -= 400 * dayMs
    }
    site.pass(1)
    await site.prune()
    assert.deepEqual([site.has(old), site.names('marks/'), await site.wholePoints()], [false, [], ['p2']])
  })

  it('archive rule 5: a marked pack that a late point names stays, and stays marked', async () => {
    await site.prune()
    await site.point([old])
    await site.pruneFully()
    assert.deepEqual(await site.wholePoints(), ['p3'])
    assert.ok((await markedFiles(site.open())).has(old.name))
  })

  it('archive rule 10: keeps the first whole point of a period beside a damaged one', async () => {
    await site.point([])
    const damagedPoints = { count: 1, ranges: [[1, 1]] } as const
    await site.prune({ keep: [{ periodMs: dayMs, forMs: 30 * dayMs }], damagedPoints })
    assert.deepEqual(await site.wholePoints(), ['p1', 'p2', 'p3'])
  })

  it('marks a file again if its mark is damaged or dated in the future', async () => {
    await site.prune()
    damage('marks/')
    await site.prune({ confirmedMs: site.confirmedMs + 9000 * dayMs })
    await site.pruneFully()
    assert.deepEqual([site.has(old), site.names('marks/')], [false, []])
  })

  it('archive rule 6: keeps a rehearsed point, and one that a get starts to read during the pass', async () => {
    await site.point([])
    const protectedIds = new Set(['p1'])
    await site.pruneFully({ protectedIds, confirmLease: async () => void protectedIds.add('p2') })
    assert.deepEqual([await site.wholePoints(), site.names('marks/')], [['p1', 'p2', 'p3'], []])
  })

  it('archive rule 6: keeps the files of a point that the store has locked, and deletes a locked pack later', async () => {
    const orphan = await site.pack(site.storeMs + 2 * dayMs)
    await site.files.lock('points/p1.point', site.storeMs + 2 * dayMs)
    await site.pruneFully()
    assert.deepEqual([await site.wholePoints(), site.has(orphan)], [['p1', 'p2'], true])
    site.pass(dayMs)
    await site.pruneFully()
    assert.deepEqual([site.has(old), site.has(orphan)], [false, false])
  })

  it('archive rule 6: reports a missing pack, and keeps the newest point that lacks none', async () => {
    site.files.stored.delete(fresh.name)
    const { missingFiles, stopped } = await site.pruneFully()
    assert.deepEqual([missingFiles, stopped, site.has(old)], [[fresh.name], undefined, true])
    await site.point([shared])
    assert.deepEqual([(await site.prune()).missingFiles, await site.wholePoints()], [[], ['p3']])
  })

  function hide(pattern: RegExp, listings = Infinity): void {
    const list = site.files.list.bind(site.files)
    site.files.list = async function* (prefix) {
      const hides = prefix !== 'marks/' && listings-- > 0
      for await (const file of list(prefix)) if (!hides || !pattern.test(file.name)) yield file
    }
  }

  const stops: Record<string, readonly [() => unknown, RegExp]> = {
    'a damaged point': [() => damage('points/p2'), /point p2 is damaged: .* points\/p2\.point\.copy/],
    'a damaged table': [() => damage('tables/'), /point p3 cannot be read .*tables\/.* points\/p3\.point/],
    'an unknown key': [() => site.masterKey.fill(1), /1 of 2 unreadable.* check value [\da-f]{16}/],
    'an empty listing of points': [() => hide(/^points/), /lists no point: check/],
    'an empty listing of files': [() => hide(/^packs|^tables/), /lists no file of the points: check/],
    'a listing that omits a point': [() => hide(/^points\/p3/, 1), /point p3 appeared/],
  }
  for (const [name, [cause, message]] of Object.entries(stops)) {
    it(`archive rule 5: ${name} stops all deletion, with the cause`, async () => {
      await site.prune()
      await site.point([await site.pack()])
      site.pass(2 * dayMs)
      cause()
      const before = site.names()
      assert.match((await site.prune()).stopped ?? '', message)
      assert.deepEqual(site.names(), before)
    })
  }

  it('archive rule 5: an error of any read stops all deletion', async () => {
    await site.prune()
    await site.point([shared])
    site.pass(dayMs)
    const before = site.names()
    const failure = new StoreError('UNAVAILABLE', 'the store answers 500')
    for (let failing = 1, reads = 1; reads >= failing - 1; failing++) {
      reads = 0
      site.files.before = (call) => {
        if (call !== 'put' && call !== 'remove' && ++reads === failing) throw failure
      }
      const outcome = await site.prune().catch((error: unknown) => error)
      if (reads >= failing) assert.deepEqual([outcome, site.names()], [failure, before])
    }
    assert.ok(!site.has(old))
  })

  it('archive rule 5: changes nothing without the lease', async () => {
    const confirmLease = (): Promise<void> => Promise.reject(new StoreError('FENCED', 'the lease has ended'))
    for (const makeWork of [() => undefined, () => site.pack(), () => site.pass(dayMs)]) {
      await Promise.resolve(makeWork())
      const before = site.names()
      await assert.rejects(site.prune({ confirmLease }), { code: 'FENCED' })
      assert.deepEqual(site.names(), before)
      await site.prune()
    }
  })

  it('frees a store that has no room for a mark, except the files of the last day', async () => {
    site.pass(2 * hourMs)
    const recent = await site.pack()
    site.files.before = (call) => {
      if (call === 'put') throw new StoreError('NO_SPACE', 'the store is full')
    }
    assert.match((await site.prune()).stopped ?? '', /the store is full/)
    site.pass(23 * hourMs)
    assert.equal((await site.prune()).stopped, undefined)
    assert.deepEqual([site.has(old), site.has(recent), await site.wholePoints()], [false, true, ['p2']])
  })

  it('never touches a foreign file, even if a forged mark names it', async () => {
    const foreign = [
      'notes',
      'packs/notes',
      `${old.name}.bak`,
      `other/${old.name}`,
      `tables/${old.name}`,
      'points/a',
      'marks/a',
    ]
    for (const name of foreign) await site.files.put(name, [], 0)
    await site.files.put(`marks/0-${'0'.repeat(32)}`, [Buffer.from(site.names().join('\n'))], 0)
    site.files.before = (call, name) => assert.ok(!foreign.includes(name), `${call} ${name}`)
    await site.pruneFully()
    assert.deepEqual([site.has(old), await site.wholePoints()], [false, ['p2']])
  })
})

/** The oracles of the archive's simulation. The swarm runs its seeds. */

import assert from 'node:assert/strict'
import { Model } from '../../src/sim/archive/model.ts'
import { WatchedBucket } from '../../src/sim/archive/watched-bucket.ts'
import { TestArchive } from '../archive/prune/kit.ts'

describe('sim: the oracles of the archive', () => {
  it('accept only what a fact can have been at the index', async () => {
    let index = 0
    const model = new Model(() => index)
    await model.change({ a: 'first' }, async () => (index = 10))
    await assert.rejects(model.change({ a: 'unanswered' }, () => Promise.reject(new Error('timeout'))))
    await model.change({ a: 'second' }, async () => (index = 20))
    const accepted = (at: number): unknown[] =>
      [undefined, 'first', 'unanswered', 'second'].filter((a) => model.compare(at, { a }) === undefined)
    assert.deepEqual([5, 10, 15, 20].map(accepted), [
      [undefined, 'first'],
      ['first'],
      ['first', 'unanswered', 'second'],
      ['unanswered', 'second'],
    ])
    assert.equal(model.compare(10, { a: 'first', b: 'extra' }), 'b is extra, not undefined')
    assert.equal(model.compare(10, {}), 'a is undefined, not first')
  })

  it('give a point only the files that were there for its whole life', () => {
    const bucket = new WatchedBucket(new TestArchive().env)
    for (const key of ['kept', 'lost', 'points/a.point', 'kept', 'late']) bucket.put(key, new Uint8Array(1))
    for (const key of ['lost', 'points/a.point', 'kept']) bucket.delete(key)
    assert.deepEqual(
      bucket.lives.map(({ files }) => [...files.keys()]),
      [['kept', 'points/a.point']],
    )
  })
})

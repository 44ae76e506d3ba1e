/** A read that runs before its barrier has passed must stay linearizable. */

import assert from 'node:assert/strict'
import type { Principal } from '../../../src/meta/access/principal.ts'
import { Caller } from '../../../src/meta/rpc/callers.ts'
import { offerChunk, OverlappedReads } from '../../../src/meta/rpc/overlapped-reads.ts'
import { turn } from '../../support/turns.ts'

describe('reads that overlap their barrier', () => {
  /** Starts a read of the applied index, which fails at index 0. Its barrier waits for `pass` or `fail`. */
  async function begin(index: number) {
    const node = { index, reads: 0, pass: (): void => undefined, fail: (_error: Error): void => undefined }
    const barrier = new Promise<void>((pass, fail) => void Object.assign(node, { pass, fail }))
    const result = new OverlappedReads({ turn: setImmediate }, () => node.index).after(barrier, async () => {
      node.reads++
      return node.index || assert.fail('not found')
    })
    await turn()
    assert.equal(node.reads, 1)
    return { node, result }
  }

  it('read once if nothing is applied meanwhile', async () => {
    const { node, result } = await begin(1)
    node.pass()
    assert.deepEqual([await result, node.reads], [1, 1])
  })

  it('discard an early result or error if an entry is applied before the barrier passes', async () => {
    for (const index of [0, 1]) {
      const { node, result } = await begin(index)
      node.index = 2
      node.pass()
      assert.equal(await result, 2)
    }
  })

  it('show their early result while they wait, and never after the barrier', async () => {
    const reads = new OverlappedReads({}, () => 1)
    const shown: string[] = []
    await reads.after(
      turn(),
      async () => 'in time',
      (early) => shown.push(early),
    )
    await reads.after(
      Promise.resolve(),
      () => turn().then(() => 'late'),
      (early) => shown.push(early),
    )
    assert.deepEqual(shown, ['in time'])
  })

  it('offer only the chunk of a small object, and never to a user', () => {
    const offers = (kind: Principal['kind'], size: number): unknown[] => {
      const sent: unknown[] = []
      const caller = new Caller()
      caller.principal = { kind } as Principal
      caller.sendUnconfirmed = (page) => sent.push(page)
      offerChunk({ object: { size }, first: { chunks: [{ id: 7 }] } }, caller)
      return sent
    }
    assert.deepEqual(offers('node', 65_536), [{ chunks: [{ id: 7 }] }])
    assert.deepEqual([offers('node', 65_537), offers('user', 1)], [[], []])
  })

  it('fail with their barrier', async () => {
    const { node, result } = await begin(1)
    node.fail(new Error('not the leader'))
    await assert.rejects(result, /not the leader/)
  })
})

/** A read that runs before its barrier has passed must stay linearizable. */

import assert from 'node:assert/strict'
import { OverlappedReads } from '../../../src/meta/rpc/overlapped-reads.ts'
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

  it('fail with their barrier', async () => {
    const { node, result } = await begin(1)
    node.fail(new Error('not the leader'))
    await assert.rejects(result, /not the leader/)
  })
})

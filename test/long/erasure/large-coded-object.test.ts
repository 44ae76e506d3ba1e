/** Erasure coding of an object whose manifest has several pages, on the simulated cluster. */

import assert from 'node:assert/strict'
import { limits } from '../../../src/model/limits.ts'
import { untilStored } from '../../meta/control/erasure/kit.ts'
import { bucket, chunkBytes, onStripes } from '../../support/stripes.ts'

describe('an object with several manifest pages', () => {
  it(
    'is converted, decoded across the pages, and deleted',
    onStripes({}, async (cluster) => {
      const chunks = limits.pageChunksMax + 8
      const bytes = await cluster.put('a', chunks)
      assert.equal((await cluster.convert()).length, chunks / 4)
      for (const node of ['s1', 's2']) cluster.node(node).crash()
      const first = (limits.pageChunksMax - 8) * chunkBytes
      const tail = await cluster.store.get(bucket, 'a', { range: [first, bytes.length - 1] })
      assert.ok(Buffer.from(await tail.bytes()).equals(bytes.subarray(first)))
      for (const node of ['s1', 's2']) cluster.node(node).start()
      await cluster.store.delete(bucket, 'a')
      await untilStored(cluster, 0)
      assert.deepEqual(await cluster.stripes(), [])
    }),
  )
})

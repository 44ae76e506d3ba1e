/** Combine commands in security mode `required`, where each source needs a capability from the leader. */

import { expect } from 'chai'
import { equalBytes } from '../../../src/base/bytes.ts'
import { content } from '../../support/disk/world.ts'
import { chunkBytes, SecureCluster } from '../access/kit.ts'

describe('Combine commands in a secure cluster', () => {
  // With k + m nodes, the node that proves a stripe also holds a member of it.
  it('convert an object without a refused read', async () => {
    const cluster = new SecureCluster('required')
    const admin = await cluster.start(6)
    const bytes = content(1, 8 * chunkBytes)
    await cluster.run(admin.put('photos', 'a', bytes))
    await cluster.run(admin.erasure.set('photos', '4+2', { afterMs: 0 }))
    const converted = async (): Promise<void> => {
      while ((await admin.erasure.status('photos')).codedBytes < bytes.length) await cluster.sleep(1000)
    }
    await cluster.run(converted())
    expect(cluster.refusals()).to.deep.equal([])
    expect(cluster.logged('combine source failed')).to.deep.equal([])
    const read = await cluster.run(admin.get('photos', 'a').then((object) => object.bytes()))
    expect(equalBytes(read, bytes)).to.equal(true)
  })
})

/** Multipart uploads in a metadata backup. */

import { join } from 'node:path'
import { Readable } from 'node:stream'
import { expect } from 'chai'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { metaStores } from '../../../src/main/node/meta-stores.ts'
import { restoreMeta } from '../../../src/meta/recovery/restore.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { type LocalNode, startLocalNode } from '../../support/metadata/local-node.ts'
import { freePort } from '../../support/processes.ts'
import { type SmallCluster, startSmallCluster } from '../../support/s3/cluster.ts'
import { collect } from '../objects/kit.ts'

describe('multipart uploads in a backup', () => {
  let cluster: SmallCluster | undefined
  let restored: LocalNode | undefined

  after(async () => {
    await restored?.stop()
    await cluster?.stop()
  })

  it('restores a composite, and an open upload that can then be completed', async () => {
    cluster = await startSmallCluster({ storage: 1 })
    const { store } = cluster
    await store.buckets.create('photos')
    const start = async (key: string) => {
      const upload = await store.uploads.create('photos', key)
      const parts = await Promise.all(
        [1, 100].map((number) => store.uploads.putPart(upload, number, key, { replicas: 1 })),
      )
      return { upload, parts }
    }
    const [done, open] = [await start('done'), await start('open')]
    await store.uploads.complete(done.upload, done.parts)
    let backup: Uint8Array = new Uint8Array(0)
    await store.admin.backup(async (bytes) => void (backup = await collect(bytes)))
    await store.uploads.complete(open.upload, open.parts)

    const directory = join(cluster.directory, 'restored')
    const address = `127.0.0.1:${await freePort()}`
    const hasher = await createXxHasher()
    await restoreMeta(metaStores(directory), hasher, Readable.from([backup]), {
      node: 'm1',
      addresses: [address],
      copy: true,
    })
    restored = await startLocalNode({ directory, address })
    expect((await restored.store.uploads.parts(open.upload)).parts).to.deep.equal(open.parts)
    await restored.store.uploads.complete(open.upload, open.parts)
    const chunkIds = async (of: Store, key: string) => (await of.stat('photos', key)).chunks.map(({ id }) => id)
    for (const key of ['done', 'open']) {
      expect(await chunkIds(restored.store, key))
        .to.deep.equal(await chunkIds(store, key))
        .and.have.length(2)
    }
  })
})

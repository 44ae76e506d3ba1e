/** A migration into a bucket whose policy has no delay. */

import { expect } from 'chai'
import { content } from '../../support/content.ts'
import { onRig } from './rig.ts'

const MiB = 2 ** 20

describe('a migration into a bucket whose policy has no delay', () => {
  it(
    'writes stripes of plain, encrypted and multipart objects, and keeps their ETags',
    onRig(async (rig) => {
      const { store, source, bucket } = rig
      await store.buckets.create(bucket, { config: { versioning: 'Enabled' } })
      await store.erasure.set(bucket, '4+2', { afterMs: 0 })
      // The converter waits while repair is paused.
      await store.admin.repair.pause()
      source.put('plain', content(1, MiB))
      source.put('encrypted', content(2, MiB), { headers: { 'x-amz-server-side-encryption': 'AES256' } })
      source.put('parts', [content(3, MiB), content(4, MiB)])
      expect(await rig.pass()).to.include({ copied: 3 })
      expect((await store.erasure.status()).codedBytes).to.be.at.least(4 * MiB)
      await rig.checkEqual()
    }, 2),
  )
})

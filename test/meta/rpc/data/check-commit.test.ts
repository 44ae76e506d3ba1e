/** The check of a put before its data is stored. */

import { expect } from 'chai'
import { metaMethods as meta } from '../../../../src/wire/methods.ts'
import { id, MetaKit } from '../../kit.ts'

describe('commit pre-check', () => {
  let kit: MetaKit

  const put = (key: string, size: number, more: object = {}) =>
    ({ operations: [{ put: { bucket: 'photos', key, size, ...more } }] }) as never
  const bound = (bytesMax: number) => kit.call(meta.setQuota, { bucket: 'photos', bytesMax })

  beforeEach(async () => {
    kit = await MetaKit.open(2)
    await bound(25)
  })

  it('reports the remaining quota without a barrier', async () => {
    expect(await kit.call(meta.checkCommit, put('cat', 10))).to.include({ bytesLeft: 15 })
    expect(kit.barriers).to.equal(0)
  })

  it('refuses what the commit would refuse', async () => {
    const full = await kit.refused(meta.checkCommit, put('cat', 26))
    expect(full).to.include({ code: 'QUOTA_EXCEEDED', outcome: 'definite' })
    const missing = await kit.refused(meta.checkCommit, put('cat', 1, { bucket: 'photo' }))
    expect(missing).to.include({ code: 'NOT_FOUND' })
    expect(missing.details.suggestion).to.equal('photos')
    const absent = put('cat', 0, { condition: { ifAbsent: true } })
    await kit.call(meta.checkCommit, absent)
    const empty = { bucket: 'photos', key: 'cat', etag: '0123456789abcdef', copies: 3, write: 'quorum' }
    await kit.call(meta.commit, { commitId: id(1), operations: [{ put: empty }] } as never)
    expect(await kit.refused(meta.checkCommit, absent)).to.include({ code: 'CONDITION_FAILED' })
  })

  it('refuses nothing based on possibly stale state', async () => {
    kit.catchUp = () => bound(100).then(() => undefined)
    expect(await kit.call(meta.checkCommit, put('cat', 26))).to.include({ bytesLeft: 74 })
    kit.role = 'follower'
    expect(await kit.refused(meta.checkCommit, put('cat', 1))).to.include({ code: 'NOT_LEADER' })
  })
})

/** What the Meta service writes to the audit log. */

import { expect } from 'chai'
import { GuardKit, keyOf, putOf } from './kit.ts'

describe('meta guard: audit', () => {
  let kit: GuardKit

  beforeEach(async () => {
    kit = await GuardKit.open()
  })

  const lines = (): string[] =>
    kit.audited.map(({ who, call, action, resource, result, coalesce }) =>
      [who, call, action, resource, result, coalesce ? 'coalesced' : undefined].filter(Boolean).join(' '),
    )

  it('records changes of an erasure coding policy', async () => {
    const ann = await kit.user('ann', 'admin')
    await ann.refused('setErasure', { bucket: 'gone', scheme: '4+2' })
    await ann.call('clearErasure', { name: 'photos' })
    expect(lines()).to.deep.equal([
      'user:ann SetErasure holdfast:Quotas bucket/gone 4+2 NOT_FOUND',
      'user:ann ClearErasure holdfast:Quotas bucket/photos ok',
    ])
  })

  it('records a long key id only if it is one, because it may be a secret', async () => {
    const ann = await kit.user('ann', 'admin')
    const [id, secret] = ['i'.repeat(40), 's'.repeat(40)]
    await kit.meta.log.command({ kind: 'raiseVersion', version: 4 })
    await ann.refused('createKey', { user: 'ann', key: { id, secret } })
    await kit.meta.log.command({ kind: 'raiseVersion', version: 5 })
    await ann.call('createKey', { user: 'ann', key: { id, secret } })
    await ann.refused('revokeKey', { id: secret })
    expect(lines().join()).to.include(id).and.not.include(secret)
  })

  it('records who made an admin call, on what, from where, and its result', async () => {
    const ann = await kit.user('ann', 'admin')
    await ann.call('setQuota', { bucket: 'photos', bytesMax: 5 }, { trace: 0xabc })
    expect(kit.audited).to.deep.equal([
      {
        who: 'user:ann',
        key: 'key-of-ann',
        call: 'SetQuota',
        action: 'holdfast:Quotas',
        resource: 'bucket/photos',
        from: '10.0.0.7',
        result: 'ok',
        trace: '0000000000abc',
        coalesce: false,
      },
    ])
    await ann.refused('setQuota', { bucket: 'gone' })
    await ann.call('directNode', { node: 'n1', action: 'drain' })
    await ann.call('directNode', { node: 'n1', action: 'show' })
    await ann.call('status', {})
    expect(lines().slice(1)).to.deep.equal([
      'user:ann SetQuota holdfast:Quotas bucket/gone NOT_FOUND',
      'user:ann DirectNode holdfast:Operate storage/n1 drain ok',
      'user:ann DirectNode holdfast:Monitor storage/n1 show ok coalesced',
      'user:ann Status holdfast:Monitor * ok coalesced',
    ])
  })

  it('records denials always, and data calls on request with a line for each operation', async () => {
    const bob = await kit.user('bob', 'write photos')
    await bob.put('photos', 'cat')
    await bob.refused('checkCommit', { operations: [putOf('photos', 'cat'), putOf('secrets', 'plan')] })
    await kit.connect({}).refused('openObject', { bucket: 'photos', key: 'cat' })
    kit.audit.recordsData = true
    await bob.commit(0, putOf('photos', 'dog'), { delete: { bucket: 'photos', key: 'cat' } })
    expect(lines()).to.deep.equal([
      'user:bob CheckCommit s3:PutObject arn:aws:s3:::secrets/plan PERMISSION_DENIED coalesced',
      'anonymous OpenObject s3:GetObject arn:aws:s3:::photos/cat UNAUTHENTICATED coalesced',
      'user:bob Commit s3:PutObject arn:aws:s3:::photos/dog ok',
      'user:bob Commit s3:DeleteObject arn:aws:s3:::photos/cat ok',
    ])
  })

  it('records admin calls in mode off too', async () => {
    kit.mode = 'off'
    await kit.connect({ isPlain: true }).call('removeMetaMember', { id: 'm3', force: true })
    expect(lines()).to.deep.equal(['anonymous RemoveMetaMember holdfast:Membership meta/m3 ok'])
  })

  it('holds no secret, not even one that was sent in place of a key id (security rule 7)', async () => {
    const ann = await kit.user('ann', 'admin')
    const secret = 'S'.repeat(40)
    await ann.call('createUser', { name: 'bob', key: { id: 'key-of-bob', secret }, policies: ['monitor'] })
    await ann.refused('revokeKey', { id: secret })
    await kit.connect({ credentials: { accessKeyId: secret, secretAccessKey: 'key-of-bob' } }).refused('status', {})
    await kit.connect({ credentials: { ...keyOf('ann'), secretAccessKey: secret } }).refused('status', {})
    expect(JSON.stringify(kit.audited)).not.to.include(secret)
    expect(kit.audited.map(({ who, key, resource }) => [who, key, resource])).to.deep.equal([
      ['user:ann', 'key-of-ann', 'user/bob key/key-of-bob policy/monitor'],
      ['user:ann', 'key-of-ann', 'key/?'],
      ['unknown', undefined, '*'],
      ['unknown', 'key-of-ann', '*'],
    ])
  })
})

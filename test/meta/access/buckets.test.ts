/** The owners and settings of buckets behind the guard of the Meta service, and the calls of a gateway. */

import { expect } from 'chai'
import type { NodeRole } from '../../../src/model/access/security.ts'
import type { BucketChange } from '../../../src/model/objects/bucket-config.ts'
import { allow, deny } from '../../core/auth/kit.ts'
import { failureOf } from '../../support/outcomes.ts'
import { type Client, GuardKit, keyOf, putOf } from './kit.ts'

const denied = 'PERMISSION_DENIED'
const block = { blockPublicAcls: true, ignorePublicAcls: false, blockPublicPolicy: true, restrictPublicBuckets: false }
const publicRead = { grants: [{ group: 'AllUsers', permission: 'READ' }] }
const policy = (...Statement: object[]): BucketChange => ({ policy: JSON.stringify({ Statement }) })

describe('meta guard: owners and settings of buckets', () => {
  let kit: GuardKit
  /** Owns `mine`. */
  let ann: Client
  /** Has no policy. */
  let bob: Client
  const object = { bucket: 'mine', key: 'k' }

  beforeEach(async () => {
    kit = await GuardKit.open()
    ann = await kit.user('ann', 'ownbuckets')
    bob = await kit.user('bob')
    await ann.call('createBucket', { name: 'mine', commitId: kit.nextId() })
  })

  const configure = (change: object, client = ann) =>
    client.call('configureBucket', { name: 'mine', change: JSON.stringify(change) })
  const reasonOf = async (change: object) => (await failureOf(configure(change))).details.reason
  const epoch = (): number => kit.meta.machine.points.access().epoch
  const node = (role: NodeRole): Client =>
    kit.connect({ node: { cluster: 'c', role, node: 'x1', notBeforeMs: 0, notAfterMs: Number.MAX_SAFE_INTEGER } })
  const putWith = async (client: Client, attributes: object) => {
    const lease = await client.lease()
    return client.commit(lease, { put: { ...putOf('mine', 'k', lease).put, attributes } })
  }

  it('gives the creator its bucket, and shows it no other (security rule 4)', async () => {
    await ann.put('mine', 'k')
    expect((await ann.call('openObject', object)).object?.size).to.equal(10)
    // The right to read a key does not cover its open uploads.
    const part = { uploadId: '0'.repeat(32), number: 1 }
    expect((await ann.refused('openObject', { ...object, part })).code).to.equal(denied)
    const { buckets } = await ann.call('listBuckets', {})
    expect(buckets.map(({ name, owner }) => [name, owner?.name])).to.deep.equal([['mine', 'ann']])
    expect((await ann.refused('getBucket', { name: 'secrets' })).code).to.equal(denied)
    expect((await bob.refused('openObject', object)).code).to.equal(denied)
  })

  it('removes the owner and the settings with the bucket', async () => {
    await configure({ tags: { team: 'a' }, ...policy(allow('s3:*', '*', { Principal: 'bob' })) })
    await ann.call('deleteBucket', { name: 'mine' })
    const gateway = node('gateway')
    await gateway.call('createBucket', { name: 'mine', commitId: kit.nextId() })
    const { owner, config } = await gateway.call('getBucket', { name: 'mine' })
    expect([owner ?? undefined, config]).to.deep.equal([undefined, '{}'])
    expect(['ann', 'bob'].map((name) => kit.meta.machine.points.isBucketWriter(name))).to.deep.equal([false, false])
  })

  it('lets a user write and read by a bucket policy alone, until the policy is removed', async () => {
    expect((await bob.refused('grantLease', {})).code).to.equal(denied)
    await configure(policy(allow(['s3:PutObject', 's3:GetObject'], 'mine/*', { Principal: { AWS: 'bob' } })))
    await bob.put('mine', 'k')
    await bob.call('openObject', object)
    const before = epoch()
    await configure({ policy: null })
    expect(epoch()).to.be.above(before)
    expect((await bob.refused('openObject', object)).code).to.equal(denied)
    expect((await bob.refused('grantLease', {})).code).to.equal(denied)
  })

  it('binds every user with a Deny, also on the attributes of a put', async () => {
    const root = await kit.user('root', 'admin')
    const Condition = { StringLike: { 's3:x-amz-acl': 'public*' } }
    await configure(policy(deny('s3:PutObject', 'mine/*', { Principal: '*', Condition })))
    for (const client of [ann, root])
      expect((await failureOf(putWith(client, { acl: publicRead }))).code).to.equal(denied)
    await putWith(root, { tags: { entries: { a: 'b' } } })
  })

  it('needs the action of each attribute, and of a version', async () => {
    const writer = await kit.user('writer', allow(['s3:PutObject', 's3:GetObject', 's3:DeleteObject'], 'mine/*'))
    for (const attributes of [
      { acl: publicRead },
      { tags: {} },
      { legalHold: 'ON' },
      { owner: { name: 'ann', number: 1 } },
    ]) {
      expect((await failureOf(putWith(writer, attributes))).code).to.equal(denied)
    }
    await writer.put('mine', 'k')
    const version = { ...object, versionId: 'null' }
    const commitId = kit.nextId()
    expect((await writer.refused('openObject', version)).code).to.equal(denied)
    expect((await writer.refused('removeObjects', { commitId, bucket: 'mine', targets: [version] })).code).to.equal(
      denied,
    )
    const copy = { fromBucket: 'mine', fromKey: 'k', fromVersionId: 'null', bucket: 'mine', key: 'other' }
    expect((await failureOf(writer.commit(0, { copy }))).code).to.equal(denied)
  })

  it("keeps a guest's copy and update off an object that replaces its own before they are applied", async () => {
    await configure(policy(allow('s3:PutObject', 'mine/*', { Principal: { AWS: 'bob' } })))
    const copy = () => bob.commit(0, { copy: { fromBucket: 'mine', fromKey: 'k', bucket: 'mine', key: 'copy' } })
    const update = (commitId = kit.nextId()) => bob.call('updateObject', { ...object, commitId, acl: publicRead })
    const { replicator } = kit.meta.deps
    const propose = replicator.propose.bind(replicator)
    const overtaken = async (call: () => Promise<unknown>): Promise<string> => {
      await bob.put('mine', 'k')
      replicator.propose = async (...args) => {
        replicator.propose = propose
        await ann.put('mine', 'k')
        return propose(...args)
      }
      return (await failureOf(call())).code
    }
    expect([await overtaken(copy), await overtaken(update)]).to.deep.equal(['CHANGED', 'CONDITION_FAILED'])
    await bob.put('mine', 'k')
    await copy()
    const commitId = kit.nextId()
    const [first, repeated] = [await update(commitId), await update(commitId)]
    expect(repeated.object?.version).to.equal(first.object?.version)
  })

  const copyAs = (client: Client, more = {}) =>
    client.commit(0, { copy: { fromBucket: 'mine', fromKey: 'k', bucket: 'mine', key: 'copy', ...more } })
  const tag = (entries: Record<string, string>, client = ann) =>
    client.call('updateObject', { ...object, commitId: kit.nextId(), tags: { entries } })

  /** The code with which `call` fails if the object gets a tag between its authorization and its commit. */
  async function taggedMeanwhile(call: () => Promise<unknown>): Promise<string> {
    const { replicator } = kit.meta.deps
    const propose = replicator.propose.bind(replicator)
    await ann.put('mine', 'k')
    replicator.propose = async (...args) => {
      replicator.propose = propose
      await tag({ level: 'secret' })
      return propose(...args)
    }
    return (await failureOf(call())).code
  }

  it('keeps a copy and an update off an object that gets a denied tag before they are applied', async () => {
    const Condition = { StringEquals: { 's3:ExistingObjectTag/level': 'secret' } }
    await configure(
      policy(
        allow('s3:*', 'mine/*', { Principal: { AWS: 'bob' } }),
        deny('s3:*', 'mine/*', { Principal: { AWS: 'bob' }, Condition }),
      ),
    )
    expect(await taggedMeanwhile(() => copyAs(bob))).to.equal('CHANGED')
    expect(await taggedMeanwhile(() => tag({}, bob))).to.equal('CONDITION_FAILED')
    await ann.put('mine', 'k')
    await Promise.all([copyAs(bob), copyAs(bob)])
    await tag({ a: 'b' }, bob)
  })

  it('needs the rights to read and to set the tags that a copy inherits', async () => {
    const userWith = (name: string, ...more: string[]) =>
      kit.user(name, allow(['s3:GetObject', 's3:PutObject', 's3:DeleteObject', ...more], 'mine/*'))
    const plain = await userWith('plain')
    const reader = await userWith('reader', 's3:GetObjectTagging')
    const setter = await userWith('setter', 's3:PutObjectTagging')
    const both = await userWith('both', 's3:GetObjectTagging', 's3:PutObjectTagging')
    expect(await taggedMeanwhile(() => copyAs(plain))).to.equal('CHANGED')
    for (const client of [plain, reader, setter]) expect((await failureOf(copyAs(client))).code).to.equal(denied)
    await copyAs(setter, { attributes: { tags: { entries: { a: 'b' } } } })
    await copyAs(both)
    const Condition = { StringEquals: { 's3:RequestObjectTag/level': 'secret' } }
    await configure(policy(deny('s3:PutObject', 'mine/copy', { Principal: '*', Condition })))
    expect((await failureOf(copyAs(both))).code).to.equal(denied)
    await ann.put('mine', 'k')
    const copy = { fromBucket: 'mine', fromKey: 'k', bucket: 'mine', key: 'moved' }
    const move = { commitId: kit.nextId(), operations: [{ copy }, { delete: object }] }
    const [first, repeated] = [await plain.call('commit', move), await plain.call('commit', move)]
    expect(repeated.objects[0]?.version).to.equal(first.objects[0]?.version)
  })

  it('lets a policy demand if-absent of only the calls that create an object', async () => {
    const Condition = { Null: { 's3:if-none-match': 'true' }, Bool: { 's3:ObjectCreationOperation': 'true' } }
    await configure(policy(deny('s3:PutObject', 'mine/*', { Principal: '*', Condition })))
    expect((await failureOf(ann.put('mine', 'k'))).code).to.equal(denied)
    const { uploadId } = await ann.call('createUpload', { ...object, commitId: kit.nextId() })
    const upload = { ...object, uploadId }
    await ann.call('getUpload', upload)
    const lease = await ann.lease()
    const attributes = { s3Etag: 'ab'.repeat(16) }
    await ann.commit(lease, { put: { ...putOf('mine', 'k', lease).put, attributes, part: { uploadId, number: 1 } } })
    const completion = { upload, parts: [{ number: 1, ...attributes }] }
    expect((await ann.refused('completeUpload', completion)).code).to.equal(denied)
    await ann.call('completeUpload', { ...completion, ifAbsent: true })
  })

  it("opens an object by its ACL, and ends that right with the ACL's change", async () => {
    await putWith(ann, { acl: publicRead })
    const { manifest, object: entry } = await bob.call('openObject', object)
    expect(entry?.attributes?.acl ?? undefined).to.equal(undefined)
    const before = epoch()
    await ann.call('updateObject', { ...object, commitId: kit.nextId(), acl: { grants: [] } })
    expect(epoch()).to.be.above(before)
    expect((await bob.refused('manifestPage', { manifest })).code).to.equal(denied)
  })

  it('needs the action of each setting, and names those that it hides', async () => {
    const tagger = await kit.user('tagger', allow(['s3:GetBucketTagging', 's3:PutBucketTagging'], 'mine'))
    await configure({ versioning: 'Enabled' })
    expect((await failureOf(configure({ tags: {}, versioning: 'Suspended' }, tagger))).code).to.equal(denied)
    const { config, hidden } = await configure({ tags: { a: 'b' } }, tagger)
    expect(JSON.parse(config)).to.deep.equal({ tags: { a: 'b' } })
    expect(hidden).to.include('versioning').and.not.include('tags')
  })

  it('keeps versioning and object lock once they are set', async () => {
    expect(await reasonOf({ objectLock: {} })).to.equal('bucket-state')
    await configure({ versioning: 'Enabled', objectLock: {} })
    for (const change of [{ versioning: null }, { versioning: 'Suspended' }, { objectLock: null }]) {
      expect(await reasonOf(change)).to.equal('bucket-state')
    }
    expect(await reasonOf({ encryption: 'cluster' })).to.equal('no-master-key')
  })

  it('applies the ownership setting and the public access block to buckets and objects', async () => {
    const acl = [{ grantee: 'AllUsers', permission: 'READ' }]
    await configure({ acl })
    expect(await reasonOf({ ownership: 'BucketOwnerEnforced' })).to.equal('acl-in-use')
    await configure({ acl: null, publicAccessBlock: block })
    expect(await reasonOf({ acl })).to.equal('public-blocked')
    expect(await reasonOf(policy(allow('s3:GetObject', 'mine/*', { Principal: '*' })))).to.equal('public-blocked')
    expect((await failureOf(putWith(ann, { acl: publicRead }))).details.reason).to.equal('public-blocked')
    await configure({ publicAccessBlock: null, ownership: 'BucketOwnerEnforced' })
    expect(await reasonOf({ acl })).to.equal('acls-disabled')
    expect((await failureOf(putWith(ann, { acl: publicRead }))).details.reason).to.equal('acls-disabled')
  })

  it('refuses settings that make no sense, and stores none of the change', async () => {
    const rule = { id: 'r', enabled: true, filter: {} }
    const cors = { origins: ['*'], methods: ['GET'], headers: [], exposeHeaders: [] }
    for (const change of [
      { color: 'red' },
      { versioning: 'On' },
      { lifecycle: [rule] },
      { lifecycle: [{ ...rule, expireDays: 0 }] },
      { lifecycle: [{ ...rule, expireAtMs: 1 }] },
      { lifecycle: [1, 2].map((expireDays) => ({ ...rule, expireDays })) },
      { cors: [{ ...cors, origins: ['*.*'] }] },
      { cors: [{ ...cors, exposeHeaders: ['a\r\nb'] }] },
      { objectLock: { defaultRetention: { mode: 'GOVERNANCE', days: 1, years: 1 } } },
      { acl: [{ grantee: 'Friends', permission: 'READ' }] },
      { policy: '{}' },
    ]) {
      expect((await failureOf(configure({ ...change, tags: { a: 'b' } }))).code).to.equal('INVALID_ARGUMENT')
    }
    expect((await ann.call('getBucket', { name: 'mine' })).config).to.equal('{}')
  })

  describe('signing keys', () => {
    const key = { id: 'signer', secret: 'the-secret-of-the-signer' }
    const request = { name: key.id }
    beforeEach(() => node('meta').call('createKey', { user: 'ann', key }))

    it('gives a secret to a gateway, and audits that', async () => {
      const { secret, user, policies } = await node('gateway').call('getSigningKey', request)
      expect([secret, user?.name, policies[0]?.name]).to.deep.equal([key.secret, 'ann', 'ownbuckets'])
      expect(kit.audited.at(-1)).to.include({ who: 'gateway:x1', resource: 'key/signer', result: 'ok' })
    })

    it('gives it to nobody else, except in mode off', async () => {
      const [root, plain] = [await kit.user('root', 'admin'), kit.connect({ isPlain: true })]
      for (const mode of ['required', 'permissive'] as const) {
        kit.mode = mode
        for (const client of [ann, root, node('meta')]) {
          expect((await client.refused('getSigningKey', request)).code).to.equal(denied)
        }
        for (const client of [plain, kit.connect({})]) {
          expect((await client.refused('getSigningKey', request)).code).to.equal('UNAUTHENTICATED')
        }
      }
      kit.mode = 'off'
      expect((await plain.call('getSigningKey', request)).secret).to.equal(key.secret)
    })

    it('says why a key without an encrypted secret cannot sign', async () => {
      const { message } = await node('gateway').refused('getSigningKey', { name: keyOf('bob').accessKeyId })
      expect(message).to.include('cannot sign').and.include('--master-key-file')
    })
  })
})

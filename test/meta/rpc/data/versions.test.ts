/** Attributes, versions, object lock and keys of cluster version 3, through the calls of the Meta service. */

import { expect } from 'chai'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { nativeS3Etag } from '../../../../src/model/objects/attributes.ts'
import { attributesFromWire, attributesToWire } from '../../../../src/wire/attributes.ts'
import { metaMethods as meta } from '../../../../src/wire/methods.ts'
import { checkInvariants } from '../../../core/meta/invariants.ts'
import { failureOf } from '../../../support/outcomes.ts'
import { id, memoryStores, openMachine } from '../../kit.ts'
import { bucket, VersionKit } from './version-kit.ts'

const md5 = 'ab'.repeat(16)
const dayMs = 86_400_000
const locked = 'CONDITION_FAILED locked'

async function refusal(call: Promise<unknown>): Promise<string> {
  const { code, details } = await failureOf(call)
  return `${code} ${details.reason ?? ''}`.trim()
}

describe('meta service: cluster version 3', () => {
  let kit: VersionKit

  beforeEach(async () => {
    kit = await VersionKit.open()
  })

  afterEach(() => checkInvariants(kit.world))

  describe('attributes', () => {
    const content = {
      s3Etag: md5,
      checksum: { algorithm: 'CRC32', type: 'FULL_OBJECT', value: 'AAAAAA==' },
      headers: { 'cache-control': 'no-cache' },
      tags: { b: '1', a: '' },
    } as const
    const rights = { owner: { name: 'ann', number: 7 }, acl: [{ grantee: 'AllUsers', permission: 'READ' }] } as const
    const attributes = attributesToWire({ ...content, ...rights })

    it('are stored, and a copy inherits those of the content but no rights', async () => {
      await kit.put('cat', 10, { attributes, metadata: { m: 'n' } })
      expect(attributesFromWire((await kit.head('cat')).attributes)).to.deep.include({ ...content, ...rights })
      expect((await kit.copy('cat', 'dog')).attributes.s3Etag).to.equal(md5)
      const copied = attributesFromWire((await kit.head('dog')).attributes)
      expect(copied).to.deep.include({ ...content, owner: undefined, acl: undefined })
      await kit.copy('cat', 'cat', { contentType: 'a/b', metadata: {}, attributes: { tags: {} } })
      const replaced = await kit.head('cat')
      expect(replaced).to.deep.include({ contentType: 'a/b', metadata: {} })
      expect(attributesFromWire(replaced.attributes)).to.deep.include({ ...content, tags: {} })
    })

    it('leave the records of a plain put as cluster version 2 writes them', async () => {
      const old = await VersionKit.open(2)
      for (const one of [kit, old]) await one.commit([one.putOf('cat')], id(9))
      for (const key of [keys.object(kit.world.bucket()?.number ?? 0, 'cat'), keys.outcome(id(9))]) {
        expect(kit.world.getSync(key)).to.deep.equal(old.world.getSync(key) ?? 'a record')
      }
    })

    it('are refused below cluster version 3, before the upload too', async () => {
      const old = await VersionKit.open(2)
      const operations = [old.putOf('cat', 10, { attributes })]
      const calls = [
        () => old.commit(operations),
        () => old.meta.call(meta.checkCommit, { operations }),
        () => old.remove([{ key: 'cat' }]),
        () => old.versions(),
      ]
      for (const call of calls) expect(await refusal(call())).to.equal('INCOMPATIBLE_VERSION')
    })

    it('are refused beyond their limits', async () => {
      const many = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, i) => [`n${i}`, '']))
      for (const entries of [many(11), { '': 'a' }, { ['n'.repeat(129)]: '' }, { n: 'v'.repeat(257) }]) {
        const put = kit.put('cat', 10, { attributes: { tags: { entries } } })
        expect(await refusal(put)).to.equal('INVALID_ARGUMENT invalid-tag')
      }
      for (const bad of [
        { s3Etag: '"abc"' },
        { checksum: { algorithm: 'MD4', type: 'FULL_OBJECT', value: 'AA==' } },
        { headers: { entries: many(17) } },
        { headers: { entries: { expires: 'a\r\nb: c' } } },
        { headers: { entries: { expires: 'a'.repeat(8192) } } },
        { acl: { grants: Array.from({ length: 101 }, () => ({ group: 'AllUsers', permission: 'READ' })) } },
        { acl: { grants: [{ permission: 'READ' }] } },
        { encryption: { kind: 'customer', plainSize: 11 } },
        { encryption: { kind: 'customer', data: new Uint8Array(257) } },
      ]) {
        expect(await refusal(kit.put('cat', 10, { attributes: bad }))).to.equal('INVALID_ARGUMENT')
      }
      expect(await kit.versions()).to.deep.equal([])
    })

    it('change without a new version id or time, and a cached copy is not confirmed', async () => {
      await kit.configure({ versioning: 'Enabled' })
      const { version, versionId, modifiedMs } = await kit.put('cat')
      const { manifest } = await kit.meta.call(meta.openObject, { bucket, key: 'cat' })
      kit.meta.clock.advance(5000)
      const first = { commitId: id(5), tags: { entries: { a: '1' } } }
      expect(await kit.update('cat', first)).to.include({ versionId, modifiedMs })
      await kit.update('cat', { tags: { entries: { a: '2' } } })
      await kit.update('cat', first)
      const known = { knownVersion: version, knownManifest: manifest }
      const { object } = await kit.meta.call(meta.openObject, { bucket, key: 'cat', ...known })
      expect(object.attributes.tags?.entries).to.deep.equal({ a: '2' })
    })

    it('decide conditions on the S3 ETag, and a delete marker counts as absent', async () => {
      await kit.configure({ versioning: 'Enabled' })
      const ifS3 = (ifS3Match: string) => ({ condition: { ifS3Match } })
      expect(await refusal(kit.put('cat', 10, ifS3('*')))).to.equal('NOT_FOUND no-key')
      const { etag } = await kit.put('cat')
      expect(await refusal(kit.put('cat', 10, ifS3(md5)))).to.equal('CONDITION_FAILED')
      await kit.put('cat', 10, { ...ifS3(nativeS3Etag(etag, 10)), attributes: { s3Etag: md5 } })
      expect(await refusal(kit.copy('cat', 'dog', { fromIfMatch: 'other' }))).to.equal('CONDITION_FAILED')
      await kit.copy('cat', 'dog', { fromIfMatch: md5 })
      await kit.delete('cat')
      expect(await refusal(kit.put('cat', 10, ifS3(md5)))).to.equal('NOT_FOUND no-key')
      await kit.put('cat', 10, { condition: { ifAbsent: true } })
    })
  })

  describe('removal of many keys', () => {
    it('gives each its own outcome', async () => {
      const { modifiedMs } = await kit.put('cat', 10, { attributes: { s3Etag: md5 } })
      const outcomes = await kit.remove([
        { key: 'missing' },
        { key: 'missing', ifMatch: '*' },
        { key: 'k'.repeat(5000) },
        { key: 'cat', versionId: 'nonsense' },
        { key: 'cat', ifMatch: 'other' },
        { key: 'cat', ifSize: [0] },
        { key: 'cat', ifModifiedMs: [modifiedMs + 1000] },
        { key: 'cat', ifMatch: md5, ifSize: [10], ifModifiedMs: [modifiedMs - (modifiedMs % 1000) + 999] },
      ])
      const [invalid, failed] = ['INVALID_ARGUMENT', 'CONDITION_FAILED']
      expect(outcomes).to.deep.equal([
        'removed',
        'NOT_FOUND no-key',
        invalid,
        invalid,
        failed,
        failed,
        failed,
        'removed',
      ])
      expect(await kit.versions()).to.deep.equal([])
    })

    it('takes 1,000 and no more', async () => {
      await kit.configure({ versioning: 'Enabled' })
      const targets = Array.from({ length: 1001 }, (_, i) => ({ key: `k${i}` }))
      expect(await refusal(kit.remove(targets))).to.equal('INVALID_ARGUMENT')
      expect(await kit.remove(targets.slice(1))).to.have.length(1000)
      expect(await refusal(kit.remove([{ key: 'a' }], { bucket: 'other' }))).to.equal('NOT_FOUND no-bucket')
    })

    it('does not delete a newer object when it is repeated', async () => {
      await kit.remove([{ key: 'cat' }], { commitId: id(5) })
      await kit.put('cat')
      await kit.remove([{ key: 'cat' }], { commitId: id(5) })
      expect(await kit.versions()).to.have.length(1)
    })

    it('fails a condition on the native version once an old version has become current', async () => {
      await kit.configure({ versioning: 'Enabled' })
      const old = await kit.put('cat')
      await kit.remove([{ key: 'cat', versionId: (await kit.put('cat')).versionId }])
      const targets = [{ key: 'cat', versionId: old.versionId, condition: { ifVersion: old.version } }]
      const body = { commitId: id(5), bucket, targets, bypassGovernance: false, owner: [] }
      await kit.meta.log.command({ kind: 'removeObjects', ...body })
      expect(await kit.head('cat')).to.include({ versionId: old.versionId })
    })
  })

  describe('versioning', () => {
    beforeEach(() => kit.configure({ versioning: 'Enabled' }))

    it('keeps the chunks of what native calls replace or delete, until the version is removed', async () => {
      const first = await kit.put('cat')
      await kit.put('cat')
      await kit.commit([
        { copy: { fromBucket: bucket, fromKey: 'cat', bucket, key: 'dog' } },
        { delete: { bucket, key: 'cat' } },
      ])
      expect(kit.world.count('t')).to.equal(0)
      const old = await kit.meta.call(meta.openObject, {
        bucket,
        key: 'cat',
        versionId: first.versionId,
        withChunks: true,
      })
      expect(old.first.chunks?.[0]?.id).to.equal(kit.lease)
      await kit.remove([{ key: 'cat', versionId: first.versionId }])
      expect(kit.world.count('t')).to.equal(1)
    })

    it('counts old versions against quotas, and always allows a delete', async () => {
      await kit.meta.call(meta.setQuota, { bucket, bytesMax: 25, objectsMax: 2 })
      await kit.put('cat')
      await kit.put('cat')
      const operations = [kit.putOf('cat')]
      expect(await refusal(kit.meta.call(meta.checkCommit, { operations }))).to.equal('QUOTA_EXCEEDED')
      expect(await refusal(kit.commit(operations))).to.equal('QUOTA_EXCEEDED')
      await kit.delete('cat')
      await kit.remove([{ key: 'cat' }])
      expect(kit.world.bucket()).to.include({ objects: 4, bytes: 20 })
    })

    it('keeps a bucket with only a delete marker from being deleted', async () => {
      await kit.remove([{ key: 'cat' }])
      expect(await refusal(kit.meta.call(meta.deleteBucket, { name: bucket }))).to.equal('CONDITION_FAILED not-empty')
      await kit.remove(await kit.versions())
      await kit.meta.call(meta.deleteBucket, { name: bucket })
    })

    it('lists everything for a client that removes each page before it asks for the next', async () => {
      for (const versioning of ['Enabled', 'Suspended', 'Enabled'] as const) {
        await kit.configure({ versioning })
        for (const key of ['a', 'a', 'b']) await kit.put(key)
      }
      for (let from = { after: '', afterVersionId: '' }, more = true; more;) {
        const page = await kit.meta.call(meta.listVersions, { bucket, limit: 1, ...from })
        await kit.remove(page.entries)
        from = { after: page.next, afterVersionId: page.nextVersionId }
        more = page.next !== ''
      }
      expect(kit.world.bucket()).to.include({ objects: 0 })
    })

    it('repeats the reason and the version ids of a session call', async () => {
      await kit.put('cat')
      const marker = (await kit.delete('cat')).versionId
      const session = id(0x5e)
      await kit.meta.call(meta.openSession, { session })
      const copy = { copy: { fromBucket: bucket, fromKey: 'cat', bucket, key: 'dog' } }
      const bodies = [
        { commit: { commitId: id(1), operations: [copy] } },
        { commit: { commitId: id(2), lease: kit.lease, operations: [kit.putOf('cat')] } },
        { removeObjects: { commitId: id(3), bucket, targets: [{ key: 'dog' }] } },
      ]
      const stream = kit.meta.session()
      for (const [i, body] of [...bodies, ...bodies].entries()) {
        stream.request({ call: i + 1, session, sequence: (i % 3) + 1, lowest: 1, ...body })
        await stream.until(i + 1)
      }
      const [, put, removal, refusedAgain, putAgain, removalAgain] = stream.replies
      expect(refusedAgain?.error).to.include({ code: 'NOT_FOUND', reason: 'delete-marker', versionId: marker })
      expect(putAgain?.commit).to.deep.equal(put?.commit ?? 'a reply')
      expect(removalAgain?.removeObjects).to.deep.equal(removal?.removeObjects ?? 'a reply')
    })

    it('is part of the image that snapshots and backups hold', async () => {
      const { versionId } = await kit.put('cat')
      await kit.delete('cat')
      const { applied, pieces } = await kit.meta.machine.image()
      const other = await openMachine(memoryStores())
      await other.install(applied.index, applied.term, pieces)
      const number = other.points.bucket(bucket)?.number ?? 0
      expect(other.points.version(number, 'cat', '')).to.include({ isMarker: true })
      expect(other.points.version(number, 'cat', versionId)?.object).to.include({ size: 10 })
    })
  })

  describe('object lock', () => {
    const lock = (defaultRetention?: { mode: 'GOVERNANCE' | 'COMPLIANCE'; days: number; years: undefined }) =>
      kit.configure({ versioning: 'Enabled', objectLock: { defaultRetention } })
    const bypass = { bypassGovernance: true }

    it('needs a bucket with a lock, and a date in the future', async () => {
      const retained = (untilMs: number) => ({ attributes: { retention: { mode: 'COMPLIANCE', untilMs } } })
      for (const more of [retained(kit.nowMs + 1), { attributes: { legalHold: 'ON' } }]) {
        expect(await refusal(kit.put('cat', 10, more))).to.equal('INVALID_ARGUMENT no-lock-config')
      }
      await lock()
      expect(await refusal(kit.put('cat', 10, retained(kit.nowMs)))).to.equal('INVALID_ARGUMENT')
    })

    it('gives plain puts and copies the default retention, which ends by committed time', async () => {
      await lock({ mode: 'COMPLIANCE', days: 1, years: undefined })
      const written = [await kit.put('cat'), await kit.copy('cat', 'dog')]
      await kit.put('cat')
      await kit.delete('dog')
      kit.meta.clock.advance(dayMs - 1)
      expect(await kit.remove(written, bypass)).to.deep.equal([locked, locked])
      kit.meta.clock.advance(1)
      expect(await kit.remove(written)).to.deep.equal(written.map(({ versionId }) => `removed ${versionId}`))
    })

    it('lets a retention only be extended, unless it is GOVERNANCE and bypassed', async () => {
      await lock({ mode: 'GOVERNANCE', days: 2, years: undefined })
      await kit.put('cat')
      const to = (mode: string, days: number) => ({ retention: { mode, untilMs: kit.nowMs + days * dayMs } })
      for (const change of [to('GOVERNANCE', 1), to('COMPLIANCE', 3), { retention: {} }]) {
        expect(await refusal(kit.update('cat', change))).to.equal(locked)
      }
      expect((await kit.update('cat', { retention: {}, ...bypass })).attributes.retention).to.equal(null)
      await kit.update('cat', to('COMPLIANCE', 1))
      await kit.update('cat', to('COMPLIANCE', 2))
      await kit.update('cat', { tags: {} })
      for (const change of [to('COMPLIANCE', 1), to('GOVERNANCE', 3), { retention: {} }]) {
        expect(await refusal(kit.update('cat', { ...change, ...bypass }))).to.equal(locked)
      }
    })

    it('keeps a version under a legal hold, whoever asks', async () => {
      await lock()
      const held = await kit.put('cat', 10, { attributes: { legalHold: 'ON' } })
      expect(await kit.remove([held], bypass)).to.deep.equal([locked])
      await kit.update('cat', { legalHold: 'OFF' })
      expect(await kit.remove([held])).to.deep.equal([`removed ${held.versionId}`])
    })
  })

  describe('keys', () => {
    const odd = ['../x', './x', '/x', 'a/..', 'a//x', 'dir/']
    const listed = async (query: object) =>
      (await kit.meta.call(meta.listObjects, { bucket, ...query })).entries.map(({ key }) => key)

    it('may be no clean paths, and are then listed only on request', async () => {
      for (const key of [...odd, 'z']) await kit.put(key)
      expect(await listed({ anyKeys: true })).to.deep.equal([...odd, 'z'])
      expect(await listed({ limit: 1 })).to.deep.equal(['z'])
      expect(await listed({ delimiter: '/' })).to.deep.equal(['a/', 'dir/', 'z'])
      expect(await listed({ prefix: 'a/', delimiter: '/' })).to.deep.equal([])
      expect(await refusal(kit.put('a\0b'))).to.equal('INVALID_ARGUMENT')
    })

    it('must be clean paths below cluster version 3', async () => {
      const old = await VersionKit.open(2)
      for (const key of odd) expect(await refusal(old.put(key))).to.equal('INVALID_ARGUMENT')
    })

    it('fold at a long delimiter, and an S3 listing leaves out a prefix that is not after its start', async () => {
      const delimiter = '-'.repeat(1000)
      for (const key of [`a${delimiter}1`, `a${delimiter}2`, 'b']) await kit.put(key)
      expect(await listed({ delimiter })).to.deep.equal([`a${delimiter}`, 'b'])
      expect(await listed({ delimiter, after: `a${delimiter}1`, s3: true })).to.deep.equal(['b'])
    })
  })

  describe('encryption', () => {
    const encrypted = { attributes: { encryption: { kind: 'customer', plainSize: 3, data: new Uint8Array(4) } } }

    it('shows the plain size, and gives no chunks to a client that cannot decrypt', async () => {
      expect(await kit.put('cat', 31, encrypted)).to.include({ size: 3 })
      await kit.copy('cat', 'dog')
      const open = (more: object) => kit.meta.call(meta.openObject, { bucket, key: 'dog', withChunks: true, ...more })
      expect(await refusal(open({}))).to.equal('INVALID_ARGUMENT key-required')
      expect((await open({ head: true })).first).to.equal(null)
      expect((await open({ canDecrypt: true })).object).to.include({ size: 3, storedSize: 31 })
    })

    it('is required of puts and copies by a bucket with default encryption', async () => {
      await kit.put('plain')
      await kit.meta.log.command({ kind: 'recordMasterKey', check: '0123456789abcdef', replaces: '' })
      await kit.configure({ encryption: 'cluster' })
      const check = (more: object) => kit.meta.call(meta.checkCommit, { operations: [kit.putOf('cat', 31, more)] })
      for (const call of [() => kit.put('cat'), () => kit.copy('plain', 'cat'), () => check({})]) {
        expect(await refusal(call())).to.equal('INVALID_ARGUMENT encryption-required')
      }
      await check(encrypted)
      await kit.put('cat', 31, encrypted)
    })
  })
})

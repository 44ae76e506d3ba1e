/** The rules of docs/design/migration.md. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { cancelMigration } from '../../../src/replication/migration/admin/finish.ts'
import { denied, failureOf, isRead, onRig } from './rig.ts'

const encrypted = { headers: { 'x-amz-server-side-encryption': 'aws:kms' }, etag: 'f'.repeat(32) }
const parts = [utf8('first'), utf8('second part'), utf8('3')]
const inYear2200 = Date.UTC(2200, 0)

describe('the rules of a migration', () => {
  it(
    '1, 2: sends only GET and HEAD, and names the version and its ETag in each read',
    onRig(async (rig) => {
      rig.put('a', 'old', { tags: { kind: 'old' } })
      rig.put('a', 'new')
      rig.source.put('parts', parts)
      rig.source.delete('a')
      await rig.pass(rig.unsampled)
      const reads = rig.requests.filter(isRead)
      expect(
        reads.filter(({ key }) => key === 'a'),
        'one GET for each small version',
      ).to.have.length(2)
      expect(rig.requests.filter(({ key, method }) => key === 'a' && method === 'HEAD')).to.deep.equal([])
      expect(reads.every(({ query, headers }) => query.has('versionId') && headers['if-match'])).to.equal(true)
      await rig.finish()
      await rig.checkEqual()
      expect([...new Set(rig.requests.map(({ method }) => method))]).to.have.members(['GET', 'HEAD'])
    }),
  )

  it(
    '2: does not mix an object that is replaced after the listing with its old attributes',
    onRig(async (rig) => {
      rig.source.versioning = undefined
      rig.put('a', 'one', encrypted)
      rig.fault = (request) => {
        if (isRead(request) && request.headers['if-match'] !== `"${'e'.repeat(32)}"`)
          rig.put('a', 'two', { ...encrypted, etag: 'e'.repeat(32) })
        return undefined
      }
      expect(await rig.pass()).to.include({ copied: 0, unsettled: 1, parked: 0 })
      expect(await rig.pass()).to.include({ copied: 1, unsettled: 0 })
      await rig.checkEqual()
    }),
  )

  it(
    '3: commits no bytes that differ from their ETag, whether small, large or in parts',
    onRig(async (rig) => {
      rig.put('small')
      rig.source.put('large', new Uint8Array(600_000))
      rig.source.put('parts', parts)
      rig.fault = (request) => (isRead(request) ? { kind: 'damage-body' } : undefined)
      expect(await rig.pass()).to.include({ copied: 0, parked: 3 })
      expect((await rig.parked()).match(/its bytes have the ETag/g)).to.have.length(3)
      expect(await rig.keys()).to.equal('')
      rig.fault = () => undefined
      expect(await rig.pass()).to.include({ copied: 3, reread: 0 })
      await rig.checkEqual()
    }),
  )

  it(
    '3: confirms bytes whose ETag is no MD5 by a second read',
    onRig(async (rig) => {
      rig.put('kms', 'secret', encrypted)
      let reads = 0
      rig.fault = (request) => (isRead(request) && ++reads === 1 ? { kind: 'damage-body' } : undefined)
      expect(await rig.pass()).to.include({ copied: 1, reread: 1 })
      expect(reads).to.equal(4)
      await rig.checkEqual()
    }),
  )

  it(
    '4: after a crash, finishes a slow version that the rest had overtaken, and reads nothing else again',
    onRig(async (rig) => {
      for (let at = 100; at < 300; at++) rig.put(`key-${at}`, '')
      rig.fault = ({ key }) => (key === 'key-170' ? { kind: 'slow', delayMs: 60_000 } : undefined)
      const passing = rig.pass()
      while (((await rig.status().catch(() => undefined))?.done?.versions ?? 0) < 199) await rig.sleep(500)
      rig.replicator.crash()
      rig.requests.length = 0
      rig.fault = () => undefined
      rig.replicator.start()
      expect(await passing).to.include({ versions: 200, parked: 0 })
      expect(rig.requests.filter(isRead).map(({ key }) => key)).to.deep.equal(['key-170'])
      expect(rig.requests.find(({ query }) => query.has('versions'))?.query.get('key-marker')).to.equal('key-163')
      expect((await rig.keys()).split(' ')).to.have.length(200)
    }),
  )

  it(
    '4: parks what exceeds a limit, and truncates nothing',
    onRig(async (rig) => {
      rig.put('k'.repeat(1025))
      rig.put('metadata', 'x', { headers: { 'x-amz-meta-note': 'n'.repeat(9000) } })
      rig.put('odd-id', 'x', { versionId: 'short' })
      rig.put('tags', 'x', { tags: Object.fromEntries(Array.from({ length: 11 }, (_, at) => [`t${at}`, ''])) })
      rig.put('usual')
      expect(await rig.pass()).to.include({ copied: 1, parked: 4 })
      expect(await rig.parked()).to.match(
        /1025 bytes long.*\nmetadata: .*metadata.*\nodd-id: .*version id.*\ntags: .*tags/,
      )
      expect(await rig.keys()).to.equal('usual')
    }),
  )

  it(
    '5: deletes nothing after a listing that failed or is empty',
    onRig(async (rig) => {
      const versions = [rig.put('a'), rig.put('b')]
      await rig.pass()
      await rig.start()
      rig.fault = ({ query }) =>
        query.has('versions') ? { kind: 'refuse', status: 500, code: 'InternalError' } : undefined
      for (const { key, versionId } of versions) rig.source.remove(key, versionId)
      await rig.sleep(10_000)
      expect(await rig.status()).to.include({ state: 'broken' })
      rig.fault = () => undefined
      expect(await rig.pass()).to.include({ removed: 0, parked: 2 })
      expect(await rig.parked()).to.include('the source lists nothing at all')
      expect(await rig.keys()).to.equal('a b')
    }),
  )

  it(
    '5: confirms each absence with HEAD',
    onRig(async (rig) => {
      const [, gone] = [rig.put('a'), rig.put('gone'), rig.put('hidden'), rig.put('refused')]
      await rig.pass()
      rig.source.remove('gone', gone.versionId)
      const versions = rig.source.versions.bind(rig.source)
      rig.source.versions = () => versions().filter(({ key }) => key === 'a')
      rig.fault = ({ key }) => (key === 'refused' ? denied : undefined)
      expect(await rig.pass()).to.include({ removed: 1, unsettled: 0, parked: 2 })
      expect(await rig.parked()).to.include('hidden: the source still has it, but no longer lists it')
      expect(await rig.keys()).to.equal('a hidden refused')
    }),
  )

  for (const refused of ['tagging', 'retention', 'legal-hold']) {
    it(
      `5: does not take a 403 on ${refused} for "none"`,
      onRig(async (rig) => {
        rig.enableLocks()
        rig.put('a')
        await rig.pass()
        rig.fault = ({ key, query }) => (key !== '' && query.has(refused) ? denied : undefined)
        expect(await failureOf(rig.finish())).to.include('1 of its versions are parked')
        expect(await rig.parked())
          .to.include(`(${refused})`)
          .and.include('403')
      }),
    )
  }

  it(
    '5: does not start if the lock configuration cannot be read',
    onRig(async (rig) => {
      rig.fault = ({ query }) => (query.has('object-lock') ? denied : undefined)
      expect(await failureOf(rig.start())).to.match(/^PERMISSION_DENIED .*object-lock/)
      expect(await rig.store.buckets.list()).to.deep.equal([])
    }),
  )

  it(
    '6: sets versioning, lock and encryption first, and the default retention and lifecycle last',
    onRig(async (rig) => {
      const { settings } = rig.source
      rig.enableLocks('<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>7</Days></DefaultRetention></Rule>')
      const method =
        '<ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>'
      settings.set(
        'encryption',
        `<ServerSideEncryptionConfiguration><Rule>${method}</Rule></ServerSideEncryptionConfiguration>`,
      )
      const rule = '<ID>old</ID><Status>Enabled</Status><Filter/><Expiration><Days>30</Days></Expiration>'
      settings.set('lifecycle', `<LifecycleConfiguration><Rule>${rule}</Rule></LifecycleConfiguration>`)
      const config = async () => (await rig.store.buckets.get(rig.bucket)).config
      rig.put('a')
      await rig.pass()
      const first = { versioning: 'Enabled', objectLock: {}, encryption: 'cluster' }
      expect(await config())
        .to.deep.include(first)
        .and.not.have.property('lifecycle')
      await rig.finish()
      expect(await config()).to.deep.equal({
        ...first,
        objectLock: { defaultRetention: { mode: 'COMPLIANCE', days: 7 } },
        lifecycle: [{ id: 'old', enabled: true, filter: {}, expireDays: 30 }],
      })
      await rig.checkEqual()
    }),
  )

  it(
    '6: keeps what was encrypted so, and parks what needs a customer key',
    onRig(async (rig) => {
      rig.put('customer', 'x', { headers: { 'x-amz-server-side-encryption-customer-algorithm': 'AES256' } })
      rig.put('kms', 'x', encrypted)
      rig.put('plain')
      expect(await rig.pass()).to.include({ copied: 2, parked: 1 })
      expect(await rig.parked()).to.match(/^customer: .*SSE-C/)
      expect((await rig.store.head(rig.bucket, 'kms')).encryption).to.equal('cluster')
      expect((await rig.store.head(rig.bucket, 'plain')).encryption).to.equal(undefined)
    }),
  )

  it(
    '6: keeps a declared KMS key, and reports another one without failing',
    onRig(async (rig) => {
      await rig.store.admin.defaults.set({ kmsKeys: ['app'] })
      for (const name of ['app', 'other']) {
        const headers = { ...encrypted.headers, 'x-amz-server-side-encryption-aws-kms-key-id': `arn:aws:kms:${name}` }
        rig.put(name, 'x', { ...encrypted, headers })
      }
      const method = '<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>other</KMSMasterKeyID>'
      const rule = `<Rule><ApplyServerSideEncryptionByDefault>${method}</ApplyServerSideEncryptionByDefault></Rule>`
      rig.source.settings.set(
        'encryption',
        `<ServerSideEncryptionConfiguration>${rule}</ServerSideEncryptionConfiguration>`,
      )
      expect(JSON.stringify((await rig.start()).losses)).to.include('defaults set --kms-key other')
      const { complete, losses } = await rig.finish()
      expect([complete, losses.filter(({ what }) => what.includes('KMS')).length]).to.eql([true, 2])
      expect((await rig.store.head(rig.bucket, 'app')).kms).to.eql({ keyId: 'arn:aws:kms:app' })
      expect(await rig.store.head(rig.bucket, 'other'))
        .to.include({ encryption: 'cluster' })
        .and.not.have.property('kms')
      expect((await rig.store.buckets.get(rig.bucket)).config)
        .to.include({ encryption: 'cluster' })
        .and.not.have.property('kms')
    }),
  )

  it(
    '7: applies no lock before everything has arrived, so a cancelled copy can be deleted',
    onRig(async (rig) => {
      rig.enableLocks()
      const { versionId } = rig.put('a', 'a', {
        retention: { mode: 'COMPLIANCE', untilMs: inYear2200 },
        legalHold: true,
      })
      rig.put('bad')
      rig.fault = ({ key }) => (key === 'bad' ? denied : undefined)
      await rig.pass()
      expect(await failureOf(rig.finish())).to.include('parked')
      await cancelMigration(rig.operator, rig.bucket)
      await rig.store.remove(rig.bucket, [{ key: 'a', versionId }])
      await rig.store.buckets.delete(rig.bucket)
    }),
  )

  it(
    '8: rereads tags and locks, and ends with a pass without differences',
    onRig(async (rig) => {
      rig.enableLocks()
      const [tagged, locked] = [rig.put('tagged', 't', { tags: { old: 'yes' } }), rig.put('locked')]
      await rig.pass()
      tagged.tags = undefined
      Object.assign(locked, { retention: { mode: 'COMPLIANCE', untilMs: inYear2200 }, legalHold: true })
      rig.put('late')
      expect(await rig.verify()).to.deep.equal(['lock locked', 'missing late', 'tags tagged'])
      const { equal, proof } = await rig.finish()
      expect({ equal, ...proof.tally }).to.include({ equal: true, versions: 3, copied: 0, updated: 0, locked: 1 })
      await rig.checkEqual()
      await rig.store.put(rig.bucket, 'new', 'the bucket is writable')
    }),
  )

  it(
    '8: does not finish while the source is written to, and leaves the bucket read-only',
    onRig(async (rig) => {
      rig.put('a')
      await rig.pass()
      rig.fault = ({ query }) => void (query.has('versions') && rig.put('a'))
      expect(await failureOf(rig.finish())).to.include('the source still changes')
      expect(await failureOf(rig.store.put(rig.bucket, 'new', ''))).to.include('holdfast migrate finish copy')
    }),
  )

  it(
    '8: finishes with a parked version only on request, and lists it',
    onRig(async (rig) => {
      rig.put('a')
      rig.put('bad')
      await rig.start()
      rig.fault = ({ key }) => (key === 'bad' ? denied : undefined)
      expect(await failureOf(rig.finish())).to.include('--skip-parked')
      const { equal, skipped } = await rig.finish(true)
      expect([equal, skipped.map(({ key }) => key)]).to.deep.equal([false, ['bad']])
    }),
  )

  it(
    '8: finds other bytes under the same ETag only with --deep',
    onRig(async (rig) => {
      const { bytes } = rig.put('a')
      await rig.pass()
      bytes[0] = 0
      expect([await rig.verify(), await rig.verify(true)]).to.deep.equal([[], ['bytes a']])
    }),
  )
})

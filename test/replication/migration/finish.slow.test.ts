/** What `finish` must not pass over, and what it leaves behind when it fails. */

import { expect } from 'chai'
import { jobRules } from '../../../src/meta/jobs/call-rules.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { applyEach } from '../../../src/replication/migration/settings.ts'
import { denied, failureOf, onRig } from './rig.ts'

describe('the end of a migration', () => {
  it(
    'goes on catching up, and takes a new start, after a failure that follows the proof',
    onRig(async (rig) => {
      rig.put('a')
      await rig.pass()
      rig.fault = ({ query }) =>
        query.has('policy') ? { kind: 'refuse', status: 500, code: 'InternalError' } : undefined
      expect(await failureOf(rig.finish())).to.include('500')
      expect((await rig.status()).state).not.to.equal('finishing')
      rig.fault = () => undefined
      rig.put('b')
      expect(await rig.pass()).to.include({ copied: 1 })
      await rig.finish()
      await rig.checkEqual()
    }),
  )

  it(
    'parks a version whose tags the source announces and does not send, and keeps the tags of the others',
    onRig(async (rig) => {
      for (const key of ['a', 'b']) rig.put(key, key, { tags: { kind: key } })
      rig.fault = ({ key, query }) =>
        key === 'a' && query.has('tagging') ? { kind: 'refuse', status: 501, code: 'NotImplemented' } : undefined
      await rig.pass({ concurrency: 1 })
      expect(await failureOf(rig.finish())).to.include('1 of its versions are parked')
      expect((await rig.store.head(rig.bucket, 'b')).tags).to.deep.equal({ kind: 'b' })
    }),
  )

  it(
    'does not call a version equal whose lock it cannot keep',
    onRig(async (rig) => {
      rig.put('a', 'a', { legalHold: true })
      await rig.pass()
      expect(await failureOf(rig.finish())).to.include('1 of its versions are parked')
    }),
  )

  it(
    'keeps a public policy out if the public access block cannot be read',
    onRig(async (rig) => {
      const Statement = { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: '*' }
      rig.source.settings.set('policy', JSON.stringify({ Statement }))
      rig.fault = ({ query }) => (query.has('publicAccessBlock') ? denied : undefined)
      await rig.pass()
      expect((await rig.finish()).settings).not.to.include('policy')
    }),
  )

  it(
    "keeps a public bucket of MinIO public if the cluster refuses MinIO's dialect",
    onRig(async (rig) => {
      const policy = JSON.stringify({
        Statement: { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: '*' },
      })
      rig.source.settings.set('policy', policy)
      rig.s3.profile = (request, { plain }) => {
        const answer = plain(request)
        return { ...answer, headers: { ...answer.headers, server: 'MinIO' } }
      }
      await rig.pass()
      const { buckets } = rig.operator.store
      const configure = buckets.configure.bind(buckets)
      buckets.configure = (name, change) =>
        change.policy?.includes('-minio')
          ? Promise.reject(new StoreError('INCOMPATIBLE_VERSION', 'no'))
          : configure(name, change)
      expect(JSON.stringify((await rig.finish()).losses)).to.include('holdfast upgrade')
      expect((await buckets.get(rig.bucket)).config.policy).to.equal(policy)
    }),
  )

  it(
    'restricts public access before it sets the policy, and sets the default retention only after it',
    onRig(async (rig) => {
      const { bucket, store } = rig
      await store.buckets.create(bucket)
      const configure: typeof store.buckets.configure = (name, change) =>
        'policy' in change
          ? Promise.reject(new StoreError('PERMISSION_DENIED', 'no'))
          : store.buckets.configure(name, change)
      const failing = { buckets: { configure } } as typeof store
      const block = {
        blockPublicAcls: true,
        ignorePublicAcls: true,
        blockPublicPolicy: true,
        restrictPublicBuckets: true,
      }
      const objectLock = { defaultRetention: { mode: 'COMPLIANCE', days: 1 } } as const
      await store.buckets.configure(bucket, { versioning: 'Enabled' })
      const wanted = { policy: '{}', publicAccessBlock: block, objectLock }
      expect(await failureOf(applyEach({ store: failing, bucket }, wanted, rig.operator.signal))).to.include('DENIED')
      const { config } = await store.buckets.get(bucket)
      expect([config.publicAccessBlock?.restrictPublicBuckets, config.objectLock]).to.deep.equal([true, undefined])
    }),
  )

  it(
    'parks content under the name of the prefix itself',
    onRig(async (rig) => {
      rig.put('dir/', 'content')
      rig.put('dir/a')
      expect(await rig.pass({ source: { ...rig.route.source, prefix: 'dir/' } })).to.include({ copied: 1, parked: 1 })
      expect(await rig.parked()).to.include('the prefix itself')
    }),
  )

  it('needs the same rights to change a migration as to create it', () => {
    const { createJob, changeJob } = jobRules
    const job = { kind: 'migration', name: 'photos', bucket: 'photos' }
    expect(changeJob.needs({ job } as never)).to.deep.equal(createJob.needs(job as never))
  })
})

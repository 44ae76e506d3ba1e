/** Versions, locks and the probe, against the simulated S3 store. */

import { expect } from 'chai'
import { openArchive } from '../../../src/archive/store/open.ts'
import type { Archive } from '../../../src/archive/types.ts'
import type { ArchiveFiles } from '../../../src/ports/archive/files.ts'
import { s3ArchiveFiles } from '../../../src/replication/archive/files.ts'
import { claimArchive } from '../../../src/replication/archive/owner.ts'
import { type ProbeOptions, probeStore } from '../../../src/replication/archive/probe.ts'
import { S3Connection } from '../../../src/replication/s3/connection.ts'
import type { MemoryBucket } from '../../../src/sim/s3/bucket.ts'
import { type Fault, MemoryS3 } from '../../../src/sim/s3/store.ts'
import { failureOf } from '../../support/outcomes.ts'
import { collected, s3Env } from '../../support/peers/client.ts'
import { addPoint, chunkOf, env, masterKey, outcomes, writing } from './kit.ts'

const { signal } = new AbortController()
const dayMs = 86_400_000

describe("an archive's files in an S3 store", () => {
  const chunks = [chunkOf(1, 100)]
  let s3: MemoryS3
  let bucket: MemoryBucket
  const connect = (): S3Connection =>
    new S3Connection(
      { ...s3Env, openHttp: s3.openHttp },
      { origin: s3.origin, credentials: s3.credentials, attempts: 2 },
    )
  const files = (): ArchiveFiles => s3ArchiveFiles(connect(), 'safe', 'site/', signal)
  const open = (): Archive => openArchive(env, { files: files(), masterKeys: [masterKey] })
  const probe = (changes: Partial<ProbeOptions> = {}): ReturnType<typeof probeStore> =>
    probeStore(
      connect(),
      { bucket: 'safe', prefix: 'site/', writer: { clusterId: 'one', incarnation: 1 }, lockMs: 0, ...changes },
      signal,
    )
  const keys = (): string[] => bucket.versions().map(({ key }) => key)
  const setRule = (rule: string, status = 'Enabled'): void => {
    bucket.settings.set(
      'lifecycle',
      `<LifecycleConfiguration><Rule><ID>tidy</ID><Status>${status}</Status>${rule}</Rule></LifecycleConfiguration>`,
    )
  }

  beforeEach(() => {
    s3 = new MemoryS3(s3Env)
    s3.pageSize = 2
    bucket = s3.createBucket('safe')
  })

  it('archive rule 7: reads look beneath delete markers and well-formed overwrites', async () => {
    bucket.enableObjectLock()
    const point = await addPoint(open(), 1, chunks)
    await addPoint(open(), 1, [chunkOf(1, 5)])
    for (const key of keys()) {
      bucket.put(key, Buffer.from('ransom note'))
      bucket.delete(key)
    }
    const { points } = await open().points()
    expect(points[0]).to.deep.include(point)
    expect(await outcomes(open(), points, chunks)).to.deep.equal(['ok'])
  })

  it('archive rule 7: reads pass over a backdated version', async () => {
    bucket.enableObjectLock()
    s3.intercept = ({ method, key }) => {
      if (method === 'PUT') bucket.put(key, Buffer.from('HFPOINT1'.repeat(20)))
      return undefined
    }
    await addPoint(open(), 1, chunks)
    expect(await outcomes(open(), (await open().points()).points, chunks)).to.deep.equal(['ok'])
  })

  it("archive rule 7: a lock grows beneath a delete marker, never shrinks, and ends by the store's clock", async () => {
    bucket.enableObjectLock()
    s3.skewMs = -100 * dayMs
    const nowMs = await files().nowMs()
    const point = await addPoint(open(), 1, chunks, writing(masterKey, nowMs + dayMs))
    expect(await open().removePoint(point)).to.equal(false)
    const name = 'points/p1.point'
    bucket.delete(`site/${name}`)
    await files().lock(name, nowMs + 3 * dayMs)
    await files().lock(name, nowMs + dayMs)
    s3.skewMs += 2 * dayMs
    expect(await files().remove(name)).to.equal(false)
    s3.skewMs += 2 * dayMs
    expect(await files().remove(name)).to.equal(true)
    expect(keys().filter((key) => key.includes('points/'))).to.deep.equal([`site/${name}.copy`])
    expect((await failureOf(files().lock(name, nowMs + 9 * dayMs))).code).to.equal('NOT_FOUND')
  })

  it('archive rule 7: the probe refuses expiry and cold storage, but only on its prefix', async () => {
    const expiry = '<Expiration><Days>30</Days></Expiration>'
    const moves = (to: string): string => `<Transition><Days>0</Days><StorageClass>${to}</StorageClass></Transition>`
    for (const rule of [
      expiry,
      `<Prefix>si</Prefix>${expiry}`,
      `<Filter><And><Prefix>site/packs/a</Prefix></And></Filter>${expiry}`,
      '<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>',
      moves('GLACIER'),
      moves('DEEP_ARCHIVE'),
    ]) {
      setRule(rule)
      expect((await failureOf(probe())).message, rule).to.include('lifecycle rule "tidy"')
    }
    expect(keys()).to.deep.equal([])
    for (const rule of [
      `<Filter><Prefix>site/logs/</Prefix></Filter>${expiry}`,
      `<Filter><Tag><Key>a</Key><Value>b</Value></Tag></Filter>${expiry}`,
      '<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>',
      moves('GLACIER_IR'),
    ]) {
      setRule(rule)
      expect(await probe(), rule).to.deep.equal({ warnings: [] })
    }
    setRule(expiry, 'Disabled')
    await probe()
    s3.intercept = ({ query }) =>
      query.has('lifecycle') ? { kind: 'refuse', status: 403, code: 'AccessDenied' } : undefined
    expect((await probe()).warnings.join()).to.include('cannot read the lifecycle rules')
  })

  it('archive rule 7: the probe refuses --lock unless the store enforces locks', async () => {
    expect((await failureOf(probe({ lockMs: dayMs }))).message).to.include('does not have it')
    bucket.enableObjectLock()
    await probe({ lockMs: dayMs })
    bucket.isRetained = () => false
    expect((await failureOf(probe({ lockMs: dayMs }))).message).to.include('let a locked file be deleted')
  })

  it('gives a prefix to one cluster, and leaves other files alone', async () => {
    const foreign = ['site/owners/list.txt', 'site/probes/mars', 'site/readme']
    for (const key of foreign) bucket.put(key, Buffer.from('theirs'), { modifiedMs: 0 })
    await probe()
    expect((await failureOf(probe({ writer: { clusterId: 'another', incarnation: 1 } }))).code).to.equal(
      'WRONG_CLUSTER',
    )
    expect(keys()).to.have.members([...foreign, 'site/owners/one.owner'])
    bucket.delete('site/owners/one.owner')
    const claims = await Promise.allSettled(
      ['a', 'b'].map((id) => claimArchive(files(), { clusterId: id, incarnation: 1 })),
    )
    expect(claims.map(({ status }) => status)).to.have.members(['fulfilled', 'rejected'])
  })

  for (const [method, status, code, cause] of [
    ['GET', 403, 'InvalidAccessKeyId', /^UNAUTHENTICATED .*check the access key/],
    ['GET', 404, 'NoSuchBucket', /^NOT_FOUND .*NoSuchBucket/],
    ['PUT', 507, 'XMinioStorageFull', /^NO_SPACE .*store is full/],
    ['PUT', 400, 'XMinioAdminBucketQuotaExceeded', /^NO_SPACE .*store is full/],
    ['PUT', 503, 'SlowDown', /^OVERLOADED .*throttling/],
    ['DELETE', 403, 'AccessDenied', /^PERMISSION_DENIED DELETE/],
  ] as const) {
    it(`names the cause of ${code}`, async () => {
      s3.intercept = (request) => (request.method === method ? { kind: 'refuse', status, code } : undefined)
      const error = await failureOf(probe())
      expect(`${error.code} ${error.message}`).to.match(cause)
    })
  }

  it('repeats lost writes and cut reads, and calls a file missing only if the store does', async () => {
    bucket.versioning = 'Enabled'
    const faults: (Fault | undefined)[] = [{ kind: 'lose-response' }, undefined, { kind: 'cut-body' }]
    s3.intercept = ({ key }) => (key === '' ? undefined : faults.shift())
    await files().put('a', [Buffer.from('content')], 0)
    expect(Buffer.from(await files().get('a')).toString()).to.equal('content')
    expect(await collected(files().list(''))).to.have.length(1)
    expect((await failureOf(files().get('b'))).code).to.equal('NOT_FOUND')
    faults.push({ kind: 'refuse', status: 404, code: '' })
    expect((await failureOf(files().get('a'))).code).to.equal('UNAVAILABLE')
    s3.buckets.clear()
    expect((await failureOf(files().get('a'))).code).to.equal('UNAVAILABLE')
  })
})

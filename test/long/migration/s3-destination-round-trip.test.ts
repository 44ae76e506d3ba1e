/** Off-site copies in real S3 stores, and their restores. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import * as s3 from '@aws-sdk/client-s3'
import { expect } from 'chai'
import type { Difference } from '../../../src/replication/admin/verify.ts'
import { ruleName } from '../../../src/replication/rule/rule.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { checkRoundTrip, firstSeed, objectsOf } from '../../replication/offsite/round-trip.ts'
import { collected } from '../../support/peers/client.ts'
import { type Peer, startGarage, startMinio, startSeaweedfs } from '../../support/peers/peers.ts'
import { runCommand, until } from '../../support/processes.ts'
import { lagOf } from '../../support/replication.ts'
import { requires } from '../../support/requires.ts'
import { type TestSite, TwoSites } from '../../support/two-sites.ts'

const ruleActions =
  'ListBucket GetObject PutObject DeleteObject AbortMultipartUpload GetObjectTagging PutObjectTagging DeleteObjectTagging'

/** Its `environment` has a key with only the rights that a rule needs. */
async function withRuleKey(minio: Peer, directory: string): Promise<Peer> {
  const { origin, credentials } = minio
  const file = join(directory, 'policy.json')
  const statement = {
    Effect: 'Allow',
    Action: ruleActions.split(' ').map((name) => `s3:${name}`),
    Resource: ['arn:aws:s3:::*'],
  }
  writeFileSync(file, JSON.stringify({ Version: '2012-10-17', Statement: [statement] }))
  const host = origin.replace('//', `//${credentials.accessKeyId}:${credentials.secretAccessKey}@`)
  for (const line of [
    'user add far rule rule-secret',
    `policy create far rule ${file}`,
    'policy attach far rule --user rule',
  ]) {
    const { code, output } = await runCommand('env', [
      `HOME=${directory}`,
      'MC_UPDATE=off',
      `MC_HOST_far=${host}`,
      'mc',
      'admin',
      ...line.split(' '),
    ])
    expect(code, output).to.equal(0)
  }
  return {
    ...minio,
    environment: { ...minio.environment, AWS_ACCESS_KEY_ID: 'rule', AWS_SECRET_ACCESS_KEY: 'rule-secret' },
  }
}

async function createFar({ client }: Peer, Bucket: string, kind: 'plain' | 'versioned' | 'locked'): Promise<void> {
  await client.send(
    new s3.CreateBucketCommand({ Bucket, ...(kind === 'locked' && { ObjectLockEnabledForBucket: true }) }),
  )
  const expiry = { ID: 'year', Status: 'Enabled', Filter: { Prefix: '' }, Expiration: { Days: 365 } } as const
  await client.send(
    new s3.PutBucketLifecycleConfigurationCommand({ Bucket, LifecycleConfiguration: { Rules: [expiry] } }),
  )
  if (kind === 'versioned')
    await client.send(new s3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }))
  if (kind !== 'locked') return
  const lock = { ObjectLockEnabled: 'Enabled', Rule: { DefaultRetention: { Mode: 'COMPLIANCE', Days: 1 } } } as const
  await client.send(new s3.PutObjectLockConfigurationCommand({ Bucket, ObjectLockConfiguration: lock }))
  const Rules = [{ ApplyServerSideEncryptionByDefault: { SSEAlgorithm: 'AES256' } } as const]
  await client.send(new s3.PutBucketEncryptionCommand({ Bucket, ServerSideEncryptionConfiguration: { Rules } }))
}

describe('the round trip through an S3 store', function () {
  this.timeout(90_000)
  let sites: TwoSites
  let site: TestSite
  let peer: Peer

  const add = async (
    { origin, environment: env }: Peer,
    bucket: string,
    path: string,
    ...flags: string[]
  ): Promise<string> => {
    await site.store.buckets.create(bucket)
    const { code, stderr } = await site.run(
      ['replication', 'add', bucket, '--to', `${origin}/${path}`, '--deletes', ...flags],
      { env },
    )
    expect(code, stderr).to.equal(0)
    return stderr
  }
  const settle = async (bucket: string): Promise<string[]> => {
    const isIdle = async (): Promise<unknown> => {
      const lag = await lagOf(site, bucket)
      return expect(lag, JSON.stringify(lag)).to.include({ state: 'following', lagObjects: lag?.parked })
    }
    await until(`${bucket} is copied`, isIdle, 45_000)
    return (await collected(site.store.admin.jobs.notes(ruleName(bucket), 'parked'))).map(({ key }) => key)
  }
  const verify = async (bucket: string, ...flags: string[]): Promise<string[]> => {
    const { code, stdout, stderr } = await site.run(['replication', 'verify', bucket, '--json', ...flags])
    expect(stdout, stderr).to.contain('"listed"')
    const { listed } = JSON.parse(stdout) as { listed: Difference[] }
    expect(code).to.equal(Math.sign(listed.length))
    return listed.map(({ key }) => key)
  }
  const restore = async ({ origin, environment: env }: Peer, path: string, into: string): Promise<void> => {
    const { code, stdout, stderr } = await site.run(
      ['migrate', 'start', into, '--from', `${origin}/${path}`, '--wait'],
      { env },
    )
    expect(code, stdout + stderr).to.equal(0)
    await site.ok(['migrate', 'finish', into])
  }
  const roundTrips = (
    name: string,
    start: (directory: string) => Promise<Peer>,
    kinds: Parameters<typeof createFar>[2][],
  ): void => {
    before(async () => {
      peer = await start(join(site.cluster.directory, name))
    })
    after(() => peer.stop())
    for (const [at, kind] of kinds.entries()) {
      it(`restores every object from a ${kind} bucket (seed ${firstSeed + at})`, async () => {
        const [bucket, random] = [`${name}-${kind}`, new Seeded(firstSeed + at).fork(name)]
        const path = bucket + random.pick(['', '/site'])
        await createFar(peer, bucket, kind)
        expect((await add(peer, bucket, path, '--allow-unencrypted')).includes('keeps no versions')).to.equal(
          kind === 'plain',
        )
        const steps = {
          settle: () => settle(bucket),
          verify: () => verify(bucket),
          restore: (into: string) => restore(peer, path, into),
        }
        await checkRoundTrip(
          { store: site.store, bucket, keepsFolders: name !== 'weed', largeBytes: 9 * 2 ** 20, ...steps },
          random,
        )
        await site.ok(['replication', 'rm', bucket])
      })
    }
  }

  before(async () => {
    sites = await TwoSites.start()
    site = sites.a
    site.startReplicator()
  })

  after(() => sites.stop())

  requires('minio', 'mc').describe('MinIO', () => {
    roundTrips('minio', (directory) => startMinio(directory, { encrypts: true }), ['plain', 'locked'])

    it('restores an encrypted folder and tags with the key of the rule', async () => {
      const narrow = await withRuleKey(peer, site.cluster.directory)
      for (const kind of ['plain', 'versioned'] as const) {
        await createFar(peer, kind, kind)
        expect(await add(narrow, kind, kind)).to.contain('cannot tell whether')
        for (const key of ['a', 'dir/', 'dir/b'])
          await site.store.put(kind, key, key === 'dir/' ? '' : key, { encryption: 'cluster', tags: { a: 'b' } })
        await settle(kind)
        expect(await verify(kind, '--deep')).to.deep.equal([])
        await restore(narrow, kind, `${kind}-restored`)
        expect(await objectsOf(site.store, `${kind}-restored`)).to.deep.equal(await objectsOf(site.store, kind))
      }
    })

    it('reports a key that a deleted one would hide, or that would hide one, until those versions are gone', async () => {
      const [Bucket, { store }, { client }] = ['hidden', site, peer]
      await createFar(peer, Bucket, 'versioned')
      await add(peer, Bucket, Bucket)
      for (const key of ['data', 'x/y', 'z/1']) await store.put(Bucket, key, key)
      await settle(Bucket)
      await store.remove(Bucket, [{ key: 'data' }, { key: 'x/y' }])
      await settle(Bucket)
      for (const key of ['data/part-0', 'x']) await store.put(Bucket, key, key)
      expect(await settle(Bucket)).to.have.members(['data/part-0', 'x'])
      // Release 0.4 left copies below a marker.
      await client.send(new s3.PutObjectCommand({ Bucket, Key: 'z', Body: 'z' }))
      await client.send(new s3.DeleteObjectCommand({ Bucket, Key: 'z' }))
      expect(await verify(Bucket)).to.have.members(['data/part-0', 'x', 'z/1'])
      const { Versions = [], DeleteMarkers = [] } = await client.send(new s3.ListObjectVersionsCommand({ Bucket }))
      for (const { Key, VersionId } of [...Versions, ...DeleteMarkers])
        await client.send(new s3.DeleteObjectCommand({ Bucket, Key, VersionId }))
      expect(await verify(Bucket, '--repair')).to.deep.equal([])
      await restore(peer, Bucket, 'shown')
      expect(await objectsOf(store, 'shown')).to.deep.equal(await objectsOf(store, Bucket))
    })
  })

  requires('weed').describe('SeaweedFS', () => roundTrips('weed', startSeaweedfs, ['plain', 'versioned']))
  requires('garage').describe('Garage', () => {
    roundTrips('garage', startGarage, ['plain'])

    it('writes nothing for a key whose leading slash it drops', async () => {
      await createFar(peer, 'slash', 'plain')
      await add(peer, 'slash', 'slash')
      await site.store.put('slash', '/lead', 'x')
      expect(await settle('slash')).to.deep.equal(['/lead'])
      expect(await verify('slash')).to.deep.equal(['/lead'])
    })
  })
})

/** Rules from a real cluster to real S3 stores. The AWS SDK judges what arrives. */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  GetObjectTaggingCommand,
  HeadObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import type { RuleView } from '../../../src/cli/replication/rules.ts'
import type { JobNote } from '../../../src/model/replication/jobs.ts'
import { sha256 } from '../../support/content.ts'
import { type Minio, type Peer, startGarage, startMinio, startSeaweedfs } from '../../support/peers/peers.ts'
import { type Ended, type Running, until } from '../../support/processes.ts'
import { contentsOf, lagOf, untilState } from '../../support/replication.ts'
import { requires } from '../../support/requires.ts'
import { kill, type TestSite, TwoSites } from '../../support/two-sites.ts'

const mib = 2 ** 20

async function digestsAt({ client }: Peer, Bucket: string, Prefix = ''): Promise<Record<string, string>> {
  const digests: Record<string, string> = {}
  for (const { Key = '' } of (await client.send(new ListObjectsV2Command({ Bucket, Prefix }))).Contents ?? []) {
    const { Body } = await client.send(new GetObjectCommand({ Bucket, Key }))
    digests[Key.slice(Prefix.length)] = sha256(await Body!.transformToByteArray())
  }
  return digests
}

async function digestsOf({ store }: TestSite, bucket: string): Promise<Record<string, string>> {
  const digests: Record<string, string> = {}
  for (const { key } of (await store.listPage(bucket)).entries)
    digests[key] = sha256(await (await store.get(bucket, key)).bytes())
  return digests
}

describe('a rule to an S3 store', function () {
  this.timeout(120_000)
  let sites: TwoSites
  let a: TestSite
  let replicator: Running
  const directory = (name: string): string => join(a.cluster.directory, name)
  const create = async (peer: Peer, bucket: string): Promise<void> => {
    await a.store.buckets.create(bucket, { config: { versioning: 'Enabled' } })
    await peer.client.send(new CreateBucketCommand({ Bucket: bucket }))
  }
  const add = (peer: Peer, path: string, ...flags: string[]): Promise<Ended> =>
    a.run(['replication', 'add', path.split('/')[0]!, '--to', `${peer.origin}/${path}`, ...flags], {
      env: peer.environment,
    })
  const added = async (...args: Parameters<typeof add>): Promise<void> => {
    const { code, stderr } = await add(...args)
    expect(code, stderr).to.equal(0)
  }
  const untilIdle = (bucket: string, parked = 0): Promise<unknown> =>
    until(
      `${bucket} is copied`,
      async () => {
        const lag = await lagOf(a, bucket)
        return expect(lag, JSON.stringify(lag)).to.include({ state: 'following', lagObjects: parked, parked })
      },
      45_000,
    )
  const parkedOf = async (bucket: string): Promise<string> => {
    const { parkedChanges } = await a.json<{ parkedChanges: JobNote[] }>(['replication', 'status', bucket])
    return parkedChanges.map(({ key, reason }) => `${key}: ${reason}`).join('\n')
  }

  before(async () => {
    sites = await TwoSites.start()
    a = sites.a
    replicator = a.startReplicator()
  })

  after(() => sites.stop())

  requires('minio').describe('in MinIO', () => {
    let minio: Minio
    before(async () => {
      minio = await startMinio(directory('minio'), { encrypts: true })
    })
    after(() => minio.stop())

    it('refuses a wrong key, a missing bucket and one that is not empty', async () => {
      await create(minio, 'refused')
      const stranger = { ...minio, environment: { ...minio.environment, AWS_SECRET_ACCESS_KEY: 'wrong' } }
      expect((await add(stranger, 'refused')).stderr).to.contain('SignatureDoesNotMatch')
      await a.store.buckets.create('absent')
      expect((await add(minio, 'absent')).stderr).to.contain('NoSuchBucket')
      await minio.client.send(new PutObjectCommand({ Bucket: 'refused', Key: 'theirs', Body: 'x' }))
      expect((await add(minio, 'refused')).stderr).to.contain('is not empty')
      expect(await a.json(['replication', 'ls'])).to.deep.equal([])
    })

    it('converges after kills of the replicator and of the store', async () => {
      await create(minio, 'kills')
      await a.store.put('kills', 'large', randomBytes(40 * mib + 1))
      await Promise.all(
        Array.from({ length: 60 }, (_, at) => a.store.put('kills', `small/${at}`, randomBytes(at * 100))),
      )
      await added(minio, 'kills/site', '--deletes', '--rate', '16MiB')
      await until(
        'the copy has begun',
        async () => (await a.json<RuleView>(['replication', 'status', 'kills'])).traffic.sentBytes > 0,
      )
      await kill(replicator)
      expect(await digestsAt(minio, 'kills', 'site/')).not.to.have.property('large')
      await a.store.put('kills', 'small/1', 'changed')
      await a.store.delete('kills', 'small/2')
      await minio.kill()
      replicator = a.startReplicator()
      expect((await untilState(a, 'kills', 'broken')).error).to.contain('ECONNREFUSED')
      await minio.restart()
      await untilIdle('kills')
      expect(await digestsAt(minio, 'kills', 'site/')).to.deep.equal(await digestsOf(a, 'kills'))
      expect(await a.ok(['replication', 'verify', 'kills'])).to.contain('no differences')
    })

    it('parks the keys that MinIO cannot hold, and finds and repairs a damaged copy', async () => {
      await create(minio, 'odd')
      for (const key of ['a', 'fine', 'x/y']) await a.store.put('odd', key, key, { md5: true })
      await added(minio, 'odd')
      await untilIdle('odd')
      for (const key of ['a/b', 'x', 'n'.repeat(300)]) await a.store.put('odd', key, key)
      await untilIdle('odd', 3)
      expect(await parkedOf('odd')).to.match(/^a\/b: .*both.*\nn+: .*InvalidObjectName.*\nx: .*both/)
      expect(await digestsAt(minio, 'odd')).to.have.keys('a', 'fine', 'x/y')
      for (const key of ['a/b', 'x', 'n'.repeat(300)]) await a.store.delete('odd', key)
      await minio.client.send(new DeleteObjectCommand({ Bucket: 'odd', Key: 'a' }))
      const { Metadata } = await minio.client.send(new HeadObjectCommand({ Bucket: 'odd', Key: 'fine' }))
      await minio.client.send(new PutObjectCommand({ Bucket: 'odd', Key: 'fine', Body: 'FINE', Metadata }))
      const { code, stdout } = await a.run(['replication', 'verify', 'odd'])
      expect(code).to.equal(1)
      expect(stdout).to.contain('missing in the copy: a (').and.to.contain('2 differences')
      await a.ok(['replication', 'verify', 'odd', '--repair'])
      expect((await a.run(['replication', 'failover', 'odd'])).stderr).to.contain('has no failover')
      await a.ok(['replication', 'rm', 'odd'])
      expect(await a.store.replica.pairing('odd')).to.equal(undefined)
    })

    it('forgets a key that MinIO cannot hold once it is deleted', async () => {
      await create(minio, 'slashes')
      await added(minio, 'slashes', '--deletes')
      await a.store.put('slashes', 'a//b', 'x')
      await untilIdle('slashes', 1)
      await a.store.remove('slashes', [{ key: 'a//b' }])
      await untilIdle('slashes')
    })

    it('is restored into an empty cluster with its times, ids, ETags, tags and encryption', async () => {
      await create(minio, 'trip')
      const described = {
        contentType: 'text/x',
        metadata: { note: 'grüße  x' },
        headers: { 'content-encoding': 'gzip', 'x-amz-storage-class': 'ONEZONE_IA' },
      }
      await a.store.put('trip', 'a b+ü', 'one', { ...described, tags: { kind: 'first' } })
      await a.store.put('trip', 'empty', '')
      await a.store.put('trip', 'secret', randomBytes(9 * mib), { encryption: 'cluster' })
      await added(minio, 'trip/site')
      await a.store.update('trip', 'a b+ü', { tags: { kind: 'second one' } })
      await untilIdle('trip')
      const { TagSet } = await minio.client.send(new GetObjectTaggingCommand({ Bucket: 'trip', Key: 'site/a b+ü' }))
      expect(TagSet).to.deep.equal([{ Key: 'kind', Value: 'second one' }])
      const secret = await minio.client.send(new HeadObjectCommand({ Bucket: 'trip', Key: 'site/secret' }))
      expect(secret.ServerSideEncryption).to.equal('AES256')
      const { b } = sites
      b.startReplicator()
      await b.ok(['migrate', 'start', 'trip', '--from', `${minio.origin}/trip/site`, '--wait'], {
        env: minio.environment,
      })
      await b.ok(['migrate', 'finish', 'trip'])
      expect(await contentsOf(b, 'trip')).to.deep.equal(await contentsOf(a, 'trip'))
      expect(await b.store.head('trip', 'a b+ü')).to.deep.include(described)
      expect(await b.store.head('trip', 'secret')).to.include({ encryption: 'cluster' })
    })
  })

  for (const [program, start] of Object.entries({ weed: startSeaweedfs, garage: startGarage })) {
    requires(program).it(`follows puts and deletes in ${program}`, async () => {
      const peer = await start(directory(program))
      try {
        await create(peer, program)
        for (const key of ['a/b', 'a.b', 'gone', 'ü +']) await a.store.put(program, key, key)
        await a.store.put(program, 'large', randomBytes(9 * mib))
        await a.store.put(program, 'tagged', 'x', { tags: { a: 'b' } })
        await added(peer, program, '--deletes')
        await untilIdle(program)
        // SeaweedFS takes it for `a/b`.
        await a.store.put(program, 'a//b', 'other')
        await untilIdle(program, program === 'weed' ? 1 : 0)
        // The store has no `c/d`, and must not get one.
        await a.store.put(program, 'c//d', 'first')
        await untilIdle(program, program === 'weed' ? 2 : 0)
        expect(await digestsAt(peer, program)).not.to.have.property('c/d')
        await a.store.remove(program, [{ key: 'a//b' }, { key: 'c//d' }])
        await a.store.delete(program, 'gone')
        await untilIdle(program)
        expect(await digestsAt(peer, program)).to.deep.equal(await digestsOf(a, program))
        expect(await a.ok(['replication', 'verify', program])).to.contain('no differences')
        await a.ok(['replication', 'rm', program])
      } finally {
        await peer.stop()
      }
    })
  }
})

/** `holdfast migrate` from a real MinIO into a secure cluster, judged by boto3 and restic. */

import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  CreateBucketCommand,
  DeleteBucketCommand,
  DeleteObjectCommand,
  PutObjectCommand,
  PutObjectTaggingCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import { boto3, MigrationSite } from '../../support/peers/migration.ts'
import { type Minio, startMinio } from '../../support/peers/peers.ts'
import { startReadGate } from '../../support/peers/read-gate.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

requires('minio', boto3).describe('a migration from MinIO', () => {
  let site: MigrationSite
  let minio: Minio
  const migrate = (line: string, code = 0): Promise<string> => site.run(`migrate ${line}`, minio.environment, code)
  const put = (Bucket: string, Key: string, Body: Uint8Array | string) =>
    minio.client.send(new PutObjectCommand({ Bucket, Key, Body }))

  before(async () => {
    site = new MigrationSite()
    mkdirSync(join(site.root, 'minio'))
    const starting = site.start(['--secure', '--meta', '3', '--storage', '3'])
    minio = await startMinio(join(site.root, 'minio'), { encrypts: true })
    await Promise.all([starting, site.boto('fill-all', 'photos', minio), site.boto('fill-locked', 'vault', minio)])
  })

  after(async () => {
    await minio?.stop()
    await site.stop()
  })

  it('names a wrong key, and plans without a change', async () => {
    const wrong = { ...minio.environment, AWS_SECRET_ACCESS_KEY: 'not-the-secret' }
    expect(await site.run(`migrate start photos --from ${minio.origin}/photos`, wrong, 7)).to.include(
      'SignatureDoesNotMatch',
    )
    const store = await connect({ dir: site.dir, securityFromEnvironment: false })
    const knowsSpace = async (): Promise<boolean> => ((await store.admin.status()).space?.freeBytes ?? 0) > 0
    try {
      await until('the cluster knows its free space', knowsSpace)
    } finally {
      await store.close()
    }
    const plan = await migrate(`plan --all --from ${minio.origin}`)
    expect(plan)
      .to.include('3 delete markers')
      .and.include('versions with the KMS key arn:aws:kms:test-key (1, such as kms)')
      .and.include('It fits')
    expect(await site.run('ls')).not.to.include('photos')
  })

  it('keeps versions, markers, ETags, tags, locks, encryption and settings, and catches up', async () => {
    const doomed = await put('photos', 'doomed', 'x')
    await migrate(`start --all --from ${minio.origin} --wait --interval 1h`)
    expect(await site.run(`rm photos/page`, {}, 4)).to.include('holdfast migrate finish photos')
    await put('photos', 'z', 'later')
    await minio.client.send(new DeleteObjectCommand({ Bucket: 'photos', Key: 'doomed', VersionId: doomed.VersionId }))
    const Tagging = { TagSet: [{ Key: 'added', Value: 'later' }] }
    await minio.client.send(new PutObjectTaggingCommand({ Bucket: 'photos', Key: 'page', Tagging }))
    const differences = await migrate('verify photos', 1)
    expect(differences)
      .to.match(/^extra +doomed/m)
      .and.match(/^tags +page/m)
      .and.match(/^missing +z/m)
    await minio.client.send(new CreateBucketCommand({ Bucket: 'late' }))
    const report = await migrate('finish --all --json', 1)
    const { buckets, leftBehind } = JSON.parse(report) as { buckets: { equal: boolean }[]; leftBehind: unknown }
    expect(leftBehind).to.deep.equal([{ source: `${minio.origin}/late`, existsHere: false, hasArrived: false }])
    await minio.client.send(new DeleteBucketCommand({ Bucket: 'late' }))
    expect(await migrate('verify --all', 3)).to.include('there is no migration')
    expect(buckets.map(({ equal }) => equal)).to.deep.equal([true, true])
    await Promise.all(['photos', 'vault'].map((bucket) => site.boto('compare-versions', bucket, minio)))
    expect(await migrate(`verify --all --deep --from ${minio.origin}`)).to.include('vault: 0 differences in 4 versions')
    expect(await migrate('status')).to.include('no migrations')
    await site.run('rm photos/page')
  })

  it('survives kills of the replicator, the leader and the source', async () => {
    const count = 400
    await minio.client.send(new CreateBucketCommand({ Bucket: 'many' }))
    for (let at = 0; at < count; at += 20) {
      await Promise.all(
        Array.from({ length: 20 }, (_, more) =>
          put('many', `key-${String(at + more).padStart(3, '0')}`, randomBytes(3000)),
        ),
      )
    }
    const store = await connect({ dir: site.dir, securityFromEnvironment: false })
    const gate = await startReadGate(minio.origin)
    try {
      const arrived = async (): Promise<number> =>
        (await store.buckets.list()).find(({ name }) => name === 'many')?.objects ?? 0
      const killLeader = async (): Promise<void> => {
        const leader = (await store.admin.meta.ls()).find(({ role }) => role === 'leader')
        process.kill(site.file.meta.find(({ id }) => id === leader?.id)!.pid, 'SIGKILL')
      }
      const waiting = site.spawn(`migrate start many --from ${gate.origin}/many --wait`, minio.environment)
      let allowed = 0
      for (const kill of [() => process.kill(site.file.replicator!.pid, 'SIGKILL'), killLeader, () => minio.kill()]) {
        allowed += count / 4
        gate.openBelow(allowed)
        await until('all that may arrive has arrived', async () => (await arrived()) === allowed)
        await kill()
      }
      gate.openBelow(count)
      await until('the command reports the outage', () => waiting.output().includes('trying again'))
      await minio.restart()
      expect((await waiting.ended).code, waiting.output()).to.equal(0)
      expect(await migrate('finish many')).to.include('many is equal to')
    } finally {
      gate.close()
      await store.close()
    }
    expect(await site.boto('compare-versions', 'many', minio)).to.equal(`${count} equal\n`)
  })

  requires('restic').it('keeps a restic repository intact for its old key', async () => {
    const file = join(site.root, 'file')
    writeFileSync(file, randomBytes(3_000_000))
    const restic = (endpoint: string | undefined, ...words: string[]): Promise<string> =>
      site.program(
        { ...minio.environment, RESTIC_PASSWORD: 'test' },
        'restic',
        '--no-cache',
        '-r',
        `s3:${endpoint}/restic`,
        ...words,
      )
    await restic(minio.origin, 'init')
    await restic(minio.origin, 'backup', file)
    await migrate(`start restic --from ${minio.origin}/restic --wait`)
    await migrate('finish restic')
    const store = await connect({ dir: site.dir, securityFromEnvironment: false })
    try {
      await store.access.users.add('backup', { policies: ['readwrite'], credentials: minio.credentials })
    } finally {
      await store.close()
    }
    const output = await restic(
      site.file.s3?.endpoint,
      '--cacert',
      site.file.security?.ca ?? '',
      'check',
      '--read-data',
    )
    expect(output).to.include('no errors were found')
  })
})

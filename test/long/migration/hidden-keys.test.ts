/** `holdfast migrate` from a MinIO that hides keys below an object or a delete marker. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  PutBucketVersioningCommand,
  PutObjectCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import type { FinishReport } from '../../../src/replication/migration/admin/finish.ts'
import { withReader } from '../../../src/replication/migration/connect.ts'
import { Source } from '../../../src/replication/migration/source.ts'
import { s3Env } from '../../support/peers/client.ts'
import { boto3, MigrationSite } from '../../support/peers/migration.ts'
import { checkPagination } from '../../support/peers/pagination.ts'
import { type Peer, startMinio } from '../../support/peers/peers.ts'
import { requires } from '../../support/requires.ts'
import { until } from '../../support/processes.ts'

const hidden = ['.env', '2025.pdf', '2025.pdf', 'sub/deep', 'x', 'x1', 'xl/sheet', 'xml', 'z', 'é']

for (const drives of [1, 4, 8]) {
  requires('minio', boto3).describe(`a migration from MinIO with hidden keys on ${drives} drives`, () => {
    let site: MigrationSite
    let minio: Peer
    const migrate = (line: string, code = 0): Promise<string> => site.run(`migrate ${line}`, minio.environment, code)
    const put = (Bucket: string, Key: string): Promise<unknown> =>
      minio.client.send(new PutObjectCommand({ Bucket, Key, Body: Key.endsWith('/') ? new Uint8Array(0) : Key }))
    const onSource = <T>(bucket: string, work: (source: Source) => Promise<T>): Promise<T> =>
      withReader(s3Env, minio, minio.credentials, (reader) =>
        work(new Source({ reader, bucket, signal: new AbortController().signal })),
      )

    before(async () => {
      site = new MigrationSite()
      minio = await startMinio(join(site.root, 'minio'), { drives, scansFast: true })
      await site.start(['--single', '--meta', '1', '--storage', '3'])
    })

    after(async () => {
      await minio?.stop()
      await site.stop()
    })

    it('warns, and copies the keys once their folder objects exist', async () => {
      const [Bucket, from] = ['files', `--from ${minio.origin}/files`]
      await minio.client.send(new CreateBucketCommand({ Bucket }))
      await minio.client.send(
        new PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } }),
      )
      for (const key of ['data', 'report', 'report.txt']) await put(Bucket, key)
      await minio.client.send(new DeleteObjectCommand({ Bucket, Key: 'data' }))
      const covered = ['data/part-0', ...hidden.map((name) => `report/${name}`)]
      for (const key of covered) await put(Bucket, key)
      expect(await migrate(`plan ${from}`)).to.include('MinIO can hide keys')
      // Only the scanner of a single drive counts hidden keys.
      if (drives === 1) {
        await until(
          'the scanner has counted',
          async () => (await onSource(Bucket, (source) => source.count()))?.counted === 13,
        )
        expect(await migrate(`start files ${from} --wait`)).to.include('counts 13 keys, but lists 3')
        expect(await migrate('verify files')).to.include('counts 13 keys, but lists 3')
      }
      for (const key of ['data/', 'report/']) await put(Bucket, key)
      await migrate(`start files ${from} --wait`)
      const { equal, evidence, proof } = JSON.parse(await migrate('finish files --json', 1)) as FinishReport
      // A folder object reveals only the keys of its own erasure set. MinIO draws the sets anew for each deployment.
      const isInFirstSet = (key: string) => existsSync(join(site.root, 'minio/drive1', Bucket, key, 'xl.meta'))
      const reachable = covered.filter((key) => {
        const object = key.split('/')[0]!
        const sharesSet = (other: string) => isInFirstSet(other) === isInFirstSet(object)
        // `report/x` is read by its name.
        return sharesSet(`${object}__XLDIR__`) || !sharesSet(key) || key === 'report/x'
      })
      if (drives < 8) expect(reachable).to.deep.equal(covered)
      expect([equal, evidence?.canHideKeys]).to.deep.equal([true, true])
      expect(proof.tally.versions).to.equal(6 + reachable.length)
      expect(await site.run(`cat files/${reachable[0]}`)).to.equal(reachable[0])
      expect(await onSource(Bucket, (source) => source.canResumeAt({ key: 'report/x1' }))).to.equal(false)
    })

    if (drives !== 4) return

    it('keeps and names a copy whose original becomes hidden', async () => {
      await minio.client.send(new CreateBucketCommand({ Bucket: 'later' }))
      for (const key of ['a/b', 'a/c/d']) await put('later', key)
      await migrate(`start later --from ${minio.origin}/later --wait`)
      await put('later', 'a')
      expect(await migrate('verify later', 1)).to.include('the source has it, but does not list it')
      expect(await migrate('finish later --skip-parked', 1))
        .to.match(/a\/c\/d .*no longer lists it/)
        .and.include('can hide keys')
      expect(await site.run('cat later/a/b')).to.equal('a/b')
    })

    it('lists odd keys in small pages, and resumes at each of them', async () => {
      await site.boto('fill-odd', 'odd', minio)
      await checkPagination(minio, 'odd')
    })
  })
}

/** `holdfast migrate` from Ceph RGW into a cluster with security. */

import { join } from 'node:path'
import { expect } from 'chai'
import type { FinishReport } from '../../../src/replication/migration/admin/finish.ts'
import { withReader } from '../../../src/replication/migration/connect.ts'
import { Source } from '../../../src/replication/migration/source.ts'
import { collected, s3Env } from '../../support/peers/client.ts'
import { boto3, MigrationSite } from '../../support/peers/migration.ts'
import { checkPagination } from '../../support/peers/pagination.ts'
import type { Peer } from '../../support/peers/peers.ts'
import { startRgw } from '../../support/peers/rgw.ts'
import { requires } from '../../support/requires.ts'

requires('radosgw', boto3).describe('a migration from Ceph RGW', () => {
  let site: MigrationSite
  let rgw: Peer
  const migrate = (line: string): Promise<string> => site.run(`migrate ${line}`, rgw.environment)
  const start = (bucket: string): Promise<string> => migrate(`start ${bucket} --from ${rgw.origin}/${bucket} --wait`)

  before(async () => {
    site = new MigrationSite()
    const starting = site.start(['--secure', '--meta', '1', '--storage', '3'])
    rgw = await startRgw(join(site.root, 'ceph'))
    await starting
  })

  after(async () => {
    await rgw?.stop()
    await site.stop()
  })

  it('lists odd keys in small pages, and resumes at each of them', async () => {
    await site.boto('fill-odd', 'odd', rgw)
    await checkPagination(rgw, 'odd')
  })

  it('copies 1,200 keys with %3A, and can resume among them', async () => {
    await site.boto('fill-escaped', 'escaped', rgw)
    expect(await start('escaped'))
      .to.include('1200 copied')
      .and.not.include('may have more')
    const rest = await withReader(s3Env, rgw, rgw.credentials, (reader) =>
      collected(
        new Source({ reader, bucket: 'escaped', signal: new AbortController().signal }).entries({ key: '12%3A0099' }),
      ),
    )
    expect([rest.length, rest[0]?.key]).to.deep.equal([1100, '12%3A0100'])
  })

  for (const [bucket, fill] of Object.entries({
    versions: 'fill-unencrypted',
    suspended: 'fill-odd',
    locks: 'fill-retained',
  })) {
    it(`moves the bucket "${bucket}" with its settings, and agrees with the count of RGW`, async () => {
      await site.boto(fill, bucket, rgw)
      await migrate(`plan --from ${rgw.origin}/${bucket}`)
      await start(bucket)
      await migrate(`verify ${bucket} --deep`)
      const { equal, evidence } = JSON.parse(await migrate(`finish ${bucket} --json`)) as FinishReport
      expect([equal, evidence?.count?.verdict, evidence?.warnings]).to.deep.equal([true, 'equal', []])
      await site.boto('compare-versions', bucket, rgw)
    })
  }
})

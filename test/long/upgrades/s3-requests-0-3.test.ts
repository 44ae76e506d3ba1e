/** Sends variants of every S3 request to this build. Release 0.3.0 must refuse each one that this build refuses. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { S3Client } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { connect } from '../../../src/main/index.ts'
import { readClusterFile } from '../../../src/main/local/cluster-file.ts'
import { prepareBucket, sendVariant, variantsOf } from '../../compatibility/s3-requests.ts'
import { withStore } from '../../compatibility/upgrade.ts'
import { offered } from '../../gateway/s3/model/classification.ts'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { cliPath, type Running, spawnCli } from '../../support/processes.ts'
import { release030 } from '../../support/released.ts'
import { s3Client } from '../../support/s3/requests.ts'

/** The refusals that are intended, by the words with which the manual lists them. */
const intended: Readonly<Record<string, RegExp>> = {
  'A wrong checksum': /^CompleteMultipartUpload (Checksum\w+="[^"]|x-amz-checksum-\w+: 1).* 400 BadDigest/,
  'A checksum of an unknown algorithm': /^CompleteMultipartUpload with an unknown checksum 400/,
  'An event hold': /(Hold="(ON|other)"|hold: ON|(days|years)(=|: )-?[1-9]\d*) 501 NotImplemented Event holds/i,
  'A bucket policy with a Deny':
    /^PutBucketPolicy denies (an unknown user|a listing of objects) 400 .* can never apply/,
  'A request for another operation': /^(ListBuckets \?Action|ListObjectsV2 \?metadataAnnotationTable) 501/,
  'An extension of MinIO': /^List(Buckets|ObjectsV2) \?events (400|501)/,
}

describe('the S3 requests that 0.3.0 accepted', function () {
  this.timeout(120_000)
  const running: Running[] = []
  const seen = new Set<string>()
  let root: string
  let released: S3Client
  let current: S3Client

  async function start(name: string, cli: string): Promise<S3Client> {
    const dir = join(root, name)
    running.push(await startUp(dir, ['--single'], cli))
    const key = await withStore(connect({ dir }), ({ access }) => access.users.add('main', { policies: ['admin'] }))
    const { endpoint } = readClusterFile(dir)!.s3!
    const added = await spawnCli(['webhook', 'add', 'hook', '--url', endpoint, '--dir', dir], { cli }).ended
    expect(added.code, added.stderr).to.equal(0)
    return s3Client(endpoint, key, { requestChecksumCalculation: 'WHEN_REQUIRED' })
  }

  before(async () => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-requests-'))
    released = await start('released', (await release030()).cli)
    current = await start('current', cliPath)
  })

  after(async () => {
    for (const client of [released, current]) client?.destroy()
    await Promise.all(running.map(stopUp))
    rmSync(root, { recursive: true, force: true })
  })

  for (const operation of offered) {
    const variants = variantsOf(operation)
    it(`accepts them among ${variants.length} variants of ${operation}`, async () => {
      const bucket = await prepareBucket(current, operation)
      await prepareBucket(released, operation)
      const refused: string[] = []
      for (const variant of variants) {
        const answer = await sendVariant(current, bucket, operation, variant)
        if (answer === 'accepted' || (await sendVariant(released, bucket, operation, variant)) !== 'accepted') continue
        const line = `${operation} ${variant.name} ${answer}`
        const reason = Object.keys(intended).find((words) => intended[words]?.test(line))
        if (reason === undefined) refused.push(line)
        else seen.add(reason)
      }
      expect(refused).to.eql([])
      // Otherwise both builds may have refused the variants for another cause.
      for (const client of [released, current]) {
        expect(await sendVariant(client, bucket, operation, { name: 'unchanged' })).to.equal('accepted')
      }
    })
  }

  it('has met each intended refusal, and the manual lists it', () => {
    expect([...seen]).to.have.members(Object.keys(intended))
    const manual = readFileSync('docs/operating/upgrade.md', 'utf8')
    for (const words of seen) expect(manual).to.include(`| ${words}`)
  })
})

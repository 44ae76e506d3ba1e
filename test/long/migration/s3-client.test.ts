/** The S3 client against stores that we did not write. */

import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CreateBucketCommand, PutBucketVersioningCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { compareKeys } from '../../../src/core/s3/client/listing.ts'
import { bucketSettings } from '../../../src/core/s3/client/settings.ts'
import { S3Connection, type S3Options } from '../../../src/replication/s3/connection.ts'
import { S3Reader } from '../../../src/replication/s3/reader.ts'
import { S3Writer } from '../../../src/replication/s3/writer.ts'
import { collected, s3Env } from '../../support/peers/client.ts'
import { type Peer, startGarage, startMinio, startSeaweedfs } from '../../support/peers/peers.ts'
import { requires } from '../../support/requires.ts'

const peers = { minio: startMinio, weed: startSeaweedfs, garage: startGarage }
const options = { signal: new AbortController().signal }
const plain = { contentType: 'text/plain', metadata: {} }

for (const [program, start] of Object.entries(peers)) {
  requires(program).describe(`the S3 client with ${program}`, () => {
    const connections: S3Connection[] = []
    let directory: string
    let peer: Peer
    const connect = (changes: Partial<S3Options> = {}, env = s3Env): [S3Reader, S3Writer] => {
      const connection = new S3Connection(env, { ...peer, ...changes })
      connections.push(connection)
      return [new S3Reader(connection), new S3Writer(connection)]
    }

    before(async function () {
      this.timeout(60_000)
      directory = mkdtempSync(join(tmpdir(), 'holdfast-peer-'))
      peer = await start(directory)
      await peer.client.send(new CreateBucketCommand({ Bucket: 'data' }))
      if (program === 'garage') return
      const VersioningConfiguration = { Status: 'Enabled' } as const
      await peer.client.send(new PutBucketVersioningCommand({ Bucket: 'data', VersioningConfiguration }))
    })

    after(async () => {
      for (const connection of connections) connection.close()
      await peer.stop()
      rmSync(directory, { recursive: true, force: true })
    })

    it('writes, lists and reads keys that need encoding', async () => {
      const [reader, writer] = connect()
      const keys = ['k/a b+c', 'k/a.b', 'k/a/b', 'k/%41&?#', 'k/ü\u{1f600}', 'k/ü\uffee'].sort(compareKeys)
      // Garage signs repeated spaces differently from AWS.
      const object = {
        ...plain,
        metadata: { note: program === 'garage' ? 'one space' : 'two  spaces' },
        headers: { 'content-encoding': 'gzip' },
      }
      for (const key of keys) await writer.put('data', key, object, [Buffer.from(key)], options)
      const listing = { ...options, prefix: 'k/', pageSize: 2 }
      const versions = (await collected(reader.versions('data', listing))).flat()
      expect(versions.map(({ key }) => key)).to.deep.equal(keys)
      // SeaweedFS lists objects directory by directory.
      const objects = await collected(reader.objects('data', { ...listing, allowsUnsorted: program === 'weed' }))
      expect(objects.flat().map(({ key }) => key)).to.have.members(keys)
      for (const version of versions) {
        const { head, body } = await reader.get('data', version, { ...options, ifMatch: version.etag, checksums: true })
        expect(Buffer.concat(await collected(body)).toString()).to.equal(version.key)
        expect(head).to.deep.include(object)
      }
    }).timeout(30_000)

    it('uploads in parts, and reads a part, a range and a deleted object', async () => {
      const [reader, writer] = connect()
      const parts = [randomBytes(5 * 2 ** 20), randomBytes(100)]
      const upload = await writer.beginUpload('data', 'big', plain, options)
      const written = await Promise.all(parts.map((part, at) => writer.putPart(upload, at + 1, [part], options)))
      const { etag } = await writer.completeUpload(
        upload,
        written.map((part) => part.etag),
        options,
      )
      expect(etag).to.match(/-2$/)
      const part = await reader.get('data', { key: 'big' }, { ...options, partNumber: 2 })
      part.discard()
      expect(part.head).to.include({ length: 100, offset: 5 * 2 ** 20, parts: 2 })
      const { body } = await reader.get('data', { key: 'big' }, { ...options, range: { offset: 5 * 2 ** 20 } })
      expect(Buffer.concat(await collected(body))).to.deep.equal(parts[1])
      await writer.delete('data', 'big', options)
      expect(await reader.head('data', { key: 'big' }, options)).to.equal(undefined)
    }).timeout(30_000)

    it('finds no setting, tag or lock in a new bucket', async () => {
      const [reader, writer] = connect()
      expect((await reader.buckets(options)).map(({ name }) => name)).to.deep.equal(['data'])
      await writer.put('data', 'bare', plain, [], options)
      const found = [await reader.policy('data', options), await reader.tags('data', { key: 'bare' }, options)]
      const locks = [
        reader.retention('data', { key: 'bare' }, options),
        reader.legalHold('data', { key: 'bare' }, options),
      ]
      for (const { state } of [...found, ...(await Promise.all(locks))])
        expect(state).to.be.oneOf(['none', 'unsupported'])
      for (const setting of bucketSettings) {
        const { state } = await reader.setting('data', setting, options)
        if (/^(cors|lifecycle|object-lock|tagging)$/.test(setting))
          expect(state, setting).to.be.oneOf(['none', 'unsupported'])
      }
    }).timeout(30_000)

    it('corrects its region and its clock, and names a wrong key', async () => {
      const clock = { ...s3Env.clock, wallMs: () => Date.now() - 3 * 86_400_000 }
      const [reader] = connect({ region: 'elsewhere' }, { ...s3Env, clock })
      expect(await reader.head('data', { key: 'absent' }, options)).to.equal(undefined)
      const [stranger] = connect({ credentials: { ...peer.credentials, secretAccessKey: 'wrong' } })
      expect(await stranger.buckets(options).catch((error: unknown) => error)).to.include({ code: 'UNAUTHENTICATED' })
    }).timeout(30_000)
  })
}

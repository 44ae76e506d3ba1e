/** The archive's files and its probe, in stores that we did not write. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  GetObjectRetentionCommand,
  ListObjectsV2Command,
  ListObjectVersionsCommand,
  PutBucketLifecycleConfigurationCommand,
  PutObjectCommand,
} from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { openArchive } from '../../../src/archive/store/open.ts'
import { readAhead } from '../../../src/archive/store/read-ahead.ts'
import type { Archive } from '../../../src/archive/types.ts'
import { s3ArchiveFiles } from '../../../src/replication/archive/files.ts'
import { type ProbeOptions, probeStore } from '../../../src/replication/archive/probe.ts'
import { S3Connection } from '../../../src/replication/s3/connection.ts'
import { addPoint, chunkOf, env, masterKey, outcomes, writing } from '../../archive/store/kit.ts'
import { failureOf } from '../../support/outcomes.ts'
import { collected, s3Env } from '../../support/peers/client.ts'
import { type Peer, startGarage, startMinio, startSeaweedfs } from '../../support/peers/peers.ts'
import { requires } from '../../support/requires.ts'

const { signal } = new AbortController()
const prefix = 'our site/'
const hourMs = 3_600_000

for (const [program, start] of Object.entries({ minio: startMinio, garage: startGarage, weed: startSeaweedfs })) {
  requires(program).describe(`an archive's files in ${program}`, () => {
    const chunks = [chunkOf(1, 10), chunkOf(2, 4 * 2 ** 20), chunkOf(3, 70_000)]
    let directory: string
    let peer: Peer
    let connection: S3Connection
    const open = (bucket: string): Archive =>
      openArchive(env, { files: s3ArchiveFiles(connection, bucket, prefix, signal), masterKeys: [masterKey] })
    const probe = (changes: Partial<ProbeOptions>, through = connection): Promise<unknown> =>
      probeStore(
        through,
        { bucket: 'plain', prefix, writer: { clusterId: 'one', incarnation: 1 }, lockMs: 0, ...changes },
        signal,
      )

    before(async function () {
      this.timeout(60_000)
      directory = mkdtempSync(join(tmpdir(), 'holdfast-peer-'))
      peer = await start(directory)
      connection = new S3Connection(s3Env, peer)
      await peer.client.send(new CreateBucketCommand({ Bucket: 'plain' }))
    })

    after(async () => {
      connection.close()
      await peer.stop()
      rmSync(directory, { recursive: true, force: true })
    })

    it('writes, reads and removes a point, and leaves other files', async () => {
      expect(await probe({})).to.deep.equal({ warnings: [] })
      const foreign = `${prefix}points/p1.point.txt`
      await peer.client.send(new PutObjectCommand({ Bucket: 'plain', Key: foreign, Body: 'theirs' }))
      await addPoint(open('plain'), 1, chunks)
      const archive = open('plain')
      const { points } = await archive.points()
      expect(await outcomes(archive, points, chunks)).to.deep.equal(['ok', 'ok', 'ok'])
      expect(await archive.files.get('points/p1.point', { offset: 9999, length: 9 })).to.have.length(0)
      for (const name of (await collected(archive.filesOf(points))).flat()) {
        const earlier = open('plain').files
        await earlier.get(name)
        expect(await archive.files.remove(name)).to.equal(true)
        for (const files of [earlier, archive.files])
          expect((await failureOf(files.get(name))).code).to.equal('NOT_FOUND')
      }
      const { Contents = [] } = await peer.client.send(new ListObjectsV2Command({ Bucket: 'plain' }))
      expect(Contents.map(({ Key }) => Key)).to.have.members([foreign, `${prefix}owners/one.owner`])
    }).timeout(60_000)

    it('lists more than a page of packs', async () => {
      const archive = open('plain')
      const writer = archive.writer(writing())
      const packs = await collected(readAhead(Array.from({ length: 1050 }), 8, () => writer.pack([new Uint8Array(1)])))
      const listed = await collected(archive.files.list('packs/'))
      expect(listed.map(({ name }) => name)).to.deep.equal(packs.map(({ name }) => name).toSorted())
    }).timeout(90_000)

    it('names a wrong key, a missing bucket, another owner, a missing lock and an expiry rule', async () => {
      await probe({})
      const wrong = new S3Connection(s3Env, { ...peer, credentials: { ...peer.credentials, secretAccessKey: 'wrong' } })
      expect((await failureOf(probe({}, wrong).finally(() => wrong.close()))).code).to.equal('UNAUTHENTICATED')
      expect((await failureOf(probe({ bucket: 'absent' }))).details.reason).to.equal('no-bucket')
      expect((await failureOf(probe({ writer: { clusterId: 'two', incarnation: 1 } }))).code).to.equal('WRONG_CLUSTER')
      expect((await failureOf(probe({ lockMs: hourMs }))).message).to.include('--lock needs object lock')
      const Rules = [{ ID: 'tidy', Status: 'Enabled' as const, Filter: { Prefix: 'old/' }, Expiration: { Days: 9 } }]
      await peer.client.send(
        new PutBucketLifecycleConfigurationCommand({ Bucket: 'plain', LifecycleConfiguration: { Rules } }),
      )
      expect((await failureOf(probe({ prefix: 'old/' }))).message).to.include('lifecycle rule')
      await probe({})
    }).timeout(60_000)

    if (program !== 'minio') return

    it('archive rule 7: a locked point survives overwrites and deletes with the root key', async () => {
      const [Bucket, { client }] = ['locked', peer]
      await client.send(new CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }))
      await probe({ bucket: Bucket, lockMs: hourMs })
      const nowMs = await open(Bucket).files.nowMs()
      const point = await addPoint(open(Bucket), 1, chunks, writing(masterKey, nowMs + hourMs))
      const { Versions = [] } = await client.send(new ListObjectVersionsCommand({ Bucket }))
      const needed = Versions.filter(({ Key = '' }) => /\/(packs|tables|points)\//.test(Key))
      for (const { Key, VersionId } of needed) {
        const removal = new DeleteObjectCommand({ Bucket, Key, VersionId, BypassGovernanceRetention: true })
        expect(await client.send(removal).catch(String)).to.include('WORM')
        await client.send(new PutObjectCommand({ Bucket, Key, Body: 'overwritten' }))
        await client.send(new DeleteObjectCommand({ Bucket, Key }))
      }
      const archive = open(Bucket)
      expect(await outcomes(archive, (await archive.points()).points, chunks)).to.deep.equal(['ok', 'ok', 'ok'])
      expect(await archive.removePoint(point)).to.equal(false)
      for (const name of (await collected(archive.filesOf([point]))).flat())
        await archive.files.lock(name, nowMs + 2 * hourMs)
      for (const { Key, VersionId } of needed) {
        const { Retention } = await client.send(new GetObjectRetentionCommand({ Bucket, Key, VersionId }))
        expect(Retention).to.deep.equal({ Mode: 'COMPLIANCE', RetainUntilDate: new Date(nowMs + 2 * hourMs) })
      }
    }).timeout(60_000)

    it('archive rule 7: a point stays readable beside objects that have the names of its folders', async () => {
      const Bucket = 'shadowed'
      await peer.client.send(new CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }))
      await addPoint(open(Bucket), 1, chunks)
      const names = (await collected(open(Bucket).files.list(''))).map(({ name }) => prefix + name)
      for (const Key of names) await peer.client.send(new DeleteObjectCommand({ Bucket, Key }))
      const parents = new Set(
        names.flatMap((name) => [...name.matchAll(/\//g)].map(({ index }) => name.slice(0, index))),
      )
      for (const Key of parents) await peer.client.send(new PutObjectCommand({ Bucket, Key, Body: 'x' }))
      await peer.client.send(new DeleteObjectCommand({ Bucket, Key: `${prefix}tables` }))
      const archive = open(Bucket)
      expect(await outcomes(archive, (await archive.points()).points, chunks)).to.deep.equal(['ok', 'ok', 'ok'])
    }).timeout(60_000)
  })
}

/** On three servers with two disks each, small objects get the saving of 4+2 however they arrive. */

import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect, type Store } from '../../../src/main/index.ts'
import { compareSites } from '../../../src/replication/copy/compare.ts'
import { copyVersion } from '../../../src/replication/copy/copy-version.ts'
import { spawnCli, until } from '../../support/processes.ts'
import { testMachines } from '../../support/server/machines.ts'

const MiB = 2 ** 20
const large = randomBytes(19 * MiB + 5)
const photo = large.subarray(0, 3_000_000)

function* streamOf(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 100_000) yield bytes.subarray(at, at + 100_000)
}

describe('the saving of erasure coding on three servers', function () {
  this.timeout(120_000)
  let store: Store
  after(() => store?.close())
  const machine = testMachines()

  async function s3(method: string, path: string, body?: string | Uint8Array) {
    const reply = await machine('a').s3(method, path, body)
    expect(reply.status, reply.text.slice(0, 300)).to.equal(200)
    return reply
  }

  async function createCoded(bucket: string): Promise<void> {
    await store.buckets.create(bucket)
    await store.erasure.set(bucket, '4+2', { afterMs: 0 })
  }

  async function expectSaving(bucket: string, objects: Record<string, Buffer>): Promise<void> {
    await until(`${bucket} is converted`, async () => (await store.erasure.status(bucket)).pendingBytes === 0)
    const bytes = Object.values(objects).reduce((sum, { length }) => sum + length, 0)
    const { savedBytes, skipped } = await store.erasure.status(bucket)
    // A last chunk of a few bytes is worth no stripe.
    expect(skipped.filter((one) => one.bytes > 100)).to.eql([])
    expect(3 - savedBytes / bytes).to.be.within(1.49, 1.55)
    for (const [key, body] of Object.entries(objects))
      expect(body.equals(await (await store.get(bucket, key)).bytes()), key).to.equal(true)
  }

  before(async () => {
    const disks = (name: string): string[] => [1, 2].flatMap((i) => ['--disk', machine.path(`${name}${i}`)])
    await machine('a').start(['--init', ...disks('a')])
    await Promise.all(['b', 'c'].map((name) => machine(name).start([...machine('a').joinFlags(), ...disks(name)])))
    await machine('a').untilHealthy(3)
    store = await connect({ dir: machine('a').dir })
    await store.buckets.create('plain')
    await s3('PUT', '/plain/photo', photo)
  })

  it('is offered by doctor, and shown by status', async () => {
    expect(await machine('a').ok('doctor')).to.match(
      /do +holdfast erasure set plain 4\+2\n +price +.*1 machine or 2 disks/,
    )
    expect(await machine('a').ok('status')).to.match(/usable .* with 3 replicas, or up to .* at 4\+2/)
    const { usable } = (await store.admin.status()).space!
    expect(usable!.erasure!.bytes / usable!.bytes).to.be.closeTo(2, 0.1)
  })

  it('reaches a gateway that wrote to the bucket just before the policy', async () => {
    await store.buckets.create('running')
    await s3('PUT', '/running/photo', photo)
    await store.erasure.set('running', '4+2', { afterMs: 0 })
    await s3('PUT', '/running/photo', photo)
    await expectSaving('running', { photo })
  })

  for (const partMiB of [5, 8, 16]) {
    it(`reaches multipart uploads with parts of ${partMiB} MiB`, async () => {
      const bucket = `parts-${partMiB}`
      await createCoded(bucket)
      const id = /<UploadId>(.*?)</.exec((await s3('POST', `/${bucket}/large?uploads=`)).text)![1]
      let parts = ''
      for (let at = 0, number = 1; at < large.length; at += partMiB * MiB, number++) {
        const { headers } = await s3(
          'PUT',
          `/${bucket}/large?partNumber=${number}&uploadId=${id}`,
          large.subarray(at, at + partMiB * MiB),
        )
        parts += `<Part><PartNumber>${number}</PartNumber><ETag>${String(headers['etag'])}</ETag></Part>`
      }
      await s3('POST', `/${bucket}/large?uploadId=${id}`, `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>`)
      await expectSaving(bucket, { large })
    })
  }

  it('reaches streams of unknown length and commits of several objects, which keep their etags', async () => {
    await createCoded('native')
    const objects = { least: large.subarray(0, MiB), eleven: large.subarray(0, 11 * MiB), large }
    for (const [key, body] of Object.entries(objects)) {
      expect((await store.put('native', key, streamOf(body))).etag).to.equal((await store.contentTag(body)).etag)
    }
    await store.commit(['one', 'two'].map((key) => ({ put: { bucket: 'native', key, body: photo } })))
    await expectSaving('native', { ...objects, one: photo, two: photo })
  })

  it('reaches a bucket that encrypts', async () => {
    await createCoded('secret')
    await store.buckets.configure('secret', { encryption: 'cluster' })
    const least = large.subarray(0, MiB)
    await store.put('secret', 'photo', streamOf(photo))
    await s3('PUT', '/secret/least', least)
    await expectSaving('secret', { photo, least })
  })

  it('reaches sync, whose second run copies nothing', async () => {
    await createCoded('synced')
    const folder = machine.path('files')
    mkdirSync(folder)
    writeFileSync(join(folder, 'photo'), photo)
    const sync = async (): Promise<unknown> => JSON.parse(await machine('a').ok(`sync ${folder} synced/ --json`))
    expect(await sync()).to.include({ copied: 1 })
    expect(await sync()).to.include({ copied: 0 })
    await expectSaving('synced', { photo })
  })

  it('reaches replication, whose copies are equal with and without a policy', async () => {
    await createCoded('second')
    await store.buckets.create('third')
    const { signal } = new AbortController()
    for (const [from, to] of [
      ['plain', 'second'],
      ['second', 'third'],
    ] as const) {
      const [source, destination] = [
        { store, bucket: from },
        { store, bucket: to },
      ]
      const id = randomBytes(16).toString('hex')
      await store.replica.pair(to, { id, side: 1, role: 'replica', prefix: '', twoWay: false, peer: from })
      const session = await store.replica.open(to, { id, generation: 1 })
      await copyVersion(
        { source, destination, session, signal, onContent: () => undefined },
        { key: 'photo', versionId: 'null' },
      )
      const kinds = []
      for await (const { kind } of compareSites(source, destination, { prefix: '', signal })) kinds.push(kind)
      expect(kinds).to.eql(['equal'])
    }
    await expectSaving('second', { photo })
  })

  it('reaches a migration', async () => {
    await createCoded('moved')
    const { dir, file } = machine('a')
    const env = { AWS_ACCESS_KEY_ID: file.s3!.accessKeyId, AWS_SECRET_ACCESS_KEY: file.s3!.secretAccessKey }
    const from = ['--from', `${file.s3!.endpoint}/plain`, '--remote-ca', file.security!.ca]
    const { code, stderr } = await spawnCli(['migrate', 'start', 'moved', ...from, '--wait', '--dir', dir], { env })
      .ended
    expect(code, stderr).to.equal(0)
    await expectSaving('moved', { photo })
  })
})

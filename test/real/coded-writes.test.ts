/** In a secure cluster, every way to put stores stripes at once, and they survive a node. */

import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect, type Store } from '../../src/main/index.ts'
import { type ClusterFile, clusterFilePath } from '../../src/main/local/cluster-file.ts'
import { startUp, stopUp } from '../support/local-cluster.ts'
import { runCli, type Running, until } from '../support/processes.ts'
import { type RawReply, type RawRequest, sendRaw, signedHeaders } from '../support/s3/requests.ts'

const MiB = 2 ** 20
const large = randomBytes(7 * MiB)
const photo = large.subarray(0, 2 * MiB)
const objects = { plain: photo, encrypted: photo, chunked: photo, multipart: large, command: photo }

describe('real processes: coded writes', () => {
  let dir: string
  let up: Running | undefined
  let file: ClusterFile
  let store: Store

  async function s3(method: string, key: string, rest: Partial<RawRequest> = {}): Promise<RawReply> {
    const request = { method, path: `/photos${key && `/${key}`}`, ...rest }
    const headers = await signedHeaders(file.s3!.endpoint, file.s3!, request)
    const reply = await sendRaw(file.s3!.endpoint, { ...request, headers }, readFileSync(file.security!.ca, 'utf8'))
    expect(reply.status, reply.code).to.equal(200)
    return reply
  }

  async function putParts(key: string, bodies: readonly Buffer[]): Promise<void> {
    const id = /<UploadId>(.*?)</.exec((await s3('POST', `${key}?uploads=`)).text)![1]
    let parts = ''
    for (const [at, body] of bodies.entries()) {
      const { headers } = await s3('PUT', `${key}?partNumber=${at + 1}&uploadId=${id}`, { body })
      parts += `<Part><PartNumber>${at + 1}</PartNumber><ETag>${String(headers.etag)}</ETag></Part>`
    }
    await s3('POST', `${key}?uploadId=${id}`, { body: `<CompleteMultipartUpload>${parts}</CompleteMultipartUpload>` })
  }

  before(async () => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-coded-'))
    up = await startUp(dir, ['--secure', '--meta', '1', '--storage', '4', '--console', 'off'])
    file = JSON.parse(readFileSync(clusterFilePath(dir), 'utf8')) as ClusterFile
    store = await connect({ dir, securityFromEnvironment: false })
  })
  after(async () => {
    await store?.close()
    await stopUp(up)
    rmSync(dir, { recursive: true, force: true })
  })

  it('stores stripes through S3 and the command line, and reads them without a node', async () => {
    await store.admin.defaults.set({ erasure: '2+2' })
    await s3('PUT', '')
    // The converter rests meanwhile, so each stripe is a writer's.
    expect((await runCli(['repair', 'pause', '--dir', dir])).code).to.equal(0)
    await until(
      'the disks can take a stripe',
      async () => (await store.erasure.status()).buckets[0]?.codesPuts === true,
    )
    const path = join(dir, 'photo')
    writeFileSync(path, photo)
    const puts: Record<keyof typeof objects, (key: string) => Promise<unknown>> = {
      plain: (key) => s3('PUT', key, { body: photo }),
      encrypted: (key) => s3('PUT', key, { body: photo, headers: { 'x-amz-server-side-encryption': 'AES256' } }),
      chunked: (key) => s3('PUT', key, { body: photo, headers: { 'transfer-encoding': 'chunked' } }),
      multipart: (key) => putParts(key, [large.subarray(0, 5 * MiB), large.subarray(5 * MiB)]),
      command: async (key) => expect((await runCli(['put', path, `photos/${key}`, '--dir', dir])).code).to.equal(0),
    }
    for (const key of Object.keys(objects) as (keyof typeof objects)[]) {
      const before = await store.erasure.status()
      await puts[key](key)
      const { codedBytes } = await store.erasure.status()
      expect(codedBytes - before.codedBytes, key).to.be.at.least(objects[key].length)
    }
    process.kill(file.storage[0]!.pid, 'SIGKILL')
    for (const [key, body] of Object.entries(objects))
      expect((await s3('GET', key)).bytes.equals(body), key).to.equal(true)
  })
})

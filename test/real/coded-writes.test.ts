/** In a secure cluster, every way to put stores stripes at once, and they survive a node. */

import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { connect, type Store } from '../../src/main/index.ts'
import { type ClusterFile, clusterFilePath } from '../../src/main/local/cluster-file.ts'
import { MetaClient } from '../../src/sdk/meta/session.ts'
import type { holdfast } from '../../src/wire/messages.ts'
import { startUp, stopUp } from '../support/local-cluster.ts'
import { failureOf } from '../support/outcomes.ts'
import { runCli, type Running, spawnCli, until } from '../support/processes.ts'
import { type RawReply, type RawRequest, sendRaw, signedHeaders } from '../support/s3/requests.ts'

const MiB = 2 ** 20
const large = randomBytes(7 * MiB)
const photo = large.subarray(0, 2 * MiB)
const objects = { plain: photo, encrypted: photo, chunked: photo, multipart: large, command: photo }

/** Makes the SIMD kernel flip a bit in each result. */
const faultyKernel = `
const { Instance } = WebAssembly
WebAssembly.Instance = function (...args) {
  const instance = new Instance(...args)
  const { memory, addProduct } = instance.exports
  if (addProduct === undefined) return instance
  const flipping = (factor, length) => {
    addProduct(factor, length)
    new Uint8Array(memory.buffer)[7] ^= factor
  }
  return { exports: { memory, addProduct: flipping } }
}`

/** Makes a put of `writer`, but stages its stripes for `bucket` instead of committing them. Resolves to the answer. */
async function stageFor(writer: Store, bucket: string): Promise<string> {
  // oxlint-disable-next-line typescript/unbound-method
  const { call } = MetaClient.prototype
  let answer = 'no commit'
  let hasStripe = false
  MetaClient.prototype.call = async function (this: MetaClient, kind, request, options) {
    if (kind !== 'commit') return call.call(this, kind, request, options) as never
    const { commitId, lease, operations } = request as holdfast.v1.CommitRequest
    const { chunks, copies, write, stripes } = operations[0]!.put!
    hasStripe = stripes.length > 0
    const page = { commitId, lease, chunks, copies, write, stripes, bucket }
    answer = await call.call(this, 'stagePage', page, options).then(
      () => `${stripes.length} staged`,
      (error: Error) => error.message,
    )
    throw new Error('no commit is sent')
  }
  const put = () => failureOf(writer.put('own', 'a', photo)).then(() => hasStripe)
  await untilStriped(bucket, put).finally(() => (MetaClient.prototype.call = call))
  return answer
}

/** A put stores replicas if a disk is silent for a second, as on a busy host. Only that is retried, and no error. */
async function untilStriped(what: string, put: () => Promise<boolean>): Promise<void> {
  let last = Promise.resolve(false)
  await until(`a stripe for ${what}`, () => (last = put()).catch(() => true), 60_000)
  await last
}

describe('real processes: coded writes', () => {
  let dir: string
  let path: string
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
    await store.admin.defaults.set({ erasure: '2+2' })
    await s3('PUT', '')
    // The converter rests meanwhile, so each stripe is a writer's.
    expect((await runCli(['repair', 'pause', '--dir', dir])).code).to.equal(0)
    await until(
      'the disks can take a stripe',
      async () => (await store.erasure.status()).buckets[0]?.codesPuts === true,
    )
    path = join(dir, 'photo')
    writeFileSync(path, photo)
  })
  after(async () => {
    await store?.close()
    await stopUp(up)
    rmSync(dir, { recursive: true, force: true })
  })

  it('warns of a failed proof in the command line, and names its machine in the status', async () => {
    const preload = join(dir, 'faulty.cjs')
    writeFileSync(preload, faultyKernel)
    const env = { NODE_OPTIONS: `--require ${preload}` }
    await untilStriped('the warning', async () => {
      const { code, stderr } = await spawnCli(['put', path, 'photos/faulty', '--dir', dir], { env }).ended
      expect(code, stderr).to.equal(0)
      expect((await store.erasure.status()).codedBytes).to.equal(0)
      return stderr.includes('test the memory of this machine')
    })
    expect((await s3('GET', 'faulty')).bytes.equals(photo)).to.equal(true)
    const { codes } = await store.admin.status()
    expect(codes.find((one) => one.code === 'TASK_FAILING')?.summary).to.match(
      /"prove parity" .* the machine of the client at 127\.0\.0\.1 \(user \S+\), and then of those with the nodes \w/,
    )
  })

  it("answers stripes for another user's bucket as those for a missing one", async () => {
    await store.buckets.create('own')
    const credentials = await store.access.users.add('bob')
    await store.access.grant('bob', 'write', 'own/a')
    const bob = await connect({ dir, credentials, securityFromEnvironment: false })
    try {
      const missing = await stageFor(bob, 'missing')
      expect(missing).to.include('a stripe is not committed')
      expect(await stageFor(bob, 'photos')).to.equal(missing)
      expect(await stageFor(bob, 'own')).to.equal('1 staged')
    } finally {
      await bob.close()
    }
  })

  it('stores stripes through S3 and the command line, and reads them without a node', async () => {
    const puts: Record<keyof typeof objects, (key: string) => Promise<unknown>> = {
      plain: (key) => s3('PUT', key, { body: photo }),
      encrypted: (key) => s3('PUT', key, { body: photo, headers: { 'x-amz-server-side-encryption': 'AES256' } }),
      chunked: (key) => s3('PUT', key, { body: photo, headers: { 'transfer-encoding': 'chunked' } }),
      multipart: (key) => putParts(key, [large.subarray(0, 5 * MiB), large.subarray(5 * MiB)]),
      command: async (key) => expect((await runCli(['put', path, `photos/${key}`, '--dir', dir])).code).to.equal(0),
    }
    for (const key of Object.keys(objects) as (keyof typeof objects)[]) {
      await untilStriped(key, async () => {
        const before = await store.erasure.status()
        await puts[key](key)
        return (await store.erasure.status()).codedBytes - before.codedBytes >= objects[key].length
      })
    }
    process.kill(file.storage[0]!.pid, 'SIGKILL')
    for (const [key, body] of Object.entries(objects))
      expect((await s3('GET', key)).bytes.equals(body), key).to.equal(true)
  })
})

/** `aws:kms` on `holdfast server` and on the real MinIO, both with MINIO_KMS_SECRET_KEY. The tests run in order. */

import { randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { type Minio, startMinio } from '../../support/peers/peers.ts'
import { spawnProgram } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { type RawReply, type RawRequest, sendRaw, signedHeaders } from '../../support/s3/requests.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'

type Headers = Record<string, string>
const stores = ['minio', 'holdfast'] as const
type StoreName = (typeof stores)[number]

const sse = 'x-amz-server-side-encryption'
const named = (keyId: string): Headers => ({ [sse]: 'aws:kms', [`${sse}-aws-kms-key-id`]: keyId })
const returned = named('arn:aws:kms:test-key')

/** The status, the error code, and every header of encryption. */
function shown({ status, code, headers }: RawReply): Record<string, unknown> {
  const ofEncryption = Object.entries(headers).filter(([name]) => name.startsWith(sse))
  return { status, ...(code && { code }), ...Object.fromEntries(ofEncryption) }
}

requires('minio', 'mc').describe('long: aws:kms beside MinIO', () => {
  const machine = testMachines()
  const root = { MINIO_ROOT_USER: 'minio-root', MINIO_ROOT_PASSWORD: randomBytes(20).toString('hex') }
  let one: TestMachine
  let minio: Minio

  before(async () => {
    one = machine('one')
    mkdirSync(machine.path('minio'))
    const variables = { ...root, MINIO_KMS_SECRET_KEY: `test-key:${randomBytes(32).toString('base64')}` }
    const starting = one.start(['--init', '--single'], variables)
    minio = await startMinio(machine.path('minio'), { encrypts: true })
    await starting
    writeFileSync(machine.path('small'), 'text')
    writeFileSync(machine.path('large'), randomBytes(70 * 2 ** 20))
  })
  after(() => minio?.stop())

  async function send(store: StoreName, request: RawRequest): Promise<RawReply> {
    if (store === 'holdfast') return one.s3Client()(request)
    return sendRaw(minio.origin, { ...request, headers: await signedHeaders(minio.origin, minio.credentials, request) })
  }

  async function mc(store: StoreName, args: string): Promise<{ code: number | null; stdout: string }> {
    const { s3, security } = one.file
    const [origin, key] = store === 'minio' ? [minio.origin, minio.credentials] : [s3!.endpoint, s3!]
    const env = {
      MC_HOST_s: origin.replace('//', `//${key.accessKeyId}:${key.secretAccessKey}@`),
      MC_CONFIG_DIR: machine.path('mc'),
      MC_UPDATE: 'off',
      SSL_CERT_FILE: security!.ca,
    }
    const { code, stdout } = await spawnProgram('mc', args.split(' '), { env, cwd: machine.path('') }).ended
    return { code, stdout }
  }

  const onBoth = <T>(work: (store: StoreName) => Promise<T>): Promise<T[]> => Promise.all(stores.map(work))
  const replies = (request: RawRequest) => onBoth(async (store) => shown(await send(store, request)))
  const put = (headers: Headers) => replies({ method: 'PUT', path: '/plain/a', headers, body: 'text' })

  it('gives a script of mc the same results, also when it is repeated', async () => {
    const writes = ['cp small s/secret/small', 'cp large s/secret/large', 'cp s/secret/small s/secret/copy']
    const script = [
      'mb --ignore-existing s/secret s/plain',
      'encrypt set sse-kms test-key s/secret',
      ...writes,
      'cp --enc-kms s/plain/=test-key small s/plain/named',
    ]
    for (const line of [...script, ...script])
      expect(await onBoth(async (store) => (await mc(store, line)).code), line).to.eql([0, 0])
    for (const line of ['encrypt set sse-kms other s/secret', 'cp --enc-kms s/plain/=other small s/plain/other'])
      expect(await onBoth(async (store) => (await mc(store, line)).code), line).to.eql([1, 1])
    for (const line of ['encrypt info s/secret', 'encrypt info --json s/secret', 'cat s/secret/copy']) {
      const [theirs, ours] = await onBoth((store) => mc(store, line))
      expect(ours, line).to.eql(theirs).and.include({ code: 0 })
    }
    for (const path of ['secret/small', 'secret/large', 'secret/copy', 'plain/named']) {
      const stat = async (store: StoreName): Promise<unknown> =>
        (JSON.parse((await mc(store, `stat --json s/${path}`)).stdout) as { metadata: unknown }).metadata
      const [theirs, ours] = await onBoth(stat)
      expect(ours, path).to.eql(theirs)
      for (const method of ['HEAD', 'GET']) {
        const expected = { status: 200, ...returned }
        expect(await replies({ method, path: `/${path}` }), path).to.eql([expected, expected])
      }
    }
  })

  it('answers requests with the same headers', async () => {
    const cases: readonly Headers[] = [
      named('test-key'),
      named('arn:aws:kms:test-key'),
      { [sse]: 'AES256' },
      { ...named('test-key'), [sse]: 'AES256' },
      { [`${sse}-aws-kms-key-id`]: 'test-key' },
      { ...named('test-key'), [`${sse}-context`]: '!' },
      { ...named('test-key'), [`${sse}-context`]: btoa('[1]') },
    ]
    for (const headers of cases) {
      for (const [theirs, ours] of [await put(headers), await replies({ path: '/plain/a' })])
        expect(ours, JSON.stringify(headers)).to.eql(theirs)
    }
    const [theirs, ours] = await replies({ method: 'PUT', path: '/secret/a', headers: { [sse]: 'AES256' }, body: 'x' })
    expect(ours).to.eql(theirs)
  })

  it('compares the key id in a policy as it was sent', async () => {
    const Condition = { StringEquals: { [`s3:${sse}-aws-kms-key-id`]: 'test-key' } }
    const allow = { Effect: 'Allow', Principal: '*', Action: 's3:PutObject', Resource: 'arn:aws:s3:::drop/*' }
    const body = JSON.stringify({ Version: '2012-10-17', Statement: [{ ...allow, Condition }] })
    await replies({ method: 'PUT', path: '/drop' })
    expect(await replies({ method: 'PUT', path: '/drop?policy', body })).to.eql([{ status: 204 }, { status: 204 }])
    const ca = readFileSync(one.file.security!.ca, 'utf8')
    for (const [status, headers] of [
      [200, named('test-key')],
      [403, returned],
      [403, { [sse]: 'aws:kms' }],
      [403, {}],
    ] as const) {
      const request = { method: 'PUT', path: '/drop/a', headers, body: 'text' }
      const both = [await sendRaw(minio.origin, request), await sendRaw(one.file.s3!.endpoint, request, ca)]
      expect(
        both.map((reply) => reply.status),
        JSON.stringify(headers),
      ).to.eql([status, status])
    }
  })

  it('differs only as the manual says', async () => {
    const ok = { status: 200, ...returned }
    const [context, bucketKey] = [{ [`${sse}-context`]: btoa('{"a":"b"}') }, { [`${sse}-bucket-key-enabled`]: 'true' }]
    expect(await put({ [sse]: 'aws:kms' })).to.eql([ok, { status: 200, ...named('arn:aws:kms:default') }])
    expect(await put({ ...named('test-key'), ...context })).to.eql([{ ...ok, ...context }, ok])
    expect(await put({ ...named('test-key'), ...bucketKey })).to.eql([ok, { ...ok, ...bucketKey }])
    expect(await put(named('other'))).to.eql([
      { status: 404, code: 'kms:KeyNotFound' },
      { status: 400, code: 'KMS.NotFoundException' },
    ])
    const copy = { method: 'PUT', path: '/plain/copy', headers: { 'x-amz-copy-source': 'secret/small' } }
    expect(await replies(copy)).to.eql([{ status: 200 }, ok])
    expect(await replies({ method: 'HEAD', path: copy.path })).to.eql([{ status: 200 }, ok])
    const create = { method: 'POST', path: '/plain/parts?uploads', headers: named('test-key') }
    expect(await replies(create)).to.eql([{ status: 200 }, ok])
  })

  it('keeps the name of objects and of the bucket in a migration', async () => {
    const run = async (line: string): Promise<string> => {
      const args = [one.build, 'migrate', ...line.split(' '), '--dir', one.dir]
      const { code, stdout, stderr } = await spawnProgram(process.execPath, args, { env: minio.environment }).ended
      expect(code, stdout + stderr).to.equal(0)
      return stdout + stderr
    }
    for (const line of [`start moved --from ${minio.origin}/secret --wait`, 'finish moved'])
      expect(await run(line)).not.to.include('KMS')
    expect(
      (await send('holdfast', { path: '/moved/large' })).bytes.equals(readFileSync(machine.path('large'))),
    ).to.equal(true)
    for (const key of ['small', 'large', 'copy', 'a']) {
      const theirs = await send('minio', { method: 'HEAD', path: `/secret/${key}` })
      expect(shown(await send('holdfast', { method: 'HEAD', path: `/moved/${key}` })), key).to.eql(shown(theirs))
    }
    expect((await mc('holdfast', 'encrypt info s/moved')).stdout).to.equal(
      (await mc('minio', 'encrypt info s/secret')).stdout,
    )
  })
})

/** POST forms through a real gateway, and the reader of their bodies. */

import { createHash, createHmac, randomBytes } from 'node:crypto'
import { expect } from 'chai'
import { S3Error } from '../../../../src/core/s3/errors.ts'
import { FormReader } from '../../../../src/gateway/s3/forms/form-reader.ts'
import { Prng } from '../../../../src/base/prng.ts'
import { useGateway } from '../../../support/s3/gateway.ts'

type Fields = Record<string, string>

const contentType = 'multipart/form-data; boundary=edge'

function formBody(fields: Fields, file: Uint8Array | string, end = '\r\n--edge--\r\n'): Buffer {
  const head = (name: string, more = ''): string =>
    `--edge\r\nContent-Disposition: form-data; name="${name}"${more}\r\n\r\n`
  const start = Object.entries(fields).map(([name, value]) => `${head(name)}${value}\r\n`)
  return Buffer.concat(
    [...start, head('file', '; filename="dir/é $&.txt"'), file, end].map((part) => Buffer.from(part)),
  )
}

describe('S3 POST forms', () => {
  const kit = useGateway()
  let bucket = ''
  beforeEach(async () => (bucket = await kit.bucket()))

  const encoded = (conditions: unknown[], inMs: number): string =>
    Buffer.from(JSON.stringify({ expiration: new Date(Date.now() + inMs), conditions })).toString('base64')

  /** Signs with SigV4. Without `conditions`, the policy demands exactly these fields. */
  function signed(fields: Fields, conditions?: unknown[], inMs = 600_000, by = kit.keys.main): Fields {
    const { accessKeyId, secretAccessKey } = by
    const date = new Date().toISOString().replaceAll(/[-:]|\.\d+/g, '')
    const scope = [date.slice(0, 8), 'us-east-1', 's3', 'aws4_request']
    const claim = {
      'x-amz-algorithm': 'AWS4-HMAC-SHA256',
      'x-amz-credential': [accessKeyId, ...scope].join('/'),
      'x-amz-date': date,
    }
    const exact = (some: Fields): unknown[] => Object.entries(some).map(([name, value]) => ({ [name]: value }))
    const policy = encoded([...exact({ bucket, ...claim }), ...(conditions ?? exact(fields))], inMs)
    let key = Buffer.from(`AWS4${secretAccessKey}`)
    for (const text of [...scope, policy]) key = createHmac('sha256', key).update(text).digest()
    return { ...fields, ...claim, policy, 'x-amz-signature': key.toString('hex') }
  }

  const send = (body: Buffer, to = bucket) =>
    kit.send({ method: 'POST', path: `/${to}`, headers: { 'content-type': contentType }, body, as: 'anonymous' })
  const post = (fields: Fields, file: Uint8Array | string = 'text') => send(formBody(fields, file))

  it('store a large file with its attributes, under its file name', async () => {
    const file = randomBytes(5 * 1024 * 1024)
    const checksum = createHash('sha256').update(file).digest('base64')
    const fields = {
      key: 'up/${filename}',
      'Content-Type': 'image/png',
      'x-amz-meta-note': 'süß',
      tagging: '<Tagging><TagSet><Tag><Key>a b</Key><Value>c+d</Value></Tag></TagSet></Tagging>',
      'x-amz-checksum-sha256': checksum,
      'x-amz-server-side-encryption': 'AES256',
    }
    const conditions = Object.keys(fields).map((name) => ['starts-with', `$${name}`, ''])
    const reply = await post(signed(fields, [...conditions, ['content-length-range', file.length, file.length]]), file)
    expect([reply.status, reply.headers.etag]).to.deep.equal([204, `"${createHash('md5').update(file).digest('hex')}"`])
    const object = await kit.store.get(bucket, 'up/é $&.txt')
    expect(object.head).to.deep.include({ contentType: 'image/png', metadata: { note: 'süß' }, tags: { 'a b': 'c+d' } })
    expect([object.head.encryption, object.head.checksum?.value]).to.deep.equal(['cluster', checksum])
    expect(file.equals(await object.bytes())).to.equal(true)
  })

  it('name a KMS key', async () => {
    await kit.store.admin.defaults.set({ kmsKeys: ['app'] })
    const sse = 'x-amz-server-side-encryption'
    const named = (id: string): Fields => ({ [sse]: 'aws:kms', [`${sse}-aws-kms-key-id`]: id })
    expect((await post(signed({ key: 'a', ...named('app') }))).headers).to.include(named('app'))
    expect((await kit.store.head(bucket, 'a')).kms).to.eql({ keyId: 'app' })
    expect((await post(signed({ key: 'a', ...named('other') }))).code).to.equal('KMS.NotFoundException')
    expect((await post(signed({ key: 'a', ...named('app\r\nx: y') }))).code).to.equal('InvalidArgument')
  })

  it('obey the request limit of their signer', async () => {
    const key = await kit.store.access.users.add('limited', { policies: ['readwrite'] })
    await kit.store.usage.setLimit('limited', 1)
    const replies = await Promise.all([1, 2, 3].map(() => post(signed({ key: 'a' }, undefined, undefined, key))))
    expect(replies.map(({ code }) => code)).to.include.members([undefined, 'SlowDown'])
  })

  it('accept SigV2, and an empty file', async () => {
    const { accessKeyId, secretAccessKey } = kit.keys.main
    const policy = encoded([{ bucket }, { key: 'a' }], 600_000)
    const signature = createHmac('sha1', secretAccessKey).update(policy).digest('base64')
    expect((await post({ key: 'a', AWSAccessKeyId: accessKeyId, policy, signature }, '')).status).to.equal(204)
    expect(await kit.store.head(bucket, 'a')).to.include({ size: 0 })
  })

  it('answer with the status or the redirect that the form asks for', async () => {
    const created = await post(signed({ key: 'a<b', success_action_status: '201' }))
    expect([created.status, created.headers.location]).to.deep.equal([201, `${kit.endpoint}/${bucket}/a%3Cb`])
    expect(created.text).to.include('<Key>a&lt;b</Key>')
    const { status, headers } = await post(
      signed({ key: 'a&b', success_action_redirect: 'https://example.com/done?x=1' }),
    )
    const query = Object.fromEntries(new URL(headers.location ?? '').searchParams)
    expect([status, query]).to.deep.equal([303, { x: '1', bucket, key: 'a&b', etag: headers.etag }])
  })

  it('store nothing if the signature, the policy, a digest or the form is wrong', async () => {
    const key = { key: 'a' }
    const cases: [string, Buffer][] = [
      ['AccessDenied', formBody(key, 'text')],
      ['SignatureDoesNotMatch', formBody({ ...signed(key), policy: encoded([{ bucket }, key], 1e7) }, 'text')],
      ['AccessDenied', formBody(signed(key, undefined, -1000), 'text')],
      ['AccessDenied', formBody({ ...signed(key), key: 'b' }, 'text')],
      ['AccessDenied', formBody({ ...signed(key), acl: 'public-read' }, 'text')],
      [
        'AccessDenied',
        formBody(
          signed({ ...key, 'content-type': 'image/png,text/html' }, [key, ['starts-with', '$Content-Type', 'image/']]),
          'text',
        ),
      ],
      ['InvalidPolicyDocument', formBody(signed(key, [key, ['ends-with', '$key', 'a']]), 'text')],
      ['EntityTooLarge', formBody(signed(key, [key, ['content-length-range', 0, 3]]), 'text')],
      ['EntityTooSmall', formBody(signed(key, [key, ['content-length-range', 5, 9]]), 'text')],
      ['BadDigest', formBody(signed({ ...key, 'x-amz-checksum-crc32': 'AAAAAA==' }), 'text')],
      ['InvalidArgument', formBody(signed({ ...key, 'x-amz-meta-a': 'b\r\nset-cookie: c' }), 'text')],
      ['InvalidArgument', formBody(signed({}), 'text')],
      ['KeyTooLongError', formBody(signed({ key: 'a'.repeat(1025) }), 'text')],
      ['MalformedPOSTRequest', formBody(signed(key), 'text', '')],
      ['IncorrectNumberOfFilesInPostRequest', formBody(signed(key), 'text', `\r\n${formBody({}, 'more').toString()}`)],
      ['MaxPostPreDataLengthExceededError', formBody({ ...signed(key), 'x-ignore-a': 'a'.repeat(20_480) }, 'text')],
    ]
    for (const [at, [code, body]] of cases.entries()) expect((await send(body)).code, `case ${at}`).to.equal(code)
    expect((await kit.store.listPage(bucket)).entries).to.deep.equal([])
    expect((await send(formBody(signed({ ...key, bucket }), 'text'), await kit.bucket())).code).to.equal('AccessDenied')
  })
})

describe('the reader of a form', () => {
  const file = '\r\n--edg\r\n-\r--edge\n'
  const body = formBody(
    { Key: 'é', empty: '' },
    file,
    '\r\n--edge\r\nContent-Disposition: form-data; name="late"\r\n\r\nx\r\n--edge--',
  )

  async function read(bytes: Uint8Array, pieceBytes: number): Promise<unknown> {
    async function* pieces(): AsyncGenerator<Uint8Array> {
      for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
    }
    try {
      const reader = new FormReader(contentType, pieces())
      const { fields } = await reader.start()
      const content: Uint8Array[] = []
      for await (const piece of reader.file()) content.push(piece)
      return [Object.fromEntries(fields), Buffer.concat(content).toString()]
    } catch (error) {
      if (error instanceof S3Error) return error.status
      throw error
    }
  }

  it('gives the same result wherever the network cuts the body', async () => {
    for (let size = 1; size <= body.length; size++) {
      expect(await read(body, size), `pieces of ${size}`).to.deep.equal([{ key: 'é', empty: '' }, file])
    }
  })

  it('refuses a body that ends anywhere before its last boundary', async () => {
    for (let length = 0; length < body.length; length++) {
      expect(await read(body.subarray(0, length), 64), `${length} bytes`).to.equal(400)
    }
  })

  it('ends with a result or an S3 error for damaged bodies', async () => {
    const random = new Prng(1)
    for (let round = 0; round < 400; round++) {
      const [from, to] = [random.below(body.length), random.below(body.length)]
      const result = await read(
        Buffer.concat([body.subarray(0, from), body.subarray(to)]),
        1 + random.below(body.length),
      )
      expect(result === 400 || Array.isArray(result), `cut at ${from} and ${to}`).to.equal(true)
    }
  })
})

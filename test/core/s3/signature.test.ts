/** SigV4 and SigV2 against the AWS SDK's signer and the examples of the S3 documentation. */

import * as hashing from 'node:crypto'
import { GetObjectCommand } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { S3Error } from '../../../src/core/s3/errors.ts'
import { ChunkedDecoder } from '../../../src/core/s3/request/aws-chunked.ts'
import { type RequestHead, readHead } from '../../../src/core/s3/request/head.ts'
import { uriEncode } from '../../../src/core/s3/request/uri.ts'
import { presignUrl } from '../../../src/core/s3/signature/presign.ts'
import { readClaim, readFormClaim } from '../../../src/core/s3/signature/read-claim.ts'
import { Signer } from '../../../src/core/s3/signature/signer.ts'
import { type RawRequest, s3Client, signedHeaders } from '../../support/s3/requests.ts'

/** The placeholder of the documentation's examples. */
const credentials = { accessKeyId: 'AKIAIOSFODNN7EXAMPLE', secretAccessKey: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY' }
const secret = credentials.secretAccessKey
const endpoint = 'http://127.0.0.1:9000'
const host = '127.0.0.1:9000'
const signedMs = Date.UTC(2013, 4, 24)
const signer = new Signer(hashing)

function headOf({ method = 'GET', path, headers = {} }: RawRequest): RequestHead {
  const raw = { method, target: path, rawHeaders: Object.entries(headers).flat(), from: '127.0.0.1', isTls: false }
  return readHead(raw, { domains: ['s3.amazonaws.com'], isTrustedProxy: () => false })
}

function codeOf(work: () => string): string {
  try {
    return work()
  } catch (error) {
    if (error instanceof S3Error) return error.code
    throw error
  }
}

/** `signed`, `anonymous` or the code of the error. */
function verdict(request: RawRequest, nowMs = signedMs, key = secret): string {
  return codeOf(() => {
    const claim = readClaim(headOf(request), nowMs)
    claim?.verify(signer, key)
    return claim === undefined ? 'anonymous' : 'signed'
  })
}

async function signed(request: RawRequest): Promise<Required<Pick<RawRequest, 'path' | 'headers'>> & RawRequest> {
  return { ...request, headers: await signedHeaders(endpoint, credentials, request, new Date(signedMs)) }
}

function requestOf(url: string): RawRequest {
  return { path: url.slice(endpoint.length), headers: { host } }
}

const text = fc.string({
  unit: fc.oneof(
    fc.constantFrom(...Array.from("/.+ %&=?*'~")),
    fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }),
  ),
  maxLength: 12,
})
const keys = text.filter((key) => key !== '')
const requests = fc
  .record({
    method: fc.constantFrom('GET', 'PUT', 'DELETE'),
    key: keys,
    query: fc.dictionary(fc.stringMatching(/^[a-z][\w.-]{0,4}$/), text, { maxKeys: 4 }),
    meta: fc.stringMatching(/^[!-~]([ !-~\u00e0-\u00ff]{0,9}[!-~])?$/),
  })
  .map(({ method, key, query, meta }): RawRequest => {
    const search = Object.entries(query).map(([name, value]) => `${name}=${uriEncode(value)}`)
    return { method, path: `/bucket/${uriEncode(key, true)}?${search.join('&')}`, headers: { 'x-amz-meta-a': meta } }
  })

describe('SigV4 in the header', () => {
  it('accepts what the AWS SDK signs, and nothing that was changed afterwards', async () => {
    await fc.assert(
      fc.property(requests, async (unsigned) => {
        const request = await signed(unsigned)
        const { path, headers } = request
        expect(verdict(request)).to.equal('signed')
        expect(verdict(request, signedMs, `${secret}x`)).to.equal('SignatureDoesNotMatch')
        for (const change of [
          { method: 'POST' },
          { path: path.replace('?', 'x?') },
          { path: `${path}&Added=1` },
          { headers: { ...headers, host: '127.0.0.1' } },
          { headers: { ...headers, 'x-amz-meta-a': `${headers['x-amz-meta-a']}x` } },
          { headers: { ...headers, 'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER' } },
        ]) {
          expect(verdict({ ...request, ...change }), JSON.stringify(change)).to.equal('SignatureDoesNotMatch')
        }
        expect(verdict({ ...request, headers: { ...headers, 'x-amz-acl': 'public-read' } })).to.equal('AccessDenied')
      }),
    )
  })

  it('accepts a signed Expect that a proxy has removed, but no other missing header', async () => {
    const sdk = await s3Client(endpoint, credentials).config.signer()
    const all = {
      host,
      expect: '100-continue',
      'content-type': 'text/plain',
      'x-amz-content-sha256': 'UNSIGNED-PAYLOAD',
    }
    const request = { method: 'PUT', protocol: 'http:', hostname: '127.0.0.1', path: '/bucket/key', headers: all }
    const options = { signingDate: new Date(signedMs), signableHeaders: new Set(['expect']) }
    const sent = Object.entries((await sdk.sign(request, options)).headers)
    const verdicts = ['expect', 'content-type'].map((removed) =>
      verdict({ ...request, headers: Object.fromEntries(sent.filter(([name]) => name !== removed)) }),
    )
    expect(verdicts).to.deep.equal(['signed', 'SignatureDoesNotMatch'])
  })

  it('allows a clock that is 15 minutes off', async () => {
    const request = await signed({ path: '/' })
    const verdicts = [-901, -900, 900, 901].map((seconds) => verdict(request, signedMs + seconds * 1000))
    expect(verdicts).to.deep.equal(['RequestTimeTooSkewed', 'signed', 'signed', 'RequestTimeTooSkewed'])
  })

  it('shows the canonical request on a mismatch', async () => {
    const claim = readClaim(headOf(await signed({ path: '/bucket/a%20b' })), signedMs)
    expect(() => claim?.verify(signer, 'other'))
      .to.throw(S3Error)
      .with.nested.property('fields.CanonicalRequest')
      .that.contains(`GET\n/bucket/a%20b\n\nhost:${host}\n`)
  })

  it('answers a damaged header or URL with an S3 error, and never accepts it', async () => {
    const request = await signed({ path: '/bucket/key' })
    const url = requestOf(
      presignUrl(hashing, { endpoint, bucket: 'b', key: 'k', credentials, nowMs: signedMs, expiresSeconds: 60 }),
    )
    const damage = fc.tuple(
      fc.nat(),
      fc.nat(8),
      fc.string({ unit: fc.constantFrom(...Array.from('/=;:%&0aZ\u00ff')), maxLength: 4 }),
    )
    await fc.assert(
      fc.property(damage, ([at, length, inserted]) => {
        const damaged = (whole: string): string =>
          whole.slice(0, at % whole.length) + inserted + whole.slice((at % whole.length) + length)
        const authorization = damaged(request.headers['authorization']!)
        // The id only selects the secret, and an unknown part of the header is ignored.
        if (verdict({ ...request, headers: { ...request.headers, authorization } }) === 'signed') {
          for (const part of request.headers['authorization']!.split(/EXAMPLE|, /).slice(1))
            expect(authorization).to.contain(part)
        }
        const changed = { ...url, path: damaged(url.path) }
        if (verdict(changed) === 'signed') expect(headOf(changed).pairs).to.deep.equal(headOf(url).pairs)
      }),
      { numRuns: 2000 },
    )
  })
})

describe('a presigned SigV4 URL', () => {
  it('is accepted from the AWS SDK for any key and region, until it expires', async () => {
    const client = s3Client(endpoint, credentials, { region: 'moon-1' })
    await fc.assert(
      fc.property(keys, text, async (Key, ResponseContentDisposition) => {
        const command = new GetObjectCommand({ Bucket: 'bucket', Key, ResponseContentDisposition })
        const request = requestOf(
          await getSignedUrl(client, command, { expiresIn: 60, signingDate: new Date(signedMs) }),
        )
        expect(headOf(request).key).to.equal(Key)
        const verdicts = [-901_000, 59_999, 60_000].map((ms) => verdict(request, signedMs + ms))
        expect(verdicts).to.deep.equal(['AccessDenied', 'signed', 'AccessDenied'])
      }),
      { numRuns: 40 },
    )
  })

  it('made here names its key also after a browser has normalized it', async () => {
    await fc.assert(
      fc.property(fc.oneof(keys, fc.constantFrom('a/../b', './a', 'a//b/.')), (key) => {
        fc.pre(key !== '.' && key !== '..')
        const link = { endpoint, bucket: 'bucket', key, query: { versionId: '7' }, credentials, nowMs: signedMs }
        const request = requestOf(new URL(presignUrl(hashing, { ...link, expiresSeconds: 1 })).href)
        expect([headOf(request).key, verdict(request)]).to.deep.equal([key, 'signed'])
      }),
    )
  })

  it('lasts at most a week, and excludes other ways to sign', () => {
    const link = { endpoint, bucket: 'bucket', key: 'k', credentials, nowMs: signedMs }
    expect(() => presignUrl(hashing, { ...link, expiresSeconds: 604_801 })).to.throw('7 days')
    const { path } = requestOf(presignUrl(hashing, { ...link, expiresSeconds: 604_800 }))
    expect(verdict({ path: path.replace('604800', '604801'), headers: { host } })).to.equal(
      'AuthorizationQueryParametersError',
    )
    expect(verdict({ path, headers: { host, authorization: 'AWS a:b' } })).to.equal('InvalidArgument')
  })
})

describe('signed chunks', () => {
  function decode(seed: string, body: string): ReadonlyMap<string, string> {
    const credential = `${credentials.accessKeyId}/20130524/us-east-1/s3/aws4_request`
    const authorization = `AWS4-HMAC-SHA256 Credential=${credential},SignedHeaders=host,Signature=${seed}`
    const claim = readClaim(
      headOf({ path: '/', headers: { authorization, 'x-amz-date': '20130524T000000Z' } }),
      signedMs,
    )
    const decoder = new ChunkedDecoder(claim!.chunks!(signer, secret))
    decoder.push(Buffer.from(body))
    return decoder.end()
  }
  const framed = ([first, second, last]: readonly string[]): string =>
    `10000;chunk-signature=${first}\r\n${'a'.repeat(65_536)}\r\n400;chunk-signature=${second}\r\n${'a'.repeat(1024)}\r\n0;chunk-signature=${last}\r\n`

  it("pass in the documentation's example, and fail with a changed byte or a missing chunk", () => {
    const seed = '4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9'
    const body = `${framed([
      'ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648',
      '0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497',
      'b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9',
    ])}\r\n`
    expect(decode(seed, body).size).to.equal(0)
    for (const bad of [
      body.replace('aaaa', 'aaab'),
      body.replace(/400;.*\r\na+\r\n/, ''),
      body.replace(/;chunk.*/, ''),
    ]) {
      expect(() => decode(seed, bad)).to.throw('signature we calculated')
    }
  })

  it('pass with a signed trailer in the line ends of AWS and of minio-go, and fail with a changed trailer', () => {
    const seed = '106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e'
    const chunks = framed([
      'b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2',
      '1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7',
      '2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992',
    ])
    const signature = 'x-amz-trailer-signature:d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n\r\n'
    for (const end of ['\r\n', '\n\r\n']) {
      const trailers = decode(seed, `${chunks}x-amz-checksum-crc32c:sOO8/Q==${end}${signature}`)
      expect([...trailers]).to.deep.equal([['x-amz-checksum-crc32c', 'sOO8/Q==']])
    }
    for (const trailer of [`AAAAAA==\r\n${signature}`, 'sOO8/Q==\r\n\r\n']) {
      expect(() => decode(seed, `${chunks}x-amz-checksum-crc32c:${trailer}`)).to.throw('signature we calculated')
    }
  })
})

describe('SigV2', () => {
  const date = 'Tue, 27 Mar 2007 19:36:42 +0000'
  const nowMs = Date.parse(date)
  const path = '/photos/puppy.jpg'
  const hosted = { host: 'johnsmith.s3.amazonaws.com' }

  it("accepts the documentation's header in both addressing styles, and checks its date", () => {
    const headers = { date, authorization: `AWS ${credentials.accessKeyId}:bWq2s1WEIj+Ydj0vQ697zp+IXMU=` }
    expect(verdict({ path, headers: { ...headers, ...hosted } }, nowMs)).to.equal('signed')
    const request = { path: `/johnsmith${path}`, headers }
    expect(verdict(request, nowMs)).to.equal('signed')
    expect(verdict(request, nowMs + 3_600_000)).to.equal('RequestTimeTooSkewed')
    expect(verdict({ ...request, headers: { ...headers, 'x-amz-date': 'soon' } }, nowMs)).to.equal('AccessDenied')
  })

  it('accepts a presigned URL until it expires, but not with an added subresource or header', () => {
    const url = `${path}?AWSAccessKeyId=${credentials.accessKeyId}&Signature=NpgCjnDzrM%2BWFzoENXmpNDUsSn8%3D&Expires=1175139620`
    expect(verdict({ path: url, headers: hosted }, nowMs)).to.equal('signed')
    expect(verdict({ path: url, headers: hosted }, 1_175_139_620_000)).to.equal('AccessDenied')
    for (const added of [
      'acl',
      'retention',
      'versionId=1',
      'response-content-type=text/html',
      'x-amz-acl=public-read',
    ]) {
      expect(verdict({ path: `${url}&${added}`, headers: hosted }, nowMs), added).to.equal('SignatureDoesNotMatch')
    }
  })
})

describe('the signature of a POST form', () => {
  const formVerdict = (fields: Record<string, string>): string =>
    codeOf(() => {
      const claim = readFormClaim(new Map(Object.entries(fields)))
      claim?.verify(signer, secret)
      return claim === undefined ? 'anonymous' : 'signed'
    })

  it('covers the policy, in both versions', async () => {
    const policy = 'e30='
    const sdk = (await s3Client(endpoint, credentials).config.signer()) as unknown as {
      sign(text: string, options: object): Promise<string>
    }
    const v4 = {
      'x-amz-algorithm': 'AWS4-HMAC-SHA256',
      'x-amz-credential': `${credentials.accessKeyId}/20130524/us-east-1/s3/aws4_request`,
      'x-amz-date': '20130524T000000Z',
      'x-amz-signature': await sdk.sign(policy, { signingDate: new Date(signedMs) }),
    }
    const v2 = {
      awsaccesskeyid: credentials.accessKeyId,
      signature: hashing.createHmac('sha1', secret).update(policy).digest('base64'),
    }
    for (const fields of [v4, v2]) {
      const verdicts = [{ policy }, { policy: 'e31=' }, {}].map((more) => formVerdict({ ...fields, ...more }))
      expect(verdicts).to.deep.equal(['signed', 'SignatureDoesNotMatch', 'InvalidArgument'])
    }
    expect(formVerdict({ key: 'a' })).to.equal('anonymous')
  })
})

describe('the HMAC of SigV4', () => {
  it('equals that of node:crypto for changing keys, and for texts around the size of its buffer', () => {
    for (let length = 0; length < 520; length++) {
      const key = signer.key(`secret ${length % 3 === 0}`, '20130524/us-east-1/s3/aws4_request')
      const text = `${'x'.repeat(length)}\u20ac`
      expect(signer.signV4(key, text)).to.equal(hashing.createHmac('sha256', key).update(text).digest('hex'))
    }
  })
})

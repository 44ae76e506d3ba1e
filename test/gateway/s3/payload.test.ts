/** A request's body ends only if its length and all its digests are right. */

import { createHash } from 'node:crypto'
import { Readable } from 'node:stream'
import { expect } from 'chai'
import type { S3Error } from '../../../src/core/s3/errors.ts'
import { createDigests } from '../../../src/drivers/digests/digests.ts'
import { RequestPayload } from '../../../src/gateway/s3/payload.ts'
import { checksumAlgorithms } from '../../../src/model/objects/attributes.ts'
import type { BackgroundHashing } from '../../../src/ports/compute/digests.ts'

const createDigest = await createDigests()
const content = '123456789'
/** The standard check values. */
const sums = {
  CRC32: 'cbf43926',
  CRC32C: 'e3069283',
  CRC64NVME: 'ae8b14860a799888',
  SHA512:
    'd9e6762dd1c8eaf6d61b3c6192fc408d4d6d5f1176d0c29169bc24e71c3f274ad27fcd5811b313d681f7e55ec02d73d499c95455b6b5bb503acf574fba8ffe85',
  MD5: '25f9e794323b453885f5181f1b624d0b',
  XXHASH64: '8cb841db40e6ae83',
  XXHASH3: '72dcb18b67a17dff',
  XXHASH128: '33119477ede5dcd5e9716427681d5860',
  SHA1: createHash('sha1').update(content).digest('hex'),
  SHA256: createHash('sha256').update(content).digest('hex'),
}
const base64 = (hex: string): string => Buffer.from(hex, 'hex').toString('base64')

function payloadOf(
  headers: Record<string, string>,
  body = content,
  query = {},
  memory = { freeBytes: 100, freeObjectBytes: 100 },
): RequestPayload {
  async function* open(): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < body.length; at += 4) yield Buffer.from(body.slice(at, at + 4))
  }
  const source = {
    headers: { 'content-length': String(body.length), ...headers },
    query: new Map<string, string>(Object.entries(query)),
    open,
  }
  return new RequestPayload(
    { ...source, hasOwnChecksum: true, isFramed: true, isFromClient: true, chunks: undefined },
    { createDigest },
    memory,
  )
}

/** The content, or the code of the error. */
async function outcome(payload: RequestPayload): Promise<string> {
  let text = ''
  try {
    for await (const piece of payload.stream()) text += Buffer.from(piece).toString()
    return text
  } catch (error) {
    if (text !== '') expect(text.length, 'bytes of a bad body').to.be.below(payload.size!)
    expect(() => payload.digests()).to.throw('before it was verified')
    return (error as S3Error).code
  }
}

function chunked(name: string, trailer: string, size = 9): RequestPayload {
  const headers = { 'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER', 'x-amz-trailer': name }
  return payloadOf(
    { ...headers, 'x-amz-decoded-content-length': String(size) },
    `9\r\n${content}\r\n0\r\n${trailer}\r\n\r\n`,
  )
}

describe('the payload of an S3 request', () => {
  for (const algorithm of checksumAlgorithms) {
    it(`verifies ${algorithm} in a header and in a trailer`, async () => {
      const [name, value] = [`x-amz-checksum-${algorithm.toLowerCase()}`, base64(sums[algorithm])]
      const wrong = base64(`00${sums[algorithm].slice(2)}`)
      const payloads = [
        payloadOf({ [name]: value, 'x-amz-content-sha256': sums.SHA256 }),
        chunked(name, `${name}:${value}`),
      ]
      // Read at the same time, because the sums of CRC64NVME share one instance.
      expect(await Promise.all(payloads.map(outcome))).to.deep.equal([content, content])
      const md5 = createHash('md5').update(content).digest('hex')
      for (const payload of payloads)
        expect(payload.digests()).to.deep.equal({ md5, checksum: { algorithm, type: 'FULL_OBJECT', value } })
      expect(await outcome(payloadOf({ [name]: wrong }))).to.equal('BadDigest')
      expect(await outcome(chunked(name, `${name}:${wrong}`))).to.equal('BadDigest')
    })
  }

  it('computes CRC32C without the native package too', async () => {
    const sum = (await createDigests(async () => undefined))('CRC32C')
    for (const piece of ['1234', '', '56789']) sum.update(Buffer.from(piece))
    expect(sum.digest('hex')).to.equal(sums.CRC32C)
  })

  it('refuses wrong or malformed digests, lengths and trailers', async () => {
    const name = 'x-amz-checksum-crc32'
    const trailer = `${name}:${base64(sums.CRC32)}`
    const cases: [RequestPayload, string][] = [
      [payloadOf({ 'content-md5': base64('00'.repeat(16)) }), 'BadDigest'],
      [payloadOf({ 'content-md5': 'YQ==' }), 'InvalidDigest'],
      [payloadOf({ 'x-amz-content-sha256': '0'.repeat(64) }), 'XAmzContentSHA256Mismatch'],
      [payloadOf({ 'x-amz-content-sha256': 'STREAMING-OTHER' }), 'InvalidArgument'],
      [
        payloadOf({
          'x-amz-content-sha256': 'STREAMING-AWS4-HMAC-SHA256-PAYLOAD',
          'x-amz-decoded-content-length': '1',
        }),
        'InvalidRequest',
      ],
      [payloadOf({ 'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER' }), 'MissingContentLength'],
      [payloadOf({ 'x-amz-checksum-adler': 'AAAAAA==' }), 'InvalidRequest'],
      [payloadOf({ [name]: 'not base64' }), 'InvalidRequest'],
      [payloadOf({ [name]: 'AAAAAA==', 'x-amz-checksum-crc32c': 'AAAAAA==' }), 'InvalidRequest'],
      [payloadOf({ 'x-amz-trailer': name }), 'InvalidRequest'],
      [chunked(name, trailer, 8), 'IncompleteBody'],
      [chunked(name, trailer, 10), 'IncompleteBody'],
      [chunked(name, ''), 'MalformedTrailerError'],
      [chunked('x-amz-checksum-sha1', trailer), 'MalformedTrailerError'],
      [chunked('', trailer), 'MalformedTrailerError'],
    ]
    for (const [at, [payload, code]] of cases.entries()) expect(await outcome(payload), `case ${at}`).to.equal(code)
  })

  it('ignores the checksum of an empty body only in a presigned URL', async () => {
    const empty = { 'x-amz-checksum-crc32': 'AAAAAA==' }
    expect(await outcome(payloadOf(empty, content, empty))).to.equal(content)
    expect(await outcome(payloadOf(empty))).to.equal('BadDigest')
  })

  it('bounds each whole body and all of them together', async () => {
    const memory = { freeBytes: 12, freeObjectBytes: 0 }
    const read = (bytesMax: number): Promise<string> =>
      payloadOf({}, content, {}, memory)
        .bytes(bytesMax)
        .then(String, ({ code }: S3Error) => code)
    expect(await read(8)).to.equal('MaxMessageLengthExceeded')
    expect(await Promise.all([read(9), read(9)])).to.deep.equal([content, 'SlowDown'])
    expect(memory.freeBytes).to.equal(12)
  })

  it('gives a small object as verified bytes while there is memory, and else as a stream', async () => {
    const memory = { freeBytes: 0, freeObjectBytes: 12 }
    const read = (headers = {}): Promise<string> =>
      payloadOf(headers, content, {}, memory)
        .withContent(async (body) => (body instanceof Uint8Array ? Buffer.from(body).toString() : 'stream'))
        .catch(({ code }: S3Error) => code)
    expect(await read({ 'content-md5': base64('00'.repeat(16)) })).to.equal('BadDigest')
    expect(await Promise.all([read(), read()])).to.deep.equal([content, 'stream'])
    expect(memory.freeObjectBytes).to.equal(12)
  })

  it('verifies a large body with hashes from the background, and always ends those', async () => {
    const bytes = Buffer.alloc(2 ** 20, 'x')
    const sha256 = createHash('sha256').update(bytes).digest('hex')
    let closed = 0
    const begin: BackgroundHashing['begin'] = (algorithms) => {
      const hashes = algorithms.map((name) => createHash(name))
      return {
        update: async (piece) => hashes.forEach((hash) => hash.update(piece)),
        digests: async () => hashes.map((hash) => hash.digest('hex')),
        close: async () => void closed++,
      }
    }
    const large = (body: Buffer): RequestPayload => {
      const headers = { 'content-length': String(bytes.length), 'x-amz-content-sha256': sha256 }
      const source = { headers, query: new Map<string, string>(), open: () => Readable.from([body]) }
      return new RequestPayload(
        { ...source, hasOwnChecksum: true, isFramed: true, isFromClient: true, chunks: undefined },
        { createDigest, hashing: { begin } },
        { freeBytes: 0, freeObjectBytes: 0 },
      )
    }
    const good = large(bytes)
    await outcome(good)
    expect(good.digests().md5).to.equal(createHash('md5').update(bytes).digest('hex'))
    expect(await outcome(large(Buffer.alloc(bytes.length)))).to.equal('XAmzContentSHA256Mismatch')
    expect(await outcome(large(Buffer.alloc(bytes.length + 1)))).to.equal('IncompleteBody')
    expect(closed).to.equal(3)
  })
})

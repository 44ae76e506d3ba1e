/** The parsers of a request's head, of aws-chunked and of XML, with generated and damaged input. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { S3Error } from '../../../src/core/s3/errors.ts'
import { ChunkedDecoder } from '../../../src/core/s3/request/aws-chunked.ts'
import { type RequestHead, readHead, withQueryHeaders } from '../../../src/core/s3/request/head.ts'
import { decodePath, uriEncode } from '../../../src/core/s3/request/uri.ts'
import { parseXml, xmlLimits } from '../../../src/core/s3/request/xml-reader.ts'
import { element, root } from '../../../src/core/s3/xml.ts'

/** The code of the S3 error, or undefined. Any other error fails the test. */
function refusal(work: () => unknown): string | undefined {
  try {
    work()
    return undefined
  } catch (error) {
    if (error instanceof S3Error) return error.code
    throw error
  }
}

const damages = fc.tuple(fc.nat(), fc.nat(6), fc.uint8Array({ maxLength: 4 }))

function damaged(bytes: Buffer, [where, length, inserted]: [number, number, Uint8Array]): Buffer {
  const at = where % bytes.length
  return Buffer.concat([bytes.subarray(0, at), inserted, bytes.subarray(at + length)])
}

describe('the head of an S3 request', () => {
  const site = {
    domains: ['example.com', 's3.example.com'],
    isTrustedProxy: (address: string) => address.startsWith('10.'),
  }
  const head = (target: string, headers: Record<string, string> = {}, from = '192.0.2.1'): RequestHead =>
    readHead({ method: 'GET', target, rawHeaders: Object.entries(headers).flat(), from, isTls: false }, site)
  const place = (target: string, host = '127.0.0.1:9000'): string => {
    const { bucket, key } = head(target, { Host: host })
    return `${bucket}|${key}`
  }

  it('decodes the path once and keeps //, . and ..', async () => {
    expect(
      ['/', '/b', '/b/', '/b//a/../c/.', '/b/a+b%2520', 'http://h/b/k?x'].map((target) => place(target)),
    ).to.deep.equal(['|', 'b|', 'b|', 'b|/a/../c/.', 'b|a+b%20', 'b|k'])
    expect([...head('/b?prefix=a+b%2B&acl').query]).to.deep.equal([
      ['prefix', 'a b+'],
      ['acl', ''],
    ])
    await fc.assert(fc.property(fc.string({ unit: 'binary' }), (text) => decodePath(uriEncode(text)) === text))
  })

  it('refuses bad escapes, a long key, a parameter with two values and a header in the query that has a line break', () => {
    const targets = [
      '/b/%',
      '/b/%ff',
      '*',
      `/b/${'%C3%A9'.repeat(513)}`,
      '/b?versionId=1&versionId=2',
      '/b?x-amz-meta-a=%0D%0AX:1',
    ]
    expect(targets.map((target) => refusal(() => withQueryHeaders(head(target))))).to.deep.equal([
      'InvalidURI',
      'InvalidURI',
      'InvalidURI',
      'KeyTooLongError',
      'InvalidArgument',
      'InvalidArgument',
    ])
  })

  it('takes the bucket from the host only under a configured domain', () => {
    const hosts = [
      'My.Photos.s3.example.com:9000',
      's3.example.com',
      'b.example.com',
      'b.example.org',
      'notexample.com',
    ]
    expect(hosts.map((host) => place('/a/k', host))).to.deep.equal(['my.photos|a/k', 'a|k', 'b|a/k', 'a|k', 'a|k'])
  })

  it('believes X-Forwarded headers only from a trusted proxy, and only what proxies added', () => {
    const headers = {
      host: 'inner',
      'x-forwarded-host': 'forged.example.com, b.example.com',
      'x-forwarded-for': '127.0.0.1, 198.51.100.7:4000, 10.0.0.2',
      'x-forwarded-proto': 'https',
    }
    const facts = ({ bucket, headers: { host }, sourceIp, isTls }: RequestHead): unknown[] => [
      bucket,
      host,
      sourceIp,
      isTls,
    ]
    expect(facts(head('/k', headers, '10.0.0.1'))).to.deep.equal(['b', 'b.example.com', '198.51.100.7', true])
    expect(facts(head('/k', headers))).to.deep.equal(['k', 'inner', '192.0.2.1', false])
  })
})

describe('aws-chunked', () => {
  const chunkLists = fc.array(fc.uint8Array({ minLength: 1, maxLength: 40 }), { maxLength: 5 })
  const encode = (chunks: readonly Uint8Array[]): Buffer =>
    Buffer.concat([
      ...chunks.flatMap((chunk) => [Buffer.from(`${chunk.length.toString(16)}\r\n`), chunk, Buffer.from('\r\n')]),
      Buffer.from('0\r\nX-Amz-Checksum-Crc32:AAAAAA==\r\n\r\n'),
    ])
  function decode(body: Buffer, step = body.length): { data: Buffer; trailers: unknown } {
    const decoder = new ChunkedDecoder(undefined)
    const pieces: Uint8Array[] = []
    for (let at = 0; at < body.length; at += step) pieces.push(...decoder.push(body.subarray(at, at + step)))
    return { data: Buffer.concat(pieces), trailers: [...decoder.end()] }
  }

  it('gives the data and the trailer, however the body is cut', async () => {
    await fc.assert(
      fc.property(chunkLists, fc.integer({ min: 1, max: 60 }), (chunks, step) => {
        expect(decode(encode(chunks), step)).to.deep.equal({
          data: Buffer.concat(chunks),
          trailers: [['x-amz-checksum-crc32', 'AAAAAA==']],
        })
      }),
    )
  })

  it('refuses a body that ends before its last chunk', () => {
    const body = encode([Buffer.from('hello'), Buffer.from('0\r\n')])
    for (let length = 0; length < body.indexOf('X-Amz'); length++) {
      expect(refusal(() => decode(body.subarray(0, length)))).to.equal('IncompleteBody')
    }
  })

  it('judges a damaged body alike, whole or byte by byte, and only with S3 errors', async () => {
    await fc.assert(
      fc.property(chunkLists, damages, (chunks, damage) => {
        const body = damaged(encode(chunks), damage)
        expect(refusal(() => decode(body, 1))).to.equal(refusal(() => decode(body)))
      }),
      { numRuns: 2000 },
    )
  })

  it('buffers neither an endless line nor an endless trailer', () => {
    expect(refusal(() => new ChunkedDecoder(undefined).push(Buffer.from('1'.repeat(300))))).to.equal('IncompleteBody')
    expect(refusal(() => new ChunkedDecoder(undefined).push(Buffer.from(`0\r\n${'a'.repeat(2000)}`)))).to.equal(
      'MalformedTrailerError',
    )
  })
})

describe('the XML reader', () => {
  const read = (text: string): string | undefined => refusal(() => parseXml(Buffer.from(text), 'A'))
  const texts = fc.string({ unit: fc.constantFrom(...Array.from(' \t\n\r<>&"\']é😀a')) })

  it('reads back any text that was written, with its spaces', async () => {
    await fc.assert(
      fc.property(fc.array(texts), (keys) => {
        const { markup } = root(
          'A',
          keys.map((key) => element('Key', key)),
        )
        expect(parseXml(Buffer.from(markup), 'A').children.map(({ text }) => text)).to.deep.equal(keys)
      }),
    )
  })

  it('drops prefixes, and reads CDATA and a byte order mark', () => {
    const { children } = parseXml(
      Buffer.from('\ufeff<s:A xmlns:s="u"><s:B xsi:type="T">a<![CDATA[<]]><!-- c --></s:B></s:A>'),
      'A',
    )
    expect(children).to.deep.equal([{ name: 'B', attributes: { type: 'T' }, children: [], text: 'a<' }])
  })

  it('refuses another root, entities of a DTD, and documents past its limits', () => {
    const nested = (depth: number): string => '<A>'.repeat(depth) + '</A>'.repeat(depth)
    expect(read(nested(xmlLimits.depth))).to.equal(undefined)
    const bad = ['', '<B/>', '<!DOCTYPE A [<!ENTITY e "x">]><A>&e;</A>', nested(xmlLimits.depth + 1), nested(50_000)]
    for (const text of [...bad, `<A>${'<B/>'.repeat(xmlLimits.tags)}</A>`, `<A>${' '.repeat(xmlLimits.bytes)}</A>`]) {
      expect(read(text), text.slice(0, 40)).to.equal('MalformedXML')
    }
  })

  it('answers a damaged document with a tree or MalformedXML', async () => {
    const document = Buffer.from('<?xml version="1.0"?><A x="1"><B>a&amp;&#xe9;</B><![CDATA[z]]><C/></A>')
    await fc.assert(
      fc.property(damages, (damage) =>
        [undefined, 'MalformedXML'].includes(refusal(() => parseXml(damaged(document, damage), 'A'))),
      ),
      { numRuns: 2000 },
    )
  })
})

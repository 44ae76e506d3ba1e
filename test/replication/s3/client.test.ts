/** The S3 client against the store in memory, with its faults. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { splitOrigin, withOrigin } from '../../../src/core/s3/client/origin.ts'
import { RequestSigner } from '../../../src/core/s3/client/request.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { parseS3Url } from '../../../src/model/replication/s3-address.ts'
import { S3Connection } from '../../../src/replication/s3/connection.ts'
import { S3Reader } from '../../../src/replication/s3/reader.ts'
import { S3Writer } from '../../../src/replication/s3/writer.ts'
import type { MemoryBucket } from '../../../src/sim/s3/bucket.ts'
import { type Fault, MemoryS3 } from '../../../src/sim/s3/store.ts'
import { simClock, World } from '../../../src/sim/world/clock.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { simEntropy } from '../../../src/sim/world/sinks.ts'
import { turns } from '../../../tools/turns.ts'
import { living, until } from '../../sim/living.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { collected } from '../../support/peers/client.ts'

const options = { signal: new AbortController().signal }
const plain = { contentType: '', metadata: {} }

interface Parts {
  readonly s3: MemoryS3
  readonly bucket: MemoryBucket
  readonly reader: S3Reader
  readonly writer: S3Writer
  /** The next requests get these faults. */
  readonly inject: (...faults: (Fault | undefined)[]) => void
}

function onStore(work: (parts: Parts) => Promise<void>): () => Promise<void> {
  return () => {
    const world = new World({ turns })
    const env = { clock: simClock(world, living('client')), entropy: simEntropy(new Seeded(1)), crypto: nodeCrypto }
    const s3 = new MemoryS3(env)
    s3.credentials = { ...s3.credentials, sessionToken: 'token' }
    const connection = new S3Connection(
      { ...env, openHttp: s3.openHttp },
      { origin: s3.origin, credentials: s3.credentials },
    )
    const inject: Parts['inject'] = (...faults) => void (s3.intercept = () => faults.shift())
    const ends = { reader: new S3Reader(connection), writer: new S3Writer(connection) }
    return until(world, work({ s3, bucket: s3.createBucket('b', 'Enabled'), inject, ...ends }))
  }
}

const refuse = (status: number, code: string): Fault => ({ kind: 'refuse', status, code })

describe('the S3 client', () => {
  it(
    'keeps the order of versions and markers across pages, and detects a repeated page',
    onStore(async ({ bucket, reader, inject }) => {
      for (const key of ['a b+', 'a b+', '\u{1f600}', '\uffee']) {
        bucket.put(key, utf8(key))
        bucket.delete(key)
      }
      const list = async (): Promise<unknown[]> =>
        (await collected(reader.versions('b', { ...options, pageSize: 3 })))
          .flat()
          .map(({ key, versionId }) => [key, versionId])
      expect(await list()).to.deep.equal(bucket.versions().map(({ key, versionId }) => [key, versionId]))
      for (const before of [[undefined], [undefined, undefined]]) {
        inject(...before, { kind: 'repeat-page' })
        expect((await failureOf(list())).message).to.contain('the listing repeats')
      }
    }),
  )

  it(
    'lists the objects of a store without versions',
    onStore(async ({ bucket, reader, inject }) => {
      bucket.put('a', utf8('x'))
      inject(refuse(501, 'NotImplemented'))
      expect((await collected(reader.versions('b', options))).flat()[0]).to.include({ key: 'a', versionId: undefined })
    }),
  )

  it(
    'notices a body that is cut short, and another ETag',
    onStore(async ({ bucket, reader, inject }) => {
      const version = bucket.put('a', utf8('content'))
      inject({ kind: 'cut-body' })
      expect((await failureOf(collected((await reader.get('b', version, options)).body))).message).to.contain(
        'cut short',
      )
      expect(await codeOf(reader.get('b', version, { ...options, ifMatch: 'other' }))).to.equal('CHANGED')
    }),
  )

  it(
    'tells no setting from a denied and an unsupported one, and from a missing bucket',
    onStore(async ({ reader, inject }) => {
      inject(undefined, refuse(403, 'AccessDenied'), refuse(501, 'NotImplemented'))
      for (const state of ['none', 'denied', 'unsupported'])
        expect(await reader.setting('b', 'cors', options)).to.include({ state })
      expect(await codeOf(reader.setting('absent', 'cors', options))).to.equal('NOT_FOUND')
    }),
  )

  it(
    'learns the region and the time from a HEAD, and waits while it is throttled',
    onStore(async ({ s3, bucket, reader, inject }) => {
      Object.assign(s3, { region: 'far-away', skewMs: -86_400_000 })
      bucket.put('a', utf8('x'))
      inject(refuse(503, 'SlowDown'), refuse(429, ''))
      expect(await reader.head('b', { key: 'a' }, options)).to.include({ size: 1 })
    }),
  )

  it(
    'follows no redirect, and keeps control characters out of its errors',
    onStore(async ({ reader, inject }) => {
      inject(refuse(307, 'Go\u009b2J\nElsewhere'))
      expect((await failureOf(reader.buckets(options))).message).to.contain(
        '307 Go 2J Elsewhere: redirects are not followed',
      )
    }),
  )

  it(
    'repeats a write with an unknown outcome only for a caller that is told',
    onStore(async ({ bucket, writer, inject }) => {
      inject({ kind: 'lose-response' })
      expect(await failureOf(writer.put('b', 'a', plain, [], options))).to.include({ outcome: 'unknown' })
      const upload = await writer.beginUpload('b', 'big', plain, options)
      const { etag } = await writer.putPart(upload, 1, [utf8('x')], options)
      let doubts = 0
      inject(refuse(200, 'InternalError'))
      await writer.completeUpload(upload, [etag], { ...options, onUncertain: () => void doubts++ })
      expect([doubts, ...bucket.versions().map(({ key }) => key)]).to.deep.equal([1, 'a', 'big'])
    }),
  )

  it('puts the bucket into the host name for AWS, and never normalizes a key', () => {
    const address = (origin: string, bucket: string): string => {
      const signer = new RequestSigner(nodeCrypto, { origin }, { accessKeyId: 'a', secretAccessKey: 'b' })
      const request = signer.sign({ method: 'GET', bucket, key: '../a//b c' }, 'r', 0)
      return request.origin + request.target
    }
    expect(address('https://s3.amazonaws.com', 'one')).to.equal('https://one.s3.amazonaws.com/../a//b%20c')
    expect(address('https://s3.amazonaws.com', 'o.ne')).to.equal('https://s3.amazonaws.com/o.ne/../a//b%20c')
    expect(address('http://store:9000', 'one')).to.equal('http://store:9000/one/../a//b%20c')
  })

  it('reads a URL, and does not repeat one that holds a key', () => {
    expect(parseS3Url('HTTPS://Store:443/b/c/d')).to.deep.equal({
      origin: 'https://store',
      bucket: 'b',
      prefix: 'c/d/',
    })
    expect(() => parseS3Url('https://id:hidden@store/b')).to.throw(/^(?!.*hidden)the S3 URL is not valid/)
  })

  it('keeps the format of the origin, and distrusts one of another size', () => {
    const origin = { modifiedMs: 5, size: 3, versionId: 'a/b', etag: 'e-2' }
    const metadata = { own: 'x', 'holdfast-origin': '1/5/3/a%2Fb/e-2' }
    expect(withOrigin({ own: 'x' }, origin)).to.deep.equal(metadata)
    expect(splitOrigin(metadata, 3)).to.deep.equal({ origin, metadata: { own: 'x' } })
    expect(splitOrigin(metadata, 4)).to.deep.equal({ origin: undefined, metadata })
  })
})

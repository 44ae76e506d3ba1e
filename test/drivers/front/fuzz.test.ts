/**
 * Seeded, bounded fuzzing of every parser that runs before authentication. HOLDFAST_SEED=N tries other inputs. Inputs
 * are mutations of valid ones, because random bytes rarely get past the first check.
 */

import assert from 'node:assert/strict'
import { connect as connectHttp2, type Http2Stream } from 'node:http2'
import type { Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import { connect as connectTls } from 'node:tls'
import * as fc from 'fast-check'
import { protocolOf } from '../../../src/drivers/front/sniffer.ts'
import { credentialsOf } from '../../../src/drivers/grpc/admission.ts'
import { MessageStream } from '../../../src/drivers/grpc/bare.ts'
import { dataBytesMax, encodeHello, FrameReader, headBytes, putHead } from '../../../src/drivers/lane/frames.ts'
import type { TlsMaterial } from '../../../src/drivers/tls/types.ts'
import { accessLimits } from '../../../src/model/access/rules.ts'
import { splitAddress } from '../../../src/model/address.ts'
import { limits } from '../../../src/model/limits.ts'
import { sessionLimits } from '../../../src/model/access/identity.ts'
import { accessKeyHeader, sessionTokenHeader, secretKeyHeader } from '../../../src/model/access/security.ts'
import { silentLog } from '../../support/fakes/sinks.ts'
import { type TestAuthority, testAuthority } from '../../support/certificates.ts'
import { until } from '../grpc/kit.ts'
import { closedSocket, echo, methodOf, Network, type TestServer, TestSecurity, ways } from './kit.ts'

const noise = fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes))
const payload = fc.oneof(
  noise,
  fc.nat(40_000).map((length) => Buffer.alloc(length, length)),
)

/** Overwrites a few bytes, mostly in the first headers, and sometimes cuts off the end. */
function mutated(valid: fc.Arbitrary<Buffer>): fc.Arbitrary<Buffer> {
  const edits = fc.array(fc.tuple(fc.oneof(fc.nat(60), fc.nat()), fc.nat(255)), { maxLength: 3 })
  return fc.tuple(valid, edits, fc.option(fc.nat(), { freq: 2 })).map(([original, changes, cut]) => {
    const bytes = Buffer.from(original)
    for (const [at, value] of changes) bytes[at % Math.max(1, bytes.length)] = value
    return cut === null ? bytes : bytes.subarray(0, cut % (bytes.length + 1))
  })
}

const joined = (parts: fc.Arbitrary<Buffer>): fc.Arbitrary<Buffer> =>
  fc.array(parts, { maxLength: 6 }).map((list) => Buffer.concat(list))

const laneFrames = joined(
  fc.tuple(fc.integer({ min: 1, max: 5 }), fc.nat(), payload).map(([kind, request, bytes]) => {
    const head = Buffer.alloc(headBytes)
    putHead(head, 0, kind, bytes.length, request)
    return Buffer.concat([head, bytes])
  }),
)

const grpcMessages = joined(
  payload.map((bytes) => {
    const head = Buffer.alloc(5)
    head.writeUInt32BE(bytes.length, 1)
    return Buffer.concat([head, bytes])
  }),
)

const http2Start = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0', 'latin1')
/** The type, flags and stream of a GOAWAY frame. */
const goAway = Buffer.from([7, 0, 0, 0, 0, 0])
const openings = fc.oneof(
  noise,
  mutated(laneFrames.map((frames) => Buffer.concat([encodeHello(methodOf('lane').path), frames]))),
  mutated(laneFrames.map((frames) => Buffer.concat([encodeHello(methodOf('frequent').path, { k: 'v' }), frames]))),
  mutated(noise.map((rest) => Buffer.concat([http2Start, rest]))),
  mutated(noise.map((rest) => Buffer.concat([Buffer.from([0x16, 3, 1, 0, rest.length, 1]), rest]))),
  mutated(fc.constant(Buffer.from('GET / HTTP/1.1\r\nhost: a\r\n\r\n'))),
)

/** Lengths of consecutive reads; they repeat. */
const readLengths = fc.array(fc.oneof(fc.integer({ min: 1, max: 13 }), fc.constant(16_384)), { maxLength: 5 })

function* piecesOf(bytes: Buffer, lengths: readonly number[]): Generator<Buffer> {
  for (let at = 0, turn = 0; at < bytes.length; turn++) {
    const length = lengths[turn % (lengths.length + 1)] ?? 1000
    yield bytes.subarray(at, at + length)
    at += length
  }
}

/** What a FrameReader reports. Data is joined, because the boundaries of data frames have no meaning. */
function readLane(pieces: Iterable<Buffer>, keeps: boolean, pauses: boolean, isBulk: boolean): string {
  let report = ''
  const reader: FrameReader = new FrameReader(
    {
      frame: ({ request, bytes }) => {
        assert.ok(bytes.length <= dataBytesMax && !reader.paused)
        const text = Buffer.from(bytes).toString('latin1')
        report += request === undefined ? `<message ${text}>` : text
        if (pauses) reader.pause()
      },
      end: () => void (report += '<end>'),
      failure: (detail) => void (report += `<failure ${detail.length}>`),
      taken: (bytes) => void (report += `<taken ${bytes}>`),
      broken: (error) => void (report += `<${error.code}>`),
    },
    keeps,
    isBulk,
  )
  for (const piece of pieces) {
    // Like a TLS socket, which delivers the rest of its input even after a pause.
    for (let at = 0; at < piece.length;) {
      const buffer = reader.next()
      assert.ok(buffer.length > 0 && buffer.length <= dataBytesMax)
      const count = piece.copy(buffer, 0, at)
      at += count
      reader.got(count)
    }
    while (reader.paused) reader.resume()
  }
  return report
}

/** What a MessageStream reports. */
function readGrpc(pieces: Iterable<Buffer>): string[] {
  const report: string[] = []
  const source = new PassThrough()
  let arrivedBytes = 0
  const broken = (error: { code: string }): void => {
    report.push(error.code)
    messages.drop()
  }
  const holds = (bytes: number): void => assert.ok(bytes <= Math.min(arrivedBytes, limits.messageBytesMax + 5))
  const messages = new MessageStream(source as unknown as Http2Stream, broken, holds)
  messages.on('data', ((bytes: Buffer) => void report.push(bytes.toString('latin1'))) as () => void)
  messages.on('end', () => void report.push('end'))
  for (const piece of pieces) {
    arrivedBytes += piece.length
    source.emit('data', piece)
  }
  source.emit('end')
  return report
}

describe('fuzzing the parsers that run before authentication', () => {
  it('the sniffer decides within the longest hello, and never takes a partial hello for a whole one', async () => {
    const longestHello = encodeHello('x'.repeat(255), { k: 'x'.repeat(12 * 1024 - 2) }).length
    const property = fc.property(openings, fc.nat(60), (bytes, cut) => {
      const [whole, early] = [protocolOf(bytes), protocolOf(bytes.subarray(0, cut))]
      assert.ok(whole !== undefined || bytes.length < longestHello)
      if (whole?.name === 'lane') assert.ok(whole.length <= bytes.length)
      if (early !== undefined && early.name !== 'http2') assert.deepEqual(early, whole)
    })
    await fc.assert(property, { numRuns: 500 })
  })

  it('lane frames give the same result however they are split or paused', async () => {
    const property = fc.property(
      mutated(laneFrames),
      readLengths,
      fc.boolean(),
      fc.boolean(),
      (bytes, lengths, keeps, isBulk) => {
        const expected = readLane([bytes], keeps, false, isBulk)
        assert.ok(readLane(piecesOf(bytes, lengths), keeps, true, isBulk) === expected)
      },
    )
    await fc.assert(property, { numRuns: 400 })
  })

  it('gRPC framing ends with one verdict, the same however the bytes are split', async () => {
    const property = fc.property(mutated(grpcMessages), readLengths, (bytes, lengths) => {
      const expected = readGrpc(piecesOf(bytes, [bytes.length]))
      assert.match(expected.at(-1) ?? '', /^(end|INVALID_ARGUMENT|UNAVAILABLE)$/)
      assert.deepEqual(readGrpc(piecesOf(bytes, lengths)), expected)
    })
    await fc.assert(property, { numRuns: 400 })
  })

  it('any key header gives a short key, and never an anonymous call', async () => {
    const text = fc.string({ maxLength: 2400, size: 'max' })
    const value = fc.oneof(
      fc.constant(undefined),
      text,
      text.map((one) => `utf-8 ${one}`),
      fc.array(fc.string()),
    )
    const property = fc.property(value, value, fc.nat(20_000), (id, secret, tokenLength) => {
      const headers = { [accessKeyHeader]: id, [sessionTokenHeader]: 'x'.repeat(tokenLength) }
      const key = credentialsOf((name) => (name in headers ? headers[name as keyof typeof headers] : secret))
      assert.equal(key === undefined, id === undefined && secret === undefined)
      const { sessionToken = '', ...rest } = key ?? {}
      for (const half of Object.values(rest))
        assert.ok(typeof half === 'string' && half.length <= accessLimits.secretBytesMax + 1)
      // One more character than the limit lets the node tell that a token is oversized.
      assert.ok(sessionToken.length <= sessionLimits.tokenLengthMax + 1)
    })
    await fc.assert(property, { numRuns: 200 })
  })

  for (const mode of ['permissive', 'required'] as const) {
    describe(`on a port in mode ${mode}`, () => {
      const network = new Network()
      const bugs: string[] = []
      let ca: TestAuthority
      let meta: TlsMaterial
      let served: TestServer

      before(async () => {
        ca = await testAuthority()
        meta = await ca.material('meta', 'm1')
        const log = {
          ...silentLog,
          error: (event: string, fields?: object) => bugs.push(JSON.stringify([event, fields])),
        }
        served = await network.serve({ security: new TestSecurity(meta, mode), log })
      })
      after(() => network.stop())

      async function assertUnharmed(): Promise<void> {
        const streams = served.calls.splice(0)
        await until(() => streams.every(({ signal }) => signal.aborted), 'every stream is closed')
        const client = network.client(meta)
        for (const way of ways) await echo(client, served.address, methodOf(way))
        served.calls.length = 0
        assert.deepEqual(bugs, [])
      }

      async function secureSocket(): Promise<Socket> {
        const options = { ...splitAddress(served.address), ca: ca.ca, ALPNProtocols: ['h2'] }
        const socket = network.own(connectTls(options)).setNoDelay()
        await new Promise((resolve) => socket.once('secureConnect', resolve))
        return socket.resume()
      }

      it('any first bytes, with or without TLS, harm nobody else', async () => {
        const property = fc.property(openings, readLengths, fc.boolean(), async (bytes, lengths, isSecure) => {
          const socket = await (isSecure ? secureSocket() : network.socket(served.address))
          for (const piece of piecesOf(bytes, lengths)) socket.write(piece)
          socket.end()
          // After a GOAWAY for a malformed frame, Node stops reading, and the keepalive closes the connection later.
          const dismissed = new Promise((resolve) =>
            socket.on('data', (got: Buffer) => got.includes(goAway) && resolve(got)),
          )
          await Promise.race([closedSocket(socket), dismissed])
          socket.destroy()
        })
        await fc.assert(property, { numRuns: 80, endOnFailure: true })
        await assertUnharmed()
      })

      it('any metadata and any body get an answer', async () => {
        const names = [accessKeyHeader, secretKeyHeader, 'grpc-timeout', 'grpc-encoding', 'content-type', 'x-bin']
        const latin1 = fc
          .uint8Array({ min: 0x21, maxLength: 400 })
          .map((bytes) => Buffer.from(bytes).toString('latin1').replaceAll('\x7f', '~'))
        const value = fc.oneof(latin1, fc.constantFrom('gzip', 'identity', '1n', '5S', '99999999H', 'application/grpc'))
        const metadata = fc.dictionary(fc.constantFrom(...names), value, { maxKeys: 3 })
        const path = fc.constantFrom(methodOf('unary').path, methodOf('bare').path, '/grpc.health.v1.Health/Check', '/')
        const client = connectHttp2(`https://${served.address}`, { ca: ca.ca })
        network.onStop(() => client.destroy())
        const property = fc.property(path, metadata, mutated(grpcMessages), async (to, headers, body) => {
          const stream = client.request({
            ':method': 'POST',
            ':path': to,
            'content-type': 'application/grpc',
            ...headers,
          })
          stream
            .on('error', () => undefined)
            .resume()
            .end(body)
          await new Promise((resolve) => stream.once('end', resolve).once('close', resolve))
          stream.destroy()
        })
        await fc.assert(property, { numRuns: 150, endOnFailure: true })
        for (const { credentials } of served.calls.splice(0)) assert.ok((credentials?.accessKeyId.length ?? 0) <= 256)
        await assertUnharmed()
      })
    })
  }
})

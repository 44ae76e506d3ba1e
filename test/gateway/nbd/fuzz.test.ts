/** Feeds the NBD server valid and damaged sessions in random packets. */

import { Duplex } from 'node:stream'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { Parser } from '../../../src/gateway/nbd/parser.ts'
import { NbdServer } from '../../../src/gateway/nbd/server.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { turn } from '../../support/turns.ts'
import { cmd, contextQuery, exportQuery, int, opt, option, request } from './client.ts'
import { FakeVolumes } from './fake-volumes.ts'

const size = 256
const handshake = Buffer.concat([
  int(4, 3),
  option(opt.list),
  option(opt.structured),
  option(opt.select, contextQuery('disk', 'base:allocation')),
  option(opt.go, exportQuery('disk', 3)),
])
const packetSizes = fc.array(fc.integer({ min: 1, max: 200 }), { minLength: 1, maxLength: 8 })
const requests = fc.array(
  fc
    .tuple(
      fc.constantFrom(cmd.read, cmd.write, cmd.write, cmd.trim, cmd.zero, cmd.status, cmd.flush, 5),
      fc.nat(size + 20),
      fc.nat(60),
      fc.nat(1),
      fc.integer({ min: 2, max: 255 }),
    )
    .map(([command, offset, length, flags, fill]) =>
      request(command, offset, length, { flags, data: Buffer.alloc(command === cmd.write ? length : 0, fill) }),
    ),
  { maxLength: 12 },
)
const damage = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 })

function* packetsOf(bytes: Buffer, sizes: readonly number[]): Generator<Buffer> {
  for (let at = 0, count = 0; at < bytes.length; count++) {
    const end = at + (sizes[count % sizes.length] ?? 1)
    yield bytes.subarray(at, end)
    at = end
  }
}

function damaged(bytes: Buffer, changes: readonly (readonly [number, number])[], cut: number): Buffer {
  const copy = Buffer.from(bytes)
  for (const [at, value] of changes) copy[at % copy.length] = value
  return copy.subarray(0, Math.max(0, copy.length - cut))
}

/** The content after the requests in `bytes`, of which only whole and valid ones count. */
function modelOf(bytes: Buffer): Buffer {
  const disk = Buffer.alloc(size, 1)
  for (let at = 0; at + 28 <= bytes.length && bytes.readUInt32BE(at) === 0x25609513;) {
    const [flags, command] = [bytes.readUInt16BE(at + 4), bytes.readUInt16BE(at + 6)]
    const [offset, length] = [bytes.readBigUInt64BE(at + 16), bytes.readUInt32BE(at + 24)]
    const data = at + 28
    at = data + (command === cmd.write ? length : 0)
    if (command === cmd.disconnect || at > bytes.length) break
    if (offset + BigInt(length) > size || flags > (command === cmd.zero ? 3 : 1)) continue
    if (command === cmd.write) bytes.copy(disk, Number(offset), data, at)
    if (command === cmd.trim || command === cmd.zero) disk.fill(0, Number(offset), Number(offset) + length)
  }
  return disk
}

/** Runs one session to its end, checks that it ended in order, and returns the stored content. */
async function play(bytes: Buffer, sizes: readonly number[]): Promise<Buffer> {
  const volumes = new FakeVolumes()
  const disk = volumes.add('disk', size, 1)
  const { log, events } = recordingLog()
  const server = new NbdServer({ volumes, log, client: 'test', mode: 'write-back', takeOver: false })
  const stream = new Duplex({ read: () => undefined, write: (_bytes, _encoding, done) => done() })
  const closed = new Promise((resolve) => stream.once('close', resolve))
  server.accept(stream, 'fuzzer')
  for (const packet of packetsOf(bytes, sizes)) {
    stream.push(packet)
    await turn()
  }
  stream.push(null)
  await closed
  expect(await server.stop()).to.deep.equal([])
  expect(disk.holder).to.equal(undefined)
  for (const { event, reason } of events) {
    expect(event, String(reason)).not.to.equal('nbd request failed')
    // Any other reason is an exception that the server did not foresee.
    if (event === 'nbd connection dropped') expect(reason).to.match(/magic number|newstyle|the limit is/)
    if (event === 'nbd export refused') expect(reason).to.match(/does not exist|no default export/)
  }
  return disk.bytes
}

describe('the NBD server under random input', () => {
  it('parses the same bytes however they are cut into packets', async () => {
    const steps = fc.array(fc.tuple(fc.uint8Array({ maxLength: 300, size: 'max' }), fc.boolean()))
    await fc.assert(
      fc.property(steps, packetSizes, (messages, sizes) => {
        const parser = new Parser()
        const packets = packetsOf(Buffer.concat(messages.map(([bytes]) => bytes)), sizes)
        for (const [bytes, isSkipped] of messages) {
          const next = (): Buffer | boolean =>
            isSkipped ? parser.skip(bytes.length) : (parser.bytes(bytes.length) ?? false)
          let result = next()
          for (; result === false; result = next()) parser.push(packets.next().value as Buffer)
          expect(result).to.deep.equal(isSkipped || Buffer.from(bytes))
        }
        expect([parser.buffered, packets.next().done]).to.deep.equal([0, true])
      }),
    )
  })

  it('applies exactly the whole and valid requests of a damaged stream', async () => {
    const property = fc.property(requests, damage, fc.nat(40), packetSizes, async (sent, changes, cut, sizes) => {
      const bytes = damaged(Buffer.concat(sent), changes, cut)
      expect(await play(Buffer.concat([handshake, bytes]), sizes)).to.deep.equal(modelOf(bytes))
    })
    await fc.assert(property, { numRuns: 1000 })
  })

  it('ends a damaged handshake in order', async () => {
    const tail = fc.uint8Array({ maxLength: 60 })
    const property = fc.property(damage, fc.nat(20), tail, packetSizes, async (changes, cut, garbage, sizes) => {
      const bytes = Buffer.concat([damaged(handshake, changes, cut), garbage])
      expect(await play(bytes, sizes)).to.deep.equal(Buffer.alloc(size, 1))
    })
    await fc.assert(property, { numRuns: 1000 })
  })
})

/** Large writes on a real TLS connection. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { limitTlsWrites } from '../../../src/drivers/net/tls-writes.ts'

const step = 512 * 1024

describe('a TLS connection with limited writes', () => {
  let sender: TLSSocket
  let receiver: TLSSocket
  let steps: number[]

  beforeEach(async () => {
    const psk = randomBytes(32)
    const ciphers = 'TLS_AES_128_GCM_SHA256'
    const server = createServer({ ciphers, pskCallback: () => psk }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const { port } = server.address() as AddressInfo
    receiver = connect(port, '127.0.0.1', {
      ciphers,
      pskCallback: () => ({ psk, identity: 'test' }),
      checkServerIdentity: () => undefined,
    })
    sender = (await once(server, 'secureConnection'))[0]
    server.close()
    steps = []
    const writev = sender._writev!.bind(sender)
    sender._writev = (chunks, done) => {
      steps.push(chunks.reduce((sum, { chunk }) => sum + chunk.length, 0))
      writev(chunks, done)
    }
    limitTlsWrites(sender)
  })

  afterEach(() => {
    sender.destroy()
    receiver.destroy()
  })

  it('encrypts 512 KiB at a time, and keeps the order of bytes and callbacks', async () => {
    const pieces = [3 * step + 1, step, 12, 0, step - 12, 2 * step, 1].map((length) => randomBytes(length))
    const finished: number[] = []
    for (const [index, piece] of pieces.entries()) sender.write(piece, () => finished.push(index))
    sender.end()
    assert.ok((await buffer(receiver)).equals(Buffer.concat(pieces)))
    assert.deepEqual(finished, [...pieces.keys()])
    assert.deepEqual(steps, [step, step, step, 1, step, step, step, step, 1])
  })

  for (const side of ['sender', 'receiver'] as const) {
    it(`fails a write that the ${side} interrupts`, async () => {
      sender.on('error', () => undefined)
      receiver.once('data', () => ({ sender, receiver })[side].destroy())
      const error = await new Promise((resolve) => sender.write(Buffer.alloc(128 * step), resolve))
      assert.ok(error instanceof Error)
    })
  }
})

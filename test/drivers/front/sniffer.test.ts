/** The sniffer on a stream that holds several pieces. Since Node.js 26, `read()` returns only the first. */

import type { Socket } from 'node:net'
import { Readable } from 'node:stream'
import { expect } from 'chai'
import { sniff } from '../../../src/drivers/front/sniffer.ts'

describe('the sniffer', () => {
  it('reads all pieces that have arrived', async () => {
    const stream = new Readable({ read: () => undefined })
    for (const piece of ['G', 'E', 'T / HTTP/1.1\r\n']) stream.push(piece)
    const found = await new Promise((resolve) => {
      sniff(stream as Socket, ({ name }, bytes) => resolve([name, bytes.toString()]))
    })
    expect(found).to.deep.equal(['http1', 'GET / HTTP/1.1\r\n'])
  })
})

/** A client follows a name to its new address, even while another node answers at the old one. */

import dns, { type LookupAddress, type LookupOptions } from 'node:dns'
import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { until } from '../../support/processes.ts'
import { bytesMethod, createKit, type Kit } from './kit.ts'

const unary = bytesMethod('/test.Names/Call', 'unary')
const stream = bytesMethod('/test.Names/Stream', 'stream')
const hosts = ['127.0.0.1', '127.0.0.2'] as const
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

describe('a host name', () => {
  const real = { lookup: dns.lookup, promised: dns.promises.lookup }
  let kits: [Kit, Kit]
  let address: string
  let host: string | undefined

  async function resolve(): Promise<LookupAddress[]> {
    if (host === undefined) throw Object.assign(new Error('getaddrinfo ENOTFOUND'), { code: 'ENOTFOUND' })
    return [{ address: host, family: 4 }]
  }

  beforeEach(async () => {
    kits = [createKit(), createKit()]
    let port = 0
    // Both servers have the same port, and answer with their own IP address.
    for (const [i, { server }] of kits.entries()) {
      const own = utf8(hosts[i] ?? '')
      server.unary(unary, async () => own)
      server.stream(stream, (end) => end.onMessage(() => end.send(own)))
      port = await server.listen(`${hosts[i]}:${port}`)
    }
    address = `node.test:${port}`
    host = undefined
    const lookup = (_name: string, options: LookupOptions, answer: (...result: unknown[]) => void): void =>
      void resolve().then((all) => (options.all ? answer(null, all) : answer(null, all[0]?.address, 4)), answer)
    Object.assign(dns, { lookup })
    Object.assign(dns.promises, { lookup: resolve })
  })

  afterEach(async () => {
    Object.assign(dns, { lookup: real.lookup })
    Object.assign(dns.promises, { lookup: real.promised })
    await Promise.all(kits.map((kit) => kit.stop()))
  })

  async function byCall(): Promise<string> {
    return text(await kits[0].client.call(address, unary, utf8('who'), { timeoutMs: 5000 }))
  }

  /** Opens a stream. `ask` resolves with the server's next answer. */
  function open(): { ask(): Promise<string>; close(): void } {
    const duplex = kits[0].client.open(address, stream)
    let waiting: { done(answer: string): void; fail(error: unknown): void } | undefined
    duplex.onMessage((bytes) => waiting?.done(text(bytes)))
    duplex.onClose((error) => waiting?.fail(error))
    return {
      ask: () =>
        new Promise((done, fail) => {
          waiting = { done, fail }
          duplex.send(utf8('who'))
        }),
      close: () => duplex.destroy(),
    }
  }

  function byStream(): Promise<string> {
    const one = open()
    return one.ask().finally(() => one.close())
  }

  for (const [kind, ask] of Object.entries({ calls: byCall, streams: byStream })) {
    it(`is looked up again for ${kind} after it was unknown, and after it has moved`, async () => {
      expect(await ask().catch(String)).to.contain('host name not found')
      for (const next of hosts) {
        host = next
        await until(`an answer from ${next}`, async () => (await ask()) === next, 20_000)
      }
    })
  }

  it('that has moved does not end a running stream', async () => {
    host = hosts[0]
    const running = open()
    expect(await running.ask()).to.equal(hosts[0])
    host = hosts[1]
    await until('an answer from the new address', async () => (await byStream()) === hosts[1], 20_000)
    expect(await running.ask()).to.equal(hosts[0])
  })
})

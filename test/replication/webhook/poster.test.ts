/** The HTTP client for webhooks, against servers on loopback. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { openPoster } from '../../../src/drivers/http/http-poster.ts'
import { testAuthority } from '../../support/certificates.ts'
import { failureOf } from '../../support/outcomes.ts'
import { type Receiver, startReceiver } from '../../support/webhook-receiver.ts'

async function post(url: string, ca?: string, signal = new AbortController().signal): Promise<number> {
  const poster = openPoster({ url, ca })
  return poster.post({}, utf8('{}'), signal).finally(() => poster.close())
}

describe('posting to a webhook', () => {
  let receiver: Receiver
  beforeEach(async () => {
    receiver = await startReceiver()
  })
  afterEach(() => receiver.close())

  it("sends the URL's credentials, and shows none of them in an error", async () => {
    const url = `${receiver.origin.replace('//', '//ann:p%40ss@')}/hooks/tok1?key=tok2`
    expect(await post(url)).to.equal(204)
    expect(receiver.requests[0]?.path).to.equal('/hooks/tok1?key=tok2')
    expect(receiver.requests[0]?.headers).to.include({
      authorization: `Basic ${btoa('ann:p@ss')}`,
      'content-length': '2',
    })
    receiver.answer = (response) => response.destroy()
    expect((await failureOf(post(url))).message).to.equal('the request failed (ECONNRESET)')
  })

  it('does not follow a redirect', async () => {
    receiver.answer = (response) => response.writeHead(307, { location: '/elsewhere' }).end()
    expect([await post(receiver.origin), receiver.requests.length]).to.deep.equal([307, 1])
  })

  it('stops reading a response that is endless or stalls', async () => {
    receiver.answer = (response) => {
      const write = (): void => void response.write(Buffer.alloc(1 << 20))
      response.on('drain', write)
      write()
    }
    expect(await post(receiver.origin)).to.equal(200)
    receiver.answer = (response) => void response.write('x')
    expect(await post(receiver.origin)).to.equal(200)
  })

  it('ends when the signal aborts', async () => {
    const stopping = new AbortController()
    receiver.answer = () => stopping.abort()
    expect((await failureOf(post(receiver.origin, undefined, stopping.signal))).code).to.equal('UNAVAILABLE')
  })

  it('trusts only the given CA', async () => {
    const [own, other] = await Promise.all([testAuthority(), testAuthority()])
    receiver.close()
    receiver = await startReceiver(await own.issue('gateway', 'receiver'))
    await failureOf(post(receiver.origin))
    await failureOf(post(receiver.origin, other.ca))
    expect([await post(receiver.origin, own.ca), receiver.requests.length]).to.deep.equal([204, 1])
  })
})

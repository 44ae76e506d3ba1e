/** The outgoing HTTP drivers with a proxy on loopback. Only the proxy knows the host `far.invalid`. */

import { once } from 'node:events'
import { createServer, type IncomingMessage, request, type RequestListener, type Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { type AddressInfo, connect, type Socket } from 'node:net'
import { Transform } from 'node:stream'
import tls from 'node:tls'
import { expect } from 'chai'
import { openHttpClient } from '../../../src/drivers/http/http-client.ts'
import { openPoster } from '../../../src/drivers/http/http-poster.ts'
import { isPrivateAddress } from '../../../src/drivers/http/http-route.ts'
import { proxyFor } from '../../../src/drivers/http/proxy-variables.ts'
import { boundedFetch } from '../../../src/drivers/oidc/bounded-fetch.ts'
import { fetchDocument } from '../../../src/drivers/web-identity/fetch-document.ts'
import { testAuthority } from '../../support/certificates.ts'
import { collected } from '../../support/peers/client.ts'

describe('the proxy variables', () => {
  const chosen = (url: string, variables: Record<string, string>): string | undefined => {
    let unusable: string | undefined
    return proxyFor(new URL(url), variables, (name) => (unusable = `unusable ${name}`))?.name ?? unusable
  }

  it('choose by scheme, prefer lower case, and show no credentials', () => {
    const variables = { http_proxy: 'a:1', HTTP_PROXY: 'b:1', https_proxy: '', HTTPS_PROXY: 'https://me:1/#@x@c/' }
    expect(chosen('http://far', variables)).to.equal('http://a:1 (http_proxy)')
    expect(chosen('https://far', variables)).to.equal('https://c (HTTPS_PROXY)')
    expect(chosen('https://far', { HTTP_PROXY: 'a:1' })).to.equal(undefined)
    expect(chosen('http://far', { HTTP_PROXY: 'socks5://a:1' })).to.equal('unusable HTTP_PROXY')
  })

  it('exclude loopback, domains, ports, addresses and networks', () => {
    const variables = {
      HTTP_PROXY: 'a:1',
      no_proxy: 'One.test, .two.test,*.three.test,,four:81 10.0.0.0/8,fd00::1,[fd00::2]:81,0.1',
    }
    const isDirect = (host: string): boolean => chosen(`http://${host}`, variables) === undefined
    const direct = [
      'one.test',
      'a.one.test.',
      'two.test',
      'a.three.test',
      'four:81',
      '10.1.2.3',
      '[fd00::1]',
      '[fd00::2]:81',
    ]
    expect([...direct, 'localhost', '127.0.0.2', '[::1]'].filter((host) => !isDirect(host))).to.deep.equal([])
    expect(['none.test', 'four', '11.0.0.1', '[fd00::2]'].filter(isDirect)).to.deep.equal([])
    expect(chosen('http://far', { HTTP_PROXY: 'a:1', NO_PROXY: '*' })).to.equal(undefined)
    expect(['172.31.0.1', '172.32.0.1', 'fd00::1', '2001:db8::1'].map(isPrivateAddress)).to.deep.equal([
      true,
      false,
      true,
      false,
    ])
  })
})

describe('requests through a proxy', () => {
  const environment = process.env
  const { signal } = new AbortController()
  const servers: Server[] = []
  const ports = { http: 0, https: 0, proxy: 0 }
  let [proxied, arrived]: [string[], string[]] = [[], []]
  let ca: string
  /** Sends the client the first bytes of the target's next TLS record at once. */
  let beginRecord: () => void

  const clients = {
    async s3(origin: string, requests = 1): Promise<void> {
      const client = openHttpClient({ ca, stallMs: 5000 })
      const put = { method: 'PUT', origin, target: '/a//b', headers: {}, body: [Buffer.alloc(2 ** 21)] } as const
      try {
        for (let at = 0; at < requests; at++) {
          await collected((await client.send(put, signal)).body)
          await new Promise(setImmediate)
        }
      } finally {
        client.close()
      }
    },
    poster(origin: string): Promise<number> {
      const poster = openPoster({ url: `${origin}/a//b`, ca })
      return poster.post({}, Buffer.from('event'), signal).finally(() => poster.close())
    },
    keys: (origin: string) => fetchDocument({ url: `${origin}/a//b`, ca, bytesMax: 100, signal }),
    login: (origin: string) =>
      boundedFetch(ca)(`${origin}/a//b`, { method: 'GET', headers: {}, body: undefined, redirect: 'manual', signal }),
  }
  const listen = async (server: Server): Promise<number> => {
    servers.push(server.listen(0, '127.0.0.1'))
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  }
  const useProxy = (password: string): void => {
    const url = `http://me:${password}@127.0.0.1:${ports.proxy}`
    process.env = { HTTP_PROXY: url, https_proxy: url }
  }
  const admits = ({ url = '', headers }: IncomingMessage): boolean => {
    proxied.push(url)
    return headers['proxy-authorization'] === `Basic ${btoa('me:p@ss')}`
  }
  const failureOf = (call: Promise<unknown>): Promise<string> =>
    call.then(
      () => 'no error',
      ({ message }: Error) => message,
    )

  beforeEach(async () => {
    const issued = await (await testAuthority()).issue('gateway', 'g1', { hosts: ['far.invalid', '127.0.0.1'] })
    const target: RequestListener = (incoming, response) => {
      arrived.push(`${incoming.headers.host}${incoming.url}${incoming.headers['proxy-authorization'] ?? ''}`)
      incoming.resume().once('end', () => response.end('ok'))
    }
    const proxy = createServer((incoming, response) => {
      if (!admits(incoming)) return void response.writeHead(407).end()
      const {
        method,
        url = '',
        headers: { host },
      } = incoming
      const options = { host: '127.0.0.1', port: ports.http, method, path: new URL(url).pathname, headers: { host } }
      incoming.pipe(request(options, (answer) => answer.pipe(response)))
    }).on('connect', (incoming: IncomingMessage, near: Socket) => {
      near.on('error', () => undefined)
      if (!admits(incoming)) return void near.end('HTTP/1.1 407 Who\r\n\r\n')
      near.write('HTTP/1.1 200 OK\r\n\r\n')
      let sentEarly = 0
      beginRecord = () => {
        const header = Buffer.of(0x17, 3, 3)
        near.write(header)
        sentEarly = header.length
      }
      const rest = new Transform({
        transform(bytes: Buffer, _encoding, done) {
          const unsent = bytes.subarray(sentEarly)
          sentEarly = 0
          done(null, unsent)
        },
      })
      const far = connect(ports.https, '127.0.0.1').on('error', () => near.destroy())
      near.pipe(far).pipe(rest).pipe(near)
    })
    ca = issued.ca
    proxied = []
    arrived = []
    ports.proxy = await listen(proxy)
    ports.http = await listen(createServer(target))
    ports.https = await listen(createTlsServer({ cert: issued.cert, key: issued.key }, target))
    useProxy('p%40ss')
  })

  afterEach(() => {
    process.env = environment
    for (const server of servers.splice(0)) server.close().closeAllConnections()
  })

  it('tunnels HTTPS for every client, keeps the tunnel, and gives the target no credentials', async () => {
    for (const client of Object.values(clients)) await client('https://far.invalid')
    await clients.s3('https://far.invalid', 3)
    expect(proxied).to.deep.equal(Array(5).fill('far.invalid:443'))
    expect(arrived).to.deep.equal(Array(7).fill('far.invalid/a//b'))
  })

  it("sends a request although a session ticket arrives while the target's certificate is checked", async () => {
    const { checkServerIdentity } = tls
    let checks = 0
    tls.checkServerIdentity = (...args) => {
      checks++
      beginRecord()
      return checkServerIdentity(...args)
    }
    try {
      for (const client of Object.values(clients)) await client('https://far.invalid')
    } finally {
      tls.checkServerIdentity = checkServerIdentity
    }
    expect([checks, arrived.length]).to.deep.equal([4, 4])
  })

  it('forwards plain HTTP, except to an identity provider', async () => {
    await clients.s3('http://far.invalid:81')
    await clients.poster('http://user:secret@far.invalid:81')
    expect(arrived).to.deep.equal(Array(2).fill('far.invalid:81/a//b'))
    await clients.keys(`http://127.0.0.1:${ports.http}`)
    await clients.login(`http://127.0.0.1:${ports.http}`)
    expect(proxied).to.deep.equal(Array(2).fill('http://far.invalid:81/a//b'))
  })

  it("checks the target's certificate, and names the proxy without its password in each error", async () => {
    // This port is closed, so the target cannot be reached directly.
    const address = `localhost:${ports.http}`
    servers[1]!.close()
    const expectAll = async (cause: string, scheme = 'https'): Promise<void> => {
      for (const client of Object.values(clients).slice(0, scheme === 'https' ? 4 : 2)) {
        const message = await failureOf(client(`${scheme}://${address}`))
        expect(message)
          .to.include(`proxy http://127.0.0.1:${ports.proxy} (`)
          .and.include(cause)
          .and.not.include('hidden')
      }
    }
    await expectAll('ERR_TLS_CERT_ALTNAME_INVALID')
    useProxy('hidden')
    await expectAll('407')
    await expectAll('407', 'http')
    servers[0]!.close()
    await expectAll('ECONNREFUSED')
    expect(arrived).to.deep.equal([])
  })

  it('reaches a private host directly once the proxy has failed for it', async () => {
    useProxy('wrong')
    for (const scheme of ['http', 'https'] as const) {
      for (const client of Object.values(clients)) await client(`${scheme}://127.0.0.1:${ports[scheme]}`)
    }
    expect([proxied.length, arrived.length]).to.deep.equal([2, 8])
  })
})

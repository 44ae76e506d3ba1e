/** Runs haproxy.cfg on the first of three default servers, and nginx.conf on the second. */

import { once } from 'node:events'
import { setTimeout as pause } from 'node:timers/promises'
import { connect } from 'node:tls'
import { expect } from 'chai'
import type { Credentials } from '../../../src/model/access/security.ts'
import { testAuthority } from '../../support/certificates.ts'
import { content } from '../../support/content.ts'
import { Balancer, balancerKinds, requirementsOf, temporaryPaths } from '../../support/endpoint/balancer.ts'
import { Client, Dialer, type Reply, type Request } from '../../support/endpoint/client.ts'
import type { Program } from '../../support/endpoint/network.ts'
import { adminKeyOf, caPath, serverCommand, startServers } from '../../support/endpoint/servers.ts'
import { bucket, clientAddress } from '../../support/endpoint/site.ts'
import { call, passThroughTests, textOf } from '../../support/endpoint/suite.ts'
import { Guide, printedKey } from '../../support/guides/guide.ts'
import { Site, siteRequirements } from '../../support/guides/site.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { signedHeaders } from '../../support/s3/requests.ts'

const endpoints = { haproxy: 'https://10.0.0.1', nginx: 'https://10.0.0.2' }
const consoleHost = 's3.example.com:8443'
const waitMs = 40_000
const forged = { 'x-forwarded-for': '10.0.0.99', 'x-forwarded-proto': 'http', 'x-forwarded-tls-version': 'TLSv1' }

let site: Site
let servers: Program[]
let dialer: Dialer
let front: { ca: string; cert: string; key: string }
let clusterCa = ''
/** May use `guarded/own` at the client's address with TLS 1.3, and `guarded/forged` at the forged address. */
let guarded: Credentials
const balancers: Balancer[] = []
const clients: Client[] = []
const target = {
  key: { accessKeyId: '', secretAccessKey: '' },
  client(endpoint: string): Client {
    clients.push(new Client(dialer, endpoint, front.ca + clusterCa))
    return clients.at(-1)!
  },
}

async function servedSerials(): Promise<string[]> {
  const serialAt = async (host: string): Promise<string> => {
    const socket = connect({ socket: await dialer.dial(host, 7480), host, ca: clusterCa })
    await once(socket, 'secureConnect')
    const { serialNumber } = socket.getPeerCertificate()
    socket.destroy()
    return serialNumber
  }
  return Promise.all(['10.0.0.1', '10.0.0.2', '10.0.0.3'].map(serialAt))
}

async function addGuardedUser(): Promise<Credentials> {
  const transport = { Bool: { 'aws:SecureTransport': 'true' }, NumericEquals: { 's3:TlsVersion': '1.3' } }
  const Statement = Object.entries({
    own: { IpAddress: { 'aws:SourceIp': clientAddress }, ...transport },
    forged: { IpAddress: { 'aws:SourceIp': forged['x-forwarded-for'] } },
  }).map(([key, Condition]) => ({
    Effect: 'Allow',
    Action: 's3:*',
    Resource: `arn:aws:s3:::${bucket}/guarded/${key}`,
    Condition,
  }))
  const script =
    'cat >policy.json; sudo holdfast policy put guarded policy.json; sudo holdfast user add ann --policy guarded'
  const { id, secret } = printedKey(
    await site.machine(1).run(script, JSON.stringify({ Version: '2012-10-17', Statement })),
  )
  return { accessKeyId: id, secretAccessKey: secret }
}

/** Resolves to a function that gives a request the headers of a browser with a session. */
async function logIn(endpoint: string, key: Credentials, more = {}): Promise<(request: Request) => Request> {
  const headers = { host: consoleHost, origin: `https://${consoleHost}`, 'content-type': 'application/json', ...more }
  const reply = await target
    .client(endpoint)
    .send({ method: 'POST', path: '/api/login', headers, body: JSON.stringify(key) })
  textOf(reply)
  const cookie = reply.headers['set-cookie']![0]!.split(';')[0]!
  return (request) => ({ ...request, headers: { ...headers, cookie } })
}

async function useConsole(endpoint: string, uploadBytes: number): Promise<void> {
  const inSession = await logIn(endpoint, target.key)
  // Each request has a new connection, which a balancer could send to another console.
  const send = (request: Request): Promise<Reply> => target.client(endpoint).send(inSession(request))
  for (let i = 0; i < 6; i++) expect(textOf(await send({ method: 'GET', path: '/api/session' }))).to.include('"admin"')

  const feed = target.client(endpoint).open(inSession({ method: 'GET', path: '/api/feed' }))
  feed.sent.end()
  let events = ''
  ;(await feed.answer).on('data', (piece: Buffer) => (events += piece.toString())).on('error', () => undefined)
  await until('whole events arrive', () => events.split('event: ').length > 2 && events.endsWith('\n\n'), waitMs)
  feed.sent.destroy()

  const [key, body] = [new URL(endpoint).hostname, content(1, uploadBytes)]
  textOf(await send({ method: 'PUT', path: `/api/upload?bucket=${bucket}&key=${key}`, body }))
  const share = { method: 'POST', path: '/api/object/share', body: JSON.stringify({ bucket, key, seconds: '600' }) }
  const { origin, host, pathname, search } = new URL((JSON.parse(textOf(await send(share))) as { url: string }).url)
  expect(origin).to.equal('https://s3.example.com')
  const shared = await target
    .client('https://10.0.0.10')
    .send({ method: 'GET', path: pathname + search, headers: { host } })
  expect(shared.bytes.equals(body), `status ${shared.status}`).to.equal(true)
}

async function expectTrueClient(s3: string, page: string): Promise<void> {
  const inSession = await logIn(page, guarded, forged)
  for (const [name, status] of Object.entries({ own: 200, forged: 403 })) {
    const put = { method: 'PUT', path: `/${bucket}/guarded/${name}`, body: 'x' }
    const headers = { ...(await signedHeaders(s3, guarded, put)), ...forged }
    for (let i = 0; i < 6; i++)
      expect((await target.client(s3).send({ ...put, headers })).status, name).to.equal(status)
    const upload = { ...put, path: `/api/upload?bucket=${bucket}&key=guarded/${name}&replace=true` }
    const reply = await target.client(page).send(inSession(upload))
    expect(reply.status, reply.bytes.toString()).to.equal(status)
  }
}

/** Writes through both balancers during `work`, and at least 12 times. Rejects if a write fails. */
async function whileWriting(work: () => Promise<unknown>): Promise<void> {
  const state = { isDone: false }
  const write = async (endpoint: string): Promise<void> => {
    const client = target.client(endpoint)
    for (let i = 0; i < 12 || !state.isDone; i++) {
      textOf(
        await call(
          { ...target, client: () => client },
          { method: 'PUT', path: `/${bucket}/load`, body: 'x' },
          endpoint,
        ),
      )
      await pause(50)
    }
  }
  const results = await Promise.allSettled([
    work().finally(() => (state.isDone = true)),
    ...Object.values(endpoints).map(write),
  ])
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

/** Waits until the last word of both balancers' checks about these gateways is `state`. */
async function untilChecked(state: 'in' | 'out', names = ['g1', 'g2', 'g3']): Promise<void> {
  const stateOf = (balancer: Balancer, name: string): string => {
    const last = balancer
      .log()
      .match(new RegExp(`\\b${name} (is (UP|DOWN|ready|down)|fails through)`, 'g'))
      ?.at(-1)
    return /down|fails/i.test(last ?? '') ? 'out' : 'in'
  }
  await until(
    `${names.join()} ${state}`,
    () => balancers.every((one) => names.every((name) => stateOf(one, name) === state)),
    waitMs,
  )
}

async function withPortClosed(number: number, port: number, work: () => Promise<void>): Promise<void> {
  const { machine } = site.machine(number)
  const chain = 'add table ip wall; add chain ip wall in { type filter hook input priority 0; }'
  await machine.run(`nft '${chain}; add rule ip wall in tcp dport ${port} reject with tcp reset'`)
  try {
    await work()
  } finally {
    await machine.run('nft delete table ip wall')
  }
}

function failureTests(): void {
  it('fails no request while a server restarts', async () => {
    await whileWriting(async () => {
      await site.machine(3).machine.run(`kill $(node -p 'require("/var/lib/holdfast/cluster.json").pid')`)
      await servers[2]!.ended
      await site.serve(site.machine(3), serverCommand)
      await untilChecked('in')
    })
  })

  it('takes out a gateway that is ready, but whose S3 port is closed by a firewall', async () => {
    await withPortClosed(3, 7480, async () => {
      await untilChecked('out', ['g3'])
      await site.untilProbe('readyz', ['10.0.0.3:8480'])
      await whileWriting(async () => undefined)
    })
    await untilChecked('in')
  })

  it('gives a browser a session while any one console is gone', async () => {
    const hasSession = async (page: string): Promise<boolean> => {
      const request = (await logIn(page, target.key))({ method: 'GET', path: '/api/session' })
      return textOf(await target.client(page).send(request)).includes('"admin"')
    }
    for (const number of [1, 2, 3]) {
      await withPortClosed(number, 7490, async () => {
        for (const one of Object.values(endpoints))
          await until(`a session at ${one}`, () => hasSession(`${one}:8443`), waitMs)
      })
    }
  })

  it('fails its checks and its requests with the CA of another cluster', async () => {
    for (const [index, kind] of balancerKinds.entries()) {
      const balancer = balancers[index]!
      balancer.machine.write(`/run/etc/${kind}/holdfast-ca.pem`, front.ca)
      balancer.proxy.signal('SIGKILL')
      await balancer.restartProxy()
    }
    for (const endpoint of Object.values(endpoints).flatMap((one) => [one, `${one}:8443`])) {
      const reply = await until('it answers', () => target.client(endpoint).send({ method: 'GET', path: '/' }), waitMs)
      expect(reply.status, endpoint).to.be.oneOf([502, 503])
    }
    await untilChecked('out')
  })
}

requires(...siteRequirements(), ...balancerKinds.flatMap(requirementsOf), 'nft').describe(
  'long: balancers on default servers',
  () => {
    before(async () => {
      site = await Site.start(3, () => [])
      servers = await startServers(site)
      dialer = new Dialer(site.own.machine)
      target.key = await adminKeyOf(site)
      clusterCa = await site.machine(1).run(`sudo cat ${caPath}`)
      front = await (await testAuthority()).issue('gateway', 'front', {
        hosts: [1, 2, 3, 10].map((last) => `10.0.0.${last}`),
      })
      for (const [index, kind] of balancerKinds.entries())
        balancers.push(await Balancer.start(site.machine(index + 1).machine, kind, front, clusterCa))
      textOf(await call(target, { method: 'PUT', path: `/${bucket}` }, 'https://10.0.0.1:7480'))
      guarded = await addGuardedUser()
      await untilChecked('in')
    })
    afterEach(function () {
      if (this.currentTest?.state !== 'failed') return
      const running = balancers.flatMap(({ machine }) => machine.programs).filter(({ isRunning }) => isRunning)
      for (const { output } of running) console.log(output.slice(-1200))
    })
    after(async () => {
      for (const client of clients) client.destroy()
      await site.stop()
    })

    it("fails no request while the manual's command renews every certificate", async () => {
      const old = await servedSerials()
      await whileWriting(async () => {
        await site.run(new Guide('endpoint#set-up').next('address set'))
        await until('all are renewed', async () => (await servedSerials()).every((one) => !old.includes(one)), waitMs)
      })
    })

    for (const kind of balancerKinds) {
      describe(kind, () => {
        const page = `${endpoints[kind]}:8443`
        passThroughTests(target, kind, [endpoints[kind]])
        it('serves a console session with events, an upload and a share link', () => useConsole(page, 3 << 20))
        it('shows policies the true client', () => expectTrueClient(endpoints[kind], page))
      })
    }

    describe('other ways in', () => {
      it('ignores the headers of a client that connects directly', () =>
        expectTrueClient('https://10.0.0.3:7480', 'https://10.0.0.3:7490'))

      it('serves the console through an nginx with default settings', async () => {
        const { machine } = site.machine(3)
        machine.write('/run/var/lib/nginx/front.pem', front.cert + front.key)
        machine.write(
          '/run/var/lib/nginx/nginx.conf',
          `daemon off; events {} http { ${temporaryPaths} access_log off; server {
          listen 8443 ssl; ssl_certificate front.pem; ssl_certificate_key front.pem;
          location / { proxy_pass https://10.0.0.1:7490; } } }`,
        )
        machine.spawn(['nginx', '-c', '/run/var/lib/nginx/nginx.conf'])
        await until('nginx listens', async () => (await dialer.dial('10.0.0.3', 8443)).destroy(), waitMs)
        await useConsole('https://10.0.0.3:8443', 100_000)
      })
    })

    describe('failures', failureTests)
  },
)

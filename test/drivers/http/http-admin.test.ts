/** The HTTP port of a node with a certificate: every route against every kind of caller. */

import { once } from 'node:events'
import { get as getPlain, type IncomingMessage } from 'node:http'
import { get as getSecure, type RequestOptions } from 'node:https'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect } from 'chai'
import { adminRoutes, listenAdmin } from '../../../src/drivers/http/http-admin.ts'
import { type HttpServer, listenHttp } from '../../../src/drivers/http/http-listen.ts'
import { createHttpOrHttps } from '../../../src/drivers/http/http-or-https.ts'
import type { TlsMaterial } from '../../../src/drivers/tls/types.ts'
import { metricTable } from '../../../src/model/metrics.ts'
import { nodeRoles } from '../../../src/model/access/security.ts'
import type { AuditEntry } from '../../../src/ports/security/node-security.ts'
import { expired, type TestAuthority, testAuthority } from '../../support/certificates.ts'
import { codeOf } from '../../support/outcomes.ts'

const token = 'a-token-for-the-metrics'
/** What a caller without the token gets. A route that is missing here fails the test. */
const withoutToken: Readonly<Record<string, string>> = {
  '/livez': '200 ok\n',
  '/readyz': '503 not ready\n',
  '/metrics': '401',
}

describe('HTTP port of a node with a certificate', () => {
  let authority: TestAuthority
  let material: TlsMaterial
  let server: HttpServer
  let audited: AuditEntry[]

  async function start(metricsToken: string | undefined): Promise<void> {
    audited = []
    const audit = { recordsData: false, record: (entry: AuditEntry) => void audited.push(entry) }
    server = await listenAdmin('127.0.0.1', 0, {
      notReady: () => 'hidden reason',
      cluster: () => 'hidden cluster',
      metrics: () => 'hidden_metric 1\n',
      security: { server: { material: () => material }, metricsToken, audit },
    })
  }

  /** Uses HTTPS if `options` has a CA. Returns the status, the body and the headers. */
  async function ask(path: string, options: RequestOptions = {}): Promise<string> {
    const get = options.ca === undefined ? getPlain : getSecure
    const request = get({ host: '127.0.0.1', port: server.port, path, agent: false, ...options })
    const [response] = (await once(request, 'response')) as [IncomingMessage]
    return `${response.statusCode} ${await text(response)}${response.rawHeaders.join(' ')}`
  }

  beforeEach(async () => {
    authority = await testAuthority()
    material = await authority.material('meta', 'm1')
  })
  afterEach(() => server.close())

  it('answers every route as its permission says, for every kind of caller (security rule 1)', async () => {
    await start(token)
    const { ca } = authority
    const bearer = (value: string): RequestOptions => ({ headers: { authorization: `Bearer ${value}` } })
    const strangers: Record<string, RequestOptions> = {
      'plain text': {},
      'the token in plain text': bearer(token),
      TLS: { ca },
      'a wrong token': { ca, ...bearer(token.toUpperCase()) },
      'a part of the token': { ca, ...bearer(token.slice(0, -1)) },
      'an access key': { ca, headers: { 'holdfast-access-key': 'admin', 'holdfast-secret-key': token } },
      'a foreign CA': { ...(await (await testAuthority()).issue('meta', 'm2')), ca },
      'an expired certificate': await authority.issue('meta', 'm2', expired()),
    }
    for (const role of nodeRoles) strangers[role] = await authority.issue(role, 'n1')
    expect([...adminRoutes.keys()]).members(Object.keys(withoutToken))
    for (const [path, { permission }] of adminRoutes) {
      const expected = withoutToken[path] ?? ''
      expect(expected === '401', path).equal(permission !== 'anyone')
      for (const [who, options] of Object.entries(strangers)) {
        const answer = await ask(path, options)
        expect(answer.slice(0, expected.length), `${path} with ${who}`).equal(expected)
        expect(answer).not.include('hidden')
      }
      const answer = await ask(path, { ca, ...bearer(token) })
      expect(answer).include(permission === 'anyone' ? expected : '200 hidden_metric 1')
    }
    expect(audited).length(Object.keys(strangers).length)
    expect(audited[1]).include({ who: 'unknown', call: 'GET /metrics', result: 'UNAUTHENTICATED' })
    expect(audited[1]?.from).match(/^127\.0\.0\.1:\d+$/)
    for (const path of ['/metrics/', '//metrics', '/livez/../metrics']) expect(await ask(path)).match(/^404/)
  })

  it('serves the metrics to anyone if no token is set, and only usage metrics can name a bucket or a user (security rule 4)', async () => {
    await start(undefined)
    for (const options of [{}, { ca: authority.ca }])
      expect(await ask('/metrics', options)).include('200 hidden_metric')
    // test/meta/usage/calls.test.ts shows that a secure node without a token exports no usage metric.
    const labels = Object.entries(metricTable).flatMap(([name, metric]) =>
      metric.labels.filter((label) => !(['bucket', 'user'].includes(label) && name.startsWith(`holdfast_${label}_`))),
    )
    expect(labels.filter((label) => /bucket|object|key|prefix|user/.test(label))).deep.equal([])
  })

  it('uses a reloaded certificate, and only TLS 1.3', async () => {
    await start(undefined)
    expect(await codeOf(ask('/livez', { ca: authority.ca, maxVersion: 'TLSv1.2' }))).not.equal('none')
    const next = await testAuthority()
    material = await next.material('meta', 'm1')
    expect(await ask('/livez', { ca: next.ca })).match(/^200/)
  })

  it('closes connections that stay silent or stop in the handshake (security rule 8)', async () => {
    const use = { purpose: 'HTTP', whenTaken: '', connectionsMax: 8, requestMs: 200 }
    const create = createHttpOrHttps.bind(undefined, () => material)
    server = await listenHttp('127.0.0.1', 0, { ...use, create }, (_request, response) => response.end())
    await Promise.all(
      ['', '\x16', '\x16\x03\x01\x00\x04junk', 'GET /', '\0junk'].map((sent) => {
        const socket = connect(server.port, '127.0.0.1').on('error', () => undefined)
        socket.resume().write(sent)
        return new Promise((resolve) => socket.once('close', resolve))
      }),
    )
  })
})

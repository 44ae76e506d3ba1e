/** The console's half of single sign-on, with a real provider and a fake cluster. test/long/console/console-sso.test.ts has a browser. */

import type { ServerResponse } from 'node:http'
import { expect } from 'chai'
import { decodeJwt } from 'jose'
import type { Transport } from '../../src/console/login.ts'
import type { Refusal, SessionView } from '../../src/console/protocol.ts'
import { OpenIdProvider, type ProviderSettings } from '../../src/drivers/oidc/login-provider.ts'
import { oidcSettings } from '../../src/main/commands/console-oidc.ts'
import type { WebPage } from '../../src/ports/web.ts'
import { fakeStore, LoginKit } from '../support/console.ts'
import { clientId, clientSecret, TestProvider } from '../support/login/provider.ts'
import { freePort } from '../support/processes.ts'

const cookieOf = ({ headers }: WebPage): string => headers['set-cookie']?.split(';')[0] ?? ''

function refusalOf(page: WebPage): string {
  expect(cookieOf(page)).to.equal('')
  return (JSON.parse(String(page.body)) as Refusal).error.message
}

describe('console: single sign-on', () => {
  let provider: TestProvider
  let kit: LoginKit

  before(async () => {
    provider = new TestProvider(await freePort(), ['http://localhost:7490', 'https://localhost:7490'])
    await provider.start()
  })
  afterEach(async () => {
    provider.fault = undefined
    await kit?.console.close()
  })
  after(() => provider.stop())

  function open(change: Partial<ProviderSettings> = {}, transport: Transport = 'http'): void {
    const settings = {
      issuer: provider.issuer,
      clientId,
      readSecret: () => clientSecret,
      readCa: () => undefined,
      scopes: undefined,
    }
    const store = fakeStore((name, token) => {
      if (name === 'close') return undefined
      const { sub, groups } = decodeJwt(String(token))
      const credentials = { accessKeyId: sub, secretAccessKey: `secret-of-${sub}` }
      return { credentials, displayName: `${sub} of ${String(groups)}`, durationSeconds: 900 }
    })
    kit = new LoginKit(
      { transport },
      { provider: new OpenIdProvider({ ...settings, ...change }), role: undefined, connect: async () => store },
    )
    kit.users.set('ann', [])
  }

  async function begin(person = 'ann', edit = (url: string) => url): Promise<{ cookie: string; query: string }> {
    const page = await kit.page('POST', '/api/oidc/begin')
    expect(page.headers['set-cookie'], String(page.body)).to.include('Max-Age=600; HttpOnly; SameSite=Lax')
    const { url } = JSON.parse(String(page.body)) as { url: string }
    return { cookie: cookieOf(page), query: await provider.visit(edit(url), person) }
  }

  const finish = ({ cookie, query }: { cookie: string; query: string }): Promise<WebPage> =>
    kit.page('POST', `/api/oidc/finish${query}`, { headers: { cookie } })
  const viewOf = async (cookie: string): Promise<SessionView> =>
    JSON.parse(String((await kit.page('GET', '/api/session', { headers: { cookie } })).body)) as SessionView

  it('starts a session that ends with its token', async () => {
    open()
    const cookie = cookieOf(await finish(await begin()))
    kit.nowMs += 899_000
    expect((await viewOf(cookie)).displayName).to.equal('ann of staff')
    kit.nowMs += 1000
    expect((await viewOf(cookie)).user).to.equal(null)
  })

  it('works as a public client behind a TLS proxy', async () => {
    open({ clientId: 'public', readSecret: () => undefined }, 'proxy')
    const attempt = await begin()
    expect(attempt.cookie).to.match(/^__Host-/)
    expect((await finish(attempt)).headers['set-cookie']).to.include('SameSite=Strict; Secure')
  })

  it('takes a callback once, in time, and only from the browser that began', async () => {
    open()
    const [own, other, late] = await Promise.all([begin(), begin(), begin()])
    for (const cookie of ['', other.cookie])
      expect(refusalOf(await finish({ ...own, cookie }))).to.include('another browser')
    const query = own.query.replace(/code=[^&]*/, /code=[^&]*/.exec(other.query)?.[0] ?? '')
    expect(refusalOf(await finish({ ...own, query }))).to.include('invalid_grant')
    expect((await finish(own)).status).to.equal(200)
    expect(refusalOf(await finish(own))).to.include('invalid_grant')
    expect(refusalOf(await finish(await begin('ann', (url) => url.replace('nonce=', 'nonce=x'))))).to.include('"nonce"')
    kit.nowMs += 600_000
    expect(refusalOf(await finish(late))).to.include('has expired')
  })

  it('names a refusal and a wrong client secret, and limits failures apart from logins by key', async () => {
    open({ readSecret: () => 'wrong' })
    expect(refusalOf(await finish(await begin('')))).to.include('refused the login with "access_denied"')
    expect(refusalOf(await finish(await begin()))).to.include('"invalid_client"')
    for (let i = 0; i < 8; i++) await finish({ cookie: '', query: '' })
    expect((await finish({ cookie: '', query: '' })).status).to.equal(429)
    await kit.login('bob')
  })

  it('names the fault of a provider in one line', async () => {
    open()
    const { issuer } = provider
    const sending = (value: object) => (response: ServerResponse) =>
      response.setHeader('content-type', 'application/json').end(JSON.stringify(value))
    const faults: [TestProvider['fault'], string][] = [
      [(response) => response.writeHead(502).end(), 'HTTP status 502'],
      [(response) => response.destroy(), 'socket hang up'],
      [sending({ issuer, more: 'x'.repeat(300_000) }), 'larger than'],
      [sending({ issuer: `${issuer}/other` }), 'does not match the expected issuer'],
      [sending({ issuer, authorization_endpoint: 'javascript:1' }), 'HTTPS'],
    ]
    for (const [fault, text] of faults) {
      provider.fault = fault
      expect(refusalOf(await kit.page('POST', '/api/oidc/begin')))
        .to.match(/^the identity provider cannot be used \(.+ access key$/)
        .and.include(text)
    }
  })

  it('logs in by key while the provider stalls', async () => {
    open()
    let requests = 0
    provider.fault = () => requests++
    const pending = Promise.all(Array.from({ length: 33 }, () => kit.page('POST', '/api/oidc/begin')))
    await kit.login('bob')
    const lines = (await pending).map(refusalOf)
    expect(lines[0]).to.include('no answer within 5 s')
    expect(lines[32]).to.include('too many logins')
    expect(requests).to.equal(1)
  })

  it('refuses options that cannot work', () => {
    const check =
      (change: Record<string, string>, isSecure = true) =>
      () =>
        oidcSettings(
          (name) => ({ issuer: provider.issuer, 'client-id': 'x', ...change })[name.slice('oidc-'.length)],
          isSecure,
        )
    expect(check({})).not.to.throw()
    expect(check({}, false)).to.throw('needs a cluster with TLS')
    expect(check({ 'client-id': '' })).to.throw('needs both')
    expect(check({ issuer: 'http://id.example' })).to.throw('https://')
    expect(check({ 'client-secret-file': 'no/such/file' })).to.throw('does not exist')
    expect(check({ ca: 'package.json' })).to.throw('no PEM certificate')
  })
})

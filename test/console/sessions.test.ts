/** Login sessions of the console: the cookie, expiry, limits, and revocation. */

import { expect } from 'chai'
import type { LiveState } from '../../src/console/protocol.ts'
import { followProxies } from '../../src/main/server/endpoint/follow.ts'
import type { RelayedClient } from '../../src/model/access/security.ts'
import type { WebFeed } from '../../src/ports/web.ts'
import type { CallLimits } from '../../src/sdk/api/types.ts'
import { LoginKit, type RequestParts } from '../support/console.ts'
import { until } from '../support/processes.ts'

const minuteMs = 60_000
const monitor = ['holdfast:Monitor']

describe('console: login sessions', () => {
  let kit: LoginKit

  beforeEach(() => {
    kit = new LoginKit()
  })

  afterEach(async () => {
    await kit.console.close()
    expect(kit.clients, 'clients left open').to.deep.equal([])
  })

  async function isValid(session: RequestParts): Promise<boolean> {
    const { body } = await kit.page('GET', '/api/session', session)
    return (JSON.parse(String(body)) as { user: unknown }).user !== null
  }

  async function openFeed(session: RequestParts): Promise<{ readonly seen: string[]; hasEnded: boolean }> {
    const feed = { seen: [] as string[], hasEnded: false }
    const answer = (await kit.ask('GET', '/api/feed', session)) as WebFeed
    answer.open({
      send: (event, json) => {
        const summary = event === 'state' ? (JSON.parse(json) as LiveState).status?.summary : undefined
        return summary === undefined || feed.seen.push(summary) > 0
      },
      end: () => {
        feed.hasEnded = true
      },
    })
    await until('a status arrives', () => feed.seen.length > 0)
    return feed
  }

  it('sets a random cookie that scripts and other sites cannot use, and never returns the secret', async () => {
    kit.users.set('ann', [])
    const answers = [await kit.tryLogin('ann'), await kit.tryLogin('ann')]
    const [first, second] = answers.map(({ headers }) => headers['set-cookie'])
    expect(first).to.match(/^holdfast-session-7490=[\w-]{43}; Path=\/; Max-Age=43200; HttpOnly; SameSite=Strict$/)
    expect(first).not.to.equal(second)
    answers.push(await kit.tryLogin('ann', 'secret-of-bob'))
    answers.push(await kit.page('POST', '/api/login', { body: '{"secretAccessKey": secret-of-ann' }))
    expect(answers.map(({ status }) => status)).to.deep.equal([200, 200, 401, 400])
    expect(JSON.stringify(answers)).not.to.include('secret-of')
  })

  for (const transport of ['https', 'proxy'] as const) {
    it(`marks the cookie Secure and refuses an http origin with the transport ${transport}`, async () => {
      kit = new LoginKit({ transport })
      kit.users.set('ann', [])
      const from = (origin: string) => kit.tryLogin('ann', undefined, { headers: { origin } })
      expect((await from('https://localhost:7490')).headers['set-cookie']).to.match(/^__Host-.*; Secure$/)
      expect((await from('http://localhost:7490')).status).to.equal(403)
    })
  }

  it('refuses a login that the cluster did not check', async () => {
    expect((await kit.tryLogin('unchecked')).status).to.equal(401)
  })

  it('ends a session at logout, and at a new login in the same browser', async () => {
    const [first, second] = [await kit.login('ann'), await kit.login('ann')]
    expect((await kit.page('POST', '/api/logout', first)).headers['set-cookie']).to.include('=; Path=/; Max-Age=0')
    expect([await isValid(first), await isValid(second)]).to.deep.equal([false, true])
    await kit.tryLogin('ann', undefined, second)
    expect(await isValid(second)).to.equal(false)
    await until('their clients are closed', () => kit.clients.length === 1)
  })

  it('ends an idle session after 30 minutes, and a busy one after 12 hours', async () => {
    const [idle, busy, transferring] = [await kit.login('ann'), await kit.login('bob'), await kit.login('cy')]
    await kit.ask('GET', '/api/session', { ...transferring, signal: new AbortController().signal })
    for (kit.nowMs = 0; kit.nowMs < 720 * minuteMs; kit.nowMs += 29 * minuteMs)
      expect(await isValid(busy)).to.equal(true)
    kit.nowMs = 719 * minuteMs
    await until('the idle client is closed without a request', () => !kit.clients.includes('ann'))
    expect([await isValid(idle), await isValid(busy), await isValid(transferring)]).to.deep.equal([false, true, true])
    kit.nowMs = 720 * minuteMs
    expect([await isValid(busy), await isValid(transferring)]).to.deep.equal([false, false])
  })

  it('keeps 8 sessions of a user and 128 in total', async () => {
    const sessions: RequestParts[] = []
    for (let i = 0; i < 9; i++) sessions.push(await kit.login('ann'))
    expect(await Promise.all(sessions.map(isValid))).to.deep.equal([false, ...Array<boolean>(8).fill(true)])
    for (let i = 0; i < 120; i++) await kit.login(`user${i}`)
    kit.users.set('late', [])
    expect((await kit.tryLogin('late')).status).to.equal(503)
    expect(kit.clients).to.have.lengthOf(128)
  })

  it('limits failed logins by address, also parallel ones, without asking the cluster', async () => {
    kit.users.set('ann', [])
    const forged = (i: number): RequestParts => ({ headers: { 'x-forwarded-for': `10.0.0.${i}` } })
    const answers = await Promise.all(Array.from({ length: 14 }, (_, i) => kit.tryLogin('ann', 'wrong', forged(i))))
    expect(answers.filter(({ status }) => status === 401)).to.have.lengthOf(10)
    const refused = await kit.tryLogin('ann')
    expect([refused.status, refused.headers['retry-after'], kit.checks]).to.deep.equal([429, '60', 10])
    expect((await kit.tryLogin('ann', undefined, { from: '127.0.0.2' })).status).to.equal(200)
    kit.nowMs += minuteMs
    expect((await kit.tryLogin('ann')).status).to.equal(200)
  })

  it('counts failed logins behind a proxy by the address that the proxy added', async () => {
    kit = new LoginKit({ transport: 'proxy' })
    const via = async (chain: string) =>
      (await kit.tryLogin('x', 'x', { headers: { 'x-forwarded-for': chain } })).status
    for (let i = 0; i < 10; i++) await via(`10.0.1.${i}, 10.0.0.1`)
    expect([await via('10.0.0.2, 10.0.0.1'), await via('10.0.0.2')]).to.deep.equal([429, 401])
  })

  it("relays the browser's own address and transport, and believes only the proxies of the current setting", async () => {
    const seen: RelayedClient[] = []
    const connect = (_key: unknown, browser: RelayedClient): Promise<never> => {
      seen.push(browser)
      return Promise.reject(new Error('no cluster'))
    }
    const setting = { trustedProxies: ['10.0.0.0/30'] }
    kit = new LoginKit({ transport: 'https', cluster: { connect }, isTrustedProxy: followProxies(() => setting) })
    const headers = { 'x-forwarded-for': '10.9.9.9, 10.0.0.100, 10.0.0.2', 'x-forwarded-proto': 'http' }
    const parts = { from: '::ffff:10.0.0.1', tlsVersion: '1.2', headers }
    await kit.tryLogin('ann', 'x', parts)
    setting.trustedProxies = []
    await kit.tryLogin('ann', 'x', parts)
    expect(seen).to.deep.equal([
      { sourceIp: '10.0.0.100', isTls: false, tlsVersion: undefined },
      { sourceIp: '10.0.0.1', isTls: true, tlsVersion: '1.2' },
    ])
  })

  it('keeps sessions while the cluster is down, and does not count the logins that fail meanwhile', async () => {
    const ann = await kit.login('ann')
    kit.isDown = true
    await until('checks have failed', () => kit.checks > 3)
    for (let i = 0; i < 12; i++) expect((await kit.tryLogin('ann')).status).to.equal(503)
    expect(await isValid(ann)).to.equal(true)
  })

  it('ends the session, the event stream and the transfers of a revoked key', async () => {
    const ann = await kit.login('ann', monitor)
    const feed = await openFeed(ann)
    kit.onCall = (_name, _bucket, _key, _body, options) =>
      new Promise((_resolve, reject) => {
        const { signal } = options as CallLimits
        signal?.addEventListener('abort', () => reject(signal.reason))
      })
    const upload = kit.page('PUT', '/api/upload?bucket=abc&key=k', ann)
    await until('the upload runs', () => kit.calls.includes('ann put'))
    kit.users.delete('ann')
    expect((await upload).status).to.equal(401)
    await until('the feed and the client are closed', () => feed.hasEnded && kit.clients.length === 0)
    expect(await isValid(ann)).to.equal(false)
  })

  it('shows each user only the status that its own key fetched, and only while it has the right', async () => {
    const [ann, bob] = [await kit.login('ann', monitor), await kit.login('bob', monitor)]
    const [annFeed, bobFeed] = [await openFeed(ann), await openFeed(bob)]
    kit.users.set('bob', [])
    await until("bob's feed ends", () => bobFeed.hasEnded)
    expect([...new Set(annFeed.seen), ...new Set(bobFeed.seen)]).to.deep.equal(['for ann', 'for bob'])
    expect((await kit.page('GET', '/api/state', bob)).status).to.equal(403)
    expect([annFeed.hasEnded, await isValid(bob)]).to.deep.equal([false, true])
  })
})

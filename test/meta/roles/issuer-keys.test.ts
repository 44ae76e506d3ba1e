/** The fetches of an issuer's keys, with the real driver and a manual clock. */

import type { RequestListener } from 'node:http'
import { expect } from 'chai'
import { webIdentityDriver } from '../../../src/drivers/web-identity/driver.ts'
import { IssuerKeys } from '../../../src/meta/roles/issuer-keys.ts'
import { testAuthority } from '../../support/certificates.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { SigningKey, TestIssuer } from '../../support/web-identity/issuer.ts'

describe("an issuer's keys", () => {
  let clock: ManualClock
  let issuer: TestIssuer
  const open = (more: object = {}): IssuerKeys =>
    new IssuerKeys(clock, webIdentityDriver, { issuer: issuer.url, ...more })
  const problemOf = async (keys: IssuerKeys): Promise<string> => {
    const { details, message } = await failureOf(keys.haveSigned(issuer.token()))
    expect(details.reason).to.equal('provider-down')
    return message
  }
  const answers =
    (document: object): RequestListener =>
    (_request, response) =>
      response.end(JSON.stringify(document))

  beforeEach(async () => {
    clock = new ManualClock()
    issuer = await new TestIssuer().start()
  })
  afterEach(() => issuer.stop())

  it('follow a change of the signing key at once, and drop the old key', async () => {
    const [keys, old] = [open(), issuer.token()]
    expect(await keys.haveSigned(old)).to.equal(true)
    issuer.key = new SigningKey()
    expect([await keys.haveSigned(issuer.token()), await keys.haveSigned(old)]).to.eql([true, false])
  })

  it('outlast a short outage, but not ten minutes', async () => {
    const keys = open()
    await keys.haveSigned(issuer.token())
    issuer.fault = (_request, response) => response.writeHead(503).end()
    clock.advance(599_000)
    await failureOf(keys.haveSigned(new SigningKey().sign({})))
    expect(await keys.haveSigned(issuer.token())).to.equal(true)
    clock.advance(1_000)
    expect(await problemOf(keys)).to.include('HTTP status 503')
  })

  it('are fetched at a limited rate (identity rule 9)', async () => {
    const [keys, forged] = [open(), new SigningKey().sign({})]
    await Promise.all(Array.from({ length: 10 }, () => keys.haveSigned(forged)))
    expect(issuer.requests).to.have.length(2)
    for (const fetches of [3, 4, 5]) {
      for (let i = 0; i < 10; i++) await keys.haveSigned(forged)
      expect(issuer.requests).to.have.length(2 * fetches)
      clock.advance(5_000)
    }
  })

  it('are given up after five seconds, also in the middle of an answer (identity rule 9)', async () => {
    const faults: RequestListener[] = [() => undefined, (_request, response) => response.write('{')]
    for (const [at, fault] of faults.entries()) {
      issuer.fault = fault
      const keys = open()
      const problem = problemOf(keys)
      await until('the issuer is asked', () => issuer.requests.length > at)
      clock.advance(5_000)
      expect(await problem)
        .to.include('no answer in time')
        .and.equal(await problemOf(keys))
    }
  })

  it('come only from a small and valid document, without redirects (identity rule 9)', async () => {
    const valid = { issuer: issuer.url, jwks_uri: `${issuer.url}/keys`, keys: [issuer.key.jwk] }
    const cases: [RequestListener, string][] = [
      [answers({ ...valid, padding: 'x'.repeat(256 * 1024) }), 'larger than'],
      [answers({ ...valid, issuer: `${issuer.url}/` }), 'names the issuer'],
      [answers({ ...valid, jwks_uri: 'keys' }), 'no https:// URL'],
      [answers({ ...valid, keys: [{ kty: 'oct', k: 'AAAA' }] }), 'shared key'],
      [answers([]), 'not valid'],
      [(_request, response) => response.writeHead(302, { location: '/keys' }).end(), 'HTTP status 302'],
    ]
    for (const [fault, problem] of cases) {
      issuer.fault = fault
      expect(await problemOf(open())).to.include(problem)
    }
  })

  it("need the role's CA for a private certificate, and never fall back to plain HTTP", async () => {
    const { ca, cert, key } = await (await testAuthority()).issue('gateway', 'g1')
    issuer.stop()
    await issuer.start({ cert, key })
    expect(await problemOf(open())).to.match(/VERIFY|CERT/)
    expect(await open({ ca }).haveSigned(issuer.token())).to.equal(true)
    issuer.fault = answers({ issuer: issuer.url, jwks_uri: issuer.url.replace('https', 'http') })
    expect(await problemOf(open({ ca }))).to.include('no https:// URL')
  })

  it('are tried in turn for a token that names none', async () => {
    const keys = open({ keySet: JSON.stringify({ keys: [new SigningKey().jwk, issuer.key.jwk] }) })
    expect(await keys.haveSigned(issuer.key.sign({}, { kid: undefined }))).to.equal(true)
    expect(await keys.haveSigned(new SigningKey().sign({}, { kid: undefined }))).to.equal(false)
  })
})

/** AssumeRoleWithWebIdentity through a real gateway and meta node, with an issuer on loopback. */

import { createHmac, randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import type { RoleSession, RoleSettings } from '../../../src/main/index.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { useGateway } from '../../support/s3/gateway.ts'
import { jwtPart, SigningKey, TestIssuer } from '../../support/web-identity/issuer.ts'
import { fieldOf, formOf, keyOf, outcomeOf, StsClient } from './kit.ts'

describe('web identity', () => {
  const kit = useGateway({ storage: 1 })
  const sts = new StsClient(kit)
  let issuer: TestIssuer
  let other: TestIssuer
  let bucket: string
  const put = (name: string, settings: Partial<RoleSettings>, of = issuer): Promise<void> =>
    kit.store.access.roles.put(name, of.role(settings))
  const outcome = async (role: string, claims: object = {}): Promise<string> =>
    outcomeOf(await sts.exchange(role, issuer.token(claims)))
  const people = { conditions: {}, groups: { engineering: 'dev' } }
  const login = (claims: object, role = 'staff', of = issuer): Promise<RoleSession> =>
    kit.store.access.roles.exchange(of.token({ groups: ['engineering'], ...claims }), { role })

  before(async () => {
    bucket = await kit.bucket()
    const Condition = { StringEquals: { 's3:prefix': '${jwt:preferred_username}/' } }
    await kit.store.access.policies.put('home', {
      Statement: { Effect: 'Allow', Action: 's3:ListBucket', Resource: '*', Condition },
    })
    await kit.store.access.groups.add('dev', { policies: ['home'] })
  })

  beforeEach(async () => {
    issuer = await new TestIssuer().start()
    other = await new TestIssuer().start()
    await put('ci', { user: 'main' })
  })

  afterEach(() => {
    issuer.stop()
    other.stop()
  })

  it("gives the rights of the role's user, which a policy narrows", async () => {
    issuer.key = new SigningKey('RS256')
    const reply = await sts.exchange('ci', `${issuer.token({ aud: ['other', 'holdfast'] })}\n`, {
      DurationSeconds: '7200',
    })
    expect(await sts.list(keyOf(reply), bucket)).to.equal('ok')
    expect(fieldOf(reply, 'Arn')).to.equal('arn:aws:sts::000000000000:assumed-role/ci/test')
    expect(fieldOf(reply, 'SubjectFromWebIdentityToken')).to.equal('job:deploy')
    expect(Date.parse(fieldOf(reply, 'Expiration'))).to.be.closeTo(Date.now() + 3_600_000, 30_000)
    const Policy = JSON.stringify({ Statement: { Effect: 'Allow', Action: 's3:GetObject', Resource: '*' } })
    expect(await sts.list(keyOf(await sts.exchange('ci', issuer.token(), { Policy })), bucket)).to.equal('AccessDenied')
  })

  it('takes a query without a role, as minio-go sends it, while only one role fits', async () => {
    const path = `/?${formOf('AssumeRoleWithWebIdentity', { WebIdentityToken: issuer.token() })}`
    for (const method of ['POST', 'GET']) expect(outcomeOf(await sts.send({ method, path }))).to.equal('200')
    await put('second', { user: 'alt' })
    expect(outcomeOf(await sts.send({ path }))).to.equal('400 ValidationError')
  })

  it('refuses every bad token, and follows no URL in one (identity rule 8)', async () => {
    const now = Math.floor(Date.now() / 1000)
    const [head, claims, signature] = issuer.token().split('.')
    const shared = `${jwtPart({ alg: 'HS256' })}.${claims}`
    const cases: [string, RegExp][] = [
      [`${head}.${jwtPart(issuer.claims({ sub: 'job:other' }))}.${signature}`, /matches no key/],
      [
        other.key.sign(issuer.claims(), { jku: `${other.url}/keys`, x5u: other.url, jwk: other.key.jwk }),
        /matches no key/,
      ],
      [`${jwtPart({ alg: 'none' })}.${claims}.`, /not signed/],
      [`${jwtPart({ alg: 'none' })}.${claims}.${signature}`, /not signed/],
      [
        `${shared}.${createHmac('sha256', issuer.keySet).update(shared).digest('base64url')}`,
        /not signed with a public/,
      ],
      [other.token(), /no role names/],
      [issuer.token({ iss: `${issuer.url}/` }), /no role names/],
      [issuer.token({ aud: 'holdfast2' }), /audience/],
      [issuer.token({ aud: undefined }), /audience/],
      [issuer.token({ exp: undefined }), /claim exp/],
      [issuer.token({ exp: 1e300 }), /claim exp/],
      [issuer.token({ nbf: now + 200 }), /not valid before/],
      [issuer.token({ sub: ['job:deploy'] }), /claim sub/],
      [issuer.token({ padding: 'x'.repeat(16_000) }), /longer than 20000/],
      ['a.b.c', /not a JSON Web Token/],
    ]
    for (const [token, message] of cases) {
      const reply = await sts.exchange('ci', token)
      expect(outcomeOf(reply), String(message)).to.equal('400 InvalidIdentityToken')
      expect(reply.text).to.match(message).and.not.include(token)
    }
    expect(await outcome('ci', { exp: now - 2 })).to.equal('400 ExpiredTokenException')
    expect(await outcome('ci', { nbf: now + 30 })).to.equal('200')
    expect(other.requests).to.eql([])
  })

  it('needs every condition of the named role (identity rule 8)', async () => {
    await put('foreign', { user: 'admin' }, other)
    for (const role of ['missing', 'foreign']) expect(await outcome(role)).to.equal('403 AccessDenied')
    const conditions = { sub: ['a', '${b}?'], 'kubernetes.io.namespace': 'prod' }
    await put('pod', { user: 'main', conditions })
    const pod = (sub: string, namespace?: string): Promise<string> =>
      outcome('pod', { sub, 'kubernetes.io': { namespace } })
    expect([await pod('a', 'prod'), await pod('${b}c', 'prod')]).to.eql(['200', '200'])
    expect([await pod('ab', 'prod'), await pod('a', 'test'), await pod('a')]).to.eql(Array(3).fill('403 AccessDenied'))
  })

  it('selects a person only by issuer and subject (identity rule 7)', async () => {
    await put('staff', people)
    await put('guests', people, other)
    const names = { sub: 'admin', email: 'admin', preferred_username: 'admin' }
    const [first, twin] = await Promise.all([login(names), login(names)])
    expect(first.user).to.match(/^sso-/).and.equal(twin.user)
    expect(await sts.list(first.credentials, bucket)).to.equal('AccessDenied')
    expect(await sts.list(first.credentials, bucket, 'admin/')).to.equal('ok')
    expect((await login({ ...names, sub: 'Admin' })).user).to.not.equal(first.user)
    expect((await login(names, 'guests', other)).user).to.not.equal(first.user)
    expect((await login({ ...names, email: 'ann\u001b@example.com' })).user).to.equal(first.user)
    const listed = (await kit.store.access.users.list()).find(({ name }) => name === first.user)
    expect(listed?.identity).to.eql({ issuer: issuer.url, subject: 'admin', displayName: 'ann @example.com' })
    await kit.store.access.users.disable(first.user)
    expect((await failureOf(login(names))).message).to.include('is disabled')
    await kit.store.access.users.remove(first.user)
    expect((await login(names)).user).to.not.equal(first.user)
  })

  it('creates no user without a mapped group, or for claims that are incomplete or unverified', async () => {
    await put('staff', people)
    await put('mail', { ...people, conditions: { email: '*@example.com' } })
    const before = await kit.store.access.users.list()
    const groups = ['engineering']
    expect(await outcome('staff', { groups: ['dev', 'constructor'] })).to.equal('403 AccessDenied')
    const overage = { _claim_names: { groups: 'src1' }, _claim_sources: { src1: { endpoint: other.url } } }
    for (const claims of [overage, { groups, hasgroups: true }]) {
      expect(await outcome('staff', claims)).to.equal('403 IDPRejectedClaim')
    }
    expect(await outcome('mail', { groups, email: 'a@example.com', email_verified: false })).to.equal(
      '403 IDPRejectedClaim',
    )
    expect(await kit.store.access.users.list()).to.eql(before)
    expect(other.requests).to.eql([])
  })

  it('admits a login whose role needs no unverified or missing claim, and grants nothing by one', async () => {
    const { policies, groups } = kit.store.access
    const list = (Effect: string, prefix: string | string[], more = {}) => ({
      Effect,
      Action: 's3:ListBucket',
      Resource: '*',
      Condition: { StringEquals: { 's3:prefix': prefix }, ...more },
    })
    const Statement = [
      list('Allow', ['open', 'guarded']),
      list('Allow', '${jwt:email}'),
      list('Allow', '${jwt:preferred_username}'),
      list('Allow', '${jwt:phone_number}'),
      list('Deny', 'guarded', { 'ForAnyValue:StringEquals': { 'jwt:groups': 'interns' } }),
    ]
    await policies.put('claims', { Statement })
    await groups.add('claims', { policies: ['claims'] })
    await put('claims', { conditions: {}, groups: { staff: 'claims' }, groupsClaim: 'roles' })
    const email = 'ann@example.com'
    const loginWith = (more: object) => login({ roles: 'staff', email, phone_number: '555', ...more }, 'claims')
    const refused = async (claims: object) => {
      const { credentials } = await loginWith(claims)
      const prefixes = ['open', 'guarded', email, '555']
      const outcomes = await Promise.all(prefixes.map((prefix) => sts.list(credentials, bucket, prefix)))
      return prefixes.filter((_, i) => outcomes[i] !== 'ok')
    }
    for (const flag of [undefined, true, 'true']) expect(await refused({ email_verified: flag })).to.eql([])
    for (const flag of [false, 'False', 0, null]) expect(await refused({ email_verified: flag })).to.eql([email])
    expect(await refused({ email_verified: false, preferred_username: email })).to.eql([email])
    expect(await refused({ xms_edov: false, phone_number_verified: false })).to.eql([email, '555'])
    for (const overage of [{ hasgroups: true }, { _claim_names: { groups: 'src1' } }]) {
      expect(await refused({ groups: undefined, ...overage })).to.eql(['guarded'])
    }
    expect((await loginWith({ sub: 'eve', name: email, email_verified: false })).displayName).to.equal('eve')
  })

  it("admits both forms of GitHub's subject by the recipe of the manual, and no other repository", async () => {
    const manual = readFileSync('docs/operating/sso.md', 'utf8')
    const sub = [...manual.matchAll(/--condition sub=(repo:\S+)/g)].map((found) => found[1]!)
    await put('github', { user: 'main', conditions: { sub } })
    const repositories = ['acme/shop', 'acme@123/shop@456', 'acme@999/shop@998', 'acme@123/shop2@457']
    const outcomes = repositories.map((name) => outcome('github', { sub: `repo:${name}:ref:refs/heads/main` }))
    expect(await Promise.all(outcomes)).to.eql(['200', '200', '403 AccessDenied', '403 AccessDenied'])
  })

  it('admits a person in 200 groups, and lets no policy gain from the claim that does not fit', async () => {
    const { policies, groups } = kit.store.access
    const list = (Effect: string, prefix: string, more: object = {}): object => ({
      Effect,
      Action: 's3:ListBucket',
      Resource: '*',
      Condition: { StringEquals: { 's3:prefix': prefix }, ...more },
    })
    await policies.put('large', {
      Statement: [
        list('Allow', 'open'),
        list('Allow', 'absent', { Null: { 'jwt:groups': 'true' } }),
        list('Allow', 'guarded'),
        list('Deny', 'guarded', { 'ForAnyValue:StringEquals': { 'jwt:groups': 'interns' } }),
        list('Allow', 'named'),
        { ...list('Deny', 'named'), Resource: 'arn:aws:s3:::${jwt:groups}' },
      ],
    })
    await groups.add('large', { policies: ['large', 'home'] })
    await put('large', { conditions: {}, groups: { engineering: 'large' } })
    const outcomes = async (count: number): Promise<string[]> => {
      const others = Array.from({ length: count }, () => randomUUID())
      const { credentials } = await login({ groups: ['engineering', ...others], preferred_username: 'ann' }, 'large')
      return Promise.all(
        ['open', 'ann/', 'absent', 'guarded', 'named'].map((one) => sts.list(credentials, bucket, one)),
      )
    }
    expect(await outcomes(2)).to.eql(['ok', 'ok', 'AccessDenied', 'ok', 'ok'])
    expect(await outcomes(199)).to.eql(['ok', 'ok', 'AccessDenied', 'AccessDenied', 'AccessDenied'])
  })

  it('keeps sessions when their role only admits more, unless a new group has a Deny (identity rule 4)', async () => {
    const { policies, groups, gateway } = kit.store.access
    await policies.put('no-deletes', { Statement: { Effect: 'Deny', Action: 's3:DeleteObject', Resource: '*' } })
    await groups.add('careful', { policies: ['no-deletes'] })
    await put('growing', people)
    const { credentials } = await login({}, 'growing')
    const wider = { ...people.groups, sales: 'dev' }
    await put('growing', { ...people, groups: wider })
    expect((await gateway.limitedKey(credentials)).groups).to.eql(['dev'])
    expect(await outcome('growing', { groups: ['sales'] })).to.equal('200')
    await put('growing', { ...people, groups: { ...wider, interns: 'careful' } })
    expect(await codeOf(gateway.limitedKey(credentials))).to.equal('NOT_FOUND')
  })

  it('does not pass a role to a new user with the same name, and obeys a Deny', async () => {
    const { users, roles, policies } = kit.store.access
    await users.add('robot')
    await put('ci', { user: 'robot' })
    await users.remove('robot')
    await users.add('robot')
    expect([await outcome('ci'), (await roles.get('ci')).isUserRemoved]).to.eql(['403 AccessDenied', true])
    await put('ci', { user: 'robot' })
    expect(await outcome('ci')).to.equal('200')
    const Condition = { Bool: { 'aws:SecureTransport': 'false' } }
    await policies.put('https', {
      Statement: { Effect: 'Deny', Action: 'sts:AssumeRoleWithWebIdentity', Resource: '*', Condition },
    })
    await policies.attach('https', 'robot')
    expect(await outcome('ci')).to.equal('403 AccessDenied')
  })

  it('ends sessions when their role changes, but not for equal settings', async () => {
    const key = keyOf(await sts.exchange('ci', issuer.token()))
    await put('ci', { conditions: { sub: ['job:*', 'job:*'] }, user: 'main', maxSessionSeconds: 3600 })
    expect(await sts.list(key, bucket)).to.equal('ok')
    await put('ci', { user: 'main', conditions: { sub: 'other' } })
    await until('the session ends', async () => (await sts.list(key, bucket)) === 'InvalidToken', 5_000)
  })

  it('manages roles while the provider is down, and needs no provider with a key set (identity rule 9)', async () => {
    issuer.fault = (request) => request.destroy()
    const names = Array.from({ length: 20 }, (_, at) => `static-${at}`)
    await Promise.all(names.map((name) => put(name, { user: 'main', keySet: issuer.keySet })))
    expect((await kit.store.access.roles.list()).map(({ name }) => name)).to.include.members(names)
    expect(await codeOf(kit.store.access.roles.get('static'))).to.equal('NOT_FOUND')
    expect(await outcome('static-3')).to.equal('200')
    expect(outcomeOf(await sts.exchange('static-3', other.key.sign(issuer.claims())))).to.equal(
      '400 InvalidIdentityToken',
    )
    expect(issuer.requests).to.eql([])
    expect(await outcome('ci')).to.equal('400 IDPCommunicationError')
    issuer.fault = undefined
    expect(await outcome('ci')).to.equal('200')
  })
})

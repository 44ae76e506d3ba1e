/** The cluster is not secured, so only the gateway checks rights. */

import { GetObjectCommand } from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { expect } from 'chai'
import { importPolicy } from '../../../src/core/auth/minio/documents.ts'
import type { Json } from '../../../src/core/auth/json.ts'
import { createKeyDerivation } from '../../../src/drivers/digests/key-derivation.ts'
import type { CallerCluster } from '../../../src/gateway/minio-admin/cluster.ts'
import { cannedPolicies, storedDocument } from '../../../src/gateway/minio-admin/documents.ts'
import { checkedScope } from '../../../src/meta/identity/scope.ts'
import { checkProposal } from '../../../src/meta/rpc/proposals.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import { until } from '../../support/processes.ts'
import { useGateway } from '../../support/s3/gateway.ts'
import { type AdminClient, adminClient, sealed } from '../../support/s3/minio-admin.ts'
import { sendRaw } from '../../support/s3/requests.ts'

const enabled = (secretKey: string): object => ({ secretKey, status: 'enabled' })
const policyOf = (...Statement: object[]): string => JSON.stringify({ Version: '2012-10-17', Statement })
const reads = { Effect: 'Allow', Action: 's3:GetObject', Resource: 'arn:aws:s3:::photos/*' }

describe("MinIO's admin API", () => {
  const derive = createKeyDerivation()
  let derivations = 0
  let held: Promise<void> | undefined
  const kit = useGateway({
    storage: 1,
    deriveKey: async (...given) => {
      derivations++
      await held
      return derive(...given)
    },
  })
  const as = (key: Credentials): AdminClient => adminClient(kit.endpoint, key)
  const admin: AdminClient = (line, body) => as(kit.keys.admin)(line, body)
  const ok = async (line: string, body?: object | string): Promise<Record<string, unknown>> => {
    const { result, json } = await admin(line, body)
    expect(result, `${line}: ${JSON.stringify(json)}`).to.equal('ok')
    return json
  }
  const userNamed = async (name: string) => (await kit.store.access.users.list()).find((one) => one.name === name)
  const state = (): Promise<unknown> =>
    Promise.all([kit.store.access.users.list(), kit.store.access.policies.list(), kit.store.admin.quotas.list()])

  const putImported = (name: string, given: Json): Promise<unknown> =>
    kit.store.access.policies.put(name, importPolicy(given, { bytesMax: 4096 }).document!)
  const attach = async (user: string, ...policies: string[]): Promise<string> =>
    (await admin('POST idp/builtin/policy/attach', { policies, user })).result
  const may = async (user: string, right: string): Promise<boolean> =>
    (await kit.store.access.policies.check(user, `holdfast:${right}`, '*')).allowed

  before(() => kit.store.buckets.create('photos'))

  it('repeats a script, and replaces a secret without ending the service accounts', async () => {
    for (const secret of ['secret-1', 'secret-1', 'secret-2']) {
      await ok('PUT add-user?accessKey=app', enabled(secret))
      await ok('PUT add-canned-policy?name=app', policyOf(reads))
      await ok('POST idp/builtin/policy/attach', { policies: ['app', 'readonly'], user: 'app' })
      await ok('PUT add-service-account', { targetUser: 'app', accessKey: 'job', secretKey: 'secret-3', name: 'ci' })
    }
    const user = await userNamed('app')
    expect(user?.policies).to.eql(['app', 'minio-readonly'])
    expect(user?.keys.map(({ accessKeyId }) => accessKeyId)).to.eql(['job', 'app'])
    expect((await kit.store.access.gateway.signingKey('app')).secretAccessKey).to.equal('secret-2')
    expect(await kit.store.access.policies.get('app')).to.include('2012-10-17-minio')
    expect(await ok('GET user-info?accessKey=app')).to.eql({ policyName: 'app,readonly', status: 'enabled' })
    await ok('PUT set-user-or-group-policy?policyName=writeonly&userOrGroup=app&isGroup=false')
    expect((await userNamed('app'))?.policies).to.eql(['minio-writeonly'])
  })

  it('tells a script what is attached, and which service accounts exist', async () => {
    const entities = await ok('GET idp/builtin/policy-entities?user=app&user=absent&policy=writeonly&policy=app')
    expect(entities).to.deep.include({
      userMappings: [{ user: 'app', policies: ['writeonly'], memberOfMappings: [] }],
      policyMappings: [{ policy: 'writeonly', users: ['app'] }],
    })
    const listed = await ok('GET list-access-keys-bulk?listType=all&users=app&users=absent')
    expect(listed).to.have.keys('app').and.nested.include({ 'app.serviceAccounts[0].accessKey': 'job' })
    expect(await ok('GET info-access-key?accessKey=job')).to.include({ AccessKey: 'job', parentUser: 'app' })
    expect((await admin('GET list-access-keys-bulk?listType=sts-only')).status).to.equal(501)
    expect((await admin('GET list-service-accounts?user=app&user=main')).result).to.equal('InvalidArgument')
  })

  it('reports no KMS key that a write could not use', async () => {
    const status = async (query: string): Promise<unknown[]> => {
      const reply = await kit.send({ path: `/minio/kms/v1/key/status?${query}`, as: 'admin' })
      return [reply.status, JSON.parse(reply.text).Code]
    }
    expect(await status('key-id=absent')).to.eql([404, 'kms:KeyNotFound'])
    expect(await status('key-id=a%3Ab')).to.eql([400, 'XMinioAdminInvalidArgument'])
  })

  it('accepts a new secret at once, although the old one is cached', async () => {
    for (const secretAccessKey of ['secret-1', 'secret-2', 'secret-3']) {
      await ok('PUT add-user?accessKey=rotated', enabled(secretAccessKey))
      expect((await as({ accessKeyId: 'rotated', secretAccessKey })('GET info')).result).to.equal('AccessDenied')
    }
  })

  it('serves scripts that run at the same time', async () => {
    const script = async (name: string): Promise<void> => {
      await ok(`PUT add-user?accessKey=${name}`, enabled('a-secret'))
      await ok(`PUT set-user-or-group-policy?policyName=readwrite,diagnostics&userOrGroup=${name}`)
    }
    await Promise.all(['one', 'one', 'two', 'three', 'four', 'five'].map(script))
    expect((await userNamed('five'))?.policies).to.eql(['minio-readwrite', 'diagnostics'])
  })

  it("gives a namesake of Holdfast's users and policies none of their rights", async () => {
    await ok('PUT add-user?accessKey=admin', enabled('a-secret'))
    expect(await userNamed('admin@minio')).to.deep.include({ policies: [] })
    expect((await admin('PUT set-user-or-group-policy?policyName=admin&userOrGroup=admin')).status).to.equal(404)
    expect((await admin('PUT add-user?accessKey=main', enabled('a-secret'))).status).to.equal(403)
    await kit.store.access.policies.put('native', policyOf(reads))
    expect((await admin('PUT add-canned-policy?name=native', policyOf(reads))).status).to.equal(403)
    expect((await admin(`DELETE delete-service-account?accessKey=${kit.keys.admin.accessKeyId}`)).status).to.equal(404)
    expect(await ok('GET user-info?accessKey=alt')).to.include({ policyName: 'holdfast:ownbuckets' })
    await ok('POST idp/builtin/policy/detach', { policies: ['ownbuckets'], user: 'alt' })
    expect((await userNamed('alt'))?.policies).to.eql([])
  })

  it('translates admin actions only where MinIO would allow all that a right stands for', async () => {
    const all = { Effect: 'Allow', Action: 'admin:*' }
    const cases: [object[], string][] = [
      [[all], 'Monitor Quotas ReadAccess ManageAccess'],
      [[{ Effect: 'Allow', Action: ['admin:CreateUser', 'admin:ServerInfo'] }], 'Monitor'],
      [[all, { Effect: 'Deny', Action: 'admin:DeleteUser' }], 'Monitor Quotas ReadAccess'],
      [[all, { Effect: 'Deny', Action: '*', Resource: 'arn:aws:s3:::*' }], ''],
      [[all, { Effect: 'Deny', Action: '*', Resource: 'arn:aws:s3:::a/*' }], 'Monitor Quotas ReadAccess ManageAccess'],
      [[{ ...all, Condition: { IpAddress: { 'aws:SourceIp': '10.0.0.0/8' } } }], ''],
      [[{ Effect: 'Allow', Action: 's3:*', Resource: 'arn:aws:s3:::*' }], ''],
    ]
    await ok('PUT add-user?accessKey=tested', enabled('a-secret'))
    for (const [statements, expected] of cases) {
      await ok('PUT add-canned-policy?name=tested', policyOf(...statements))
      await ok('PUT set-user-or-group-policy?policyName=tested&userOrGroup=tested')
      const allowed: string[] = []
      for (const name of ['Monitor', 'Quotas', 'ReadAccess', 'ManageAccess', 'Backup', 'Chunks'])
        if ((await kit.store.access.policies.check('tested', `holdfast:${name}`, '*')).allowed) allowed.push(name)
      expect(allowed.join(' '), JSON.stringify(statements)).to.equal(expected)
    }
  })

  it("lets an imported Deny take a right from MinIO's policies, and not from Holdfast's", async () => {
    await putImported('no-users', { Statement: [{ Effect: 'Deny', Action: ['admin:CreateUser'] }] })
    await ok('PUT add-canned-policy?name=ops', policyOf({ Effect: 'Allow', Action: 'admin:*' }))
    await ok('PUT add-user?accessKey=ops', enabled('a-secret'))
    expect(await attach('ops', 'ops', 'no-users')).to.equal('ok')
    expect([await may('ops', 'ManageAccess'), await may('ops', 'ReadAccess')]).to.eql([false, true])
    const ops = as({ accessKeyId: 'ops', secretAccessKey: 'a-secret' })
    expect((await ops('PUT add-user?accessKey=new', enabled('a-secret'))).result).to.equal('AccessDenied')
    expect(await attach('ops', 'holdfast:admin')).to.equal('ok')
    expect(await may('ops', 'ManageAccess')).to.equal(true)
  })

  it('gives the admin rights of an imported policy when it is attached, but to nobody else', async () => {
    for (const name of ['first', 'second']) await ok(`PUT add-user?accessKey=${name}`, enabled('a-secret'))
    await putImported('consoleAdmin', cannedPolicies.get('consoleAdmin')!)
    await kit.store.access.policies.attach('consoleAdmin', 'first')
    expect(await attach('second', 'consoleAdmin')).to.equal('XMinioIAMActionNotAllowed')
    expect(await may('first', 'ManageAccess')).to.equal(false)
    for (const name of ['first', 'second']) {
      expect(await attach(name, 'consoleAdmin')).to.equal('ok')
      expect(await may(name, 'ManageAccess')).to.equal(true)
    }
  })

  it("attaches no stored policy that is not in MinIO's dialect", async () => {
    await ok('PUT add-user?accessKey=plain', enabled('a-secret'))
    for (const name of ['wide', 'minio-monitor'])
      await kit.store.access.policies.put(name, policyOf({ ...reads, Action: 's3:*' }))
    for (const name of ['wide', 'monitor']) {
      expect(await attach('plain', name)).to.equal('XMinioIAMActionNotAllowed')
      expect((await admin(`PUT set-user-or-group-policy?policyName=${name}&userOrGroup=plain`)).status).to.equal(403)
    }
    expect((await userNamed('plain'))?.policies).to.eql([])
  })

  it('keeps the users admin and admin@minio apart', async () => {
    const names = ['admin@minio@minio', 'admin@minio', 'admin']
    for (const name of names) await ok(`PUT add-user?accessKey=${encodeURIComponent(name)}`, enabled('a-secret'))
    expect(await attach('admin@minio', 'readonly')).to.equal('ok')
    const users = (await ok('GET list-users')) as Record<string, { policyName?: string }>
    expect(names.map((name) => users[name]!.policyName)).to.eql([undefined, 'readonly', undefined])
  })

  it('needs cluster version 7 only for a policy with admin actions', async () => {
    const older = { call: () => Promise.resolve({ clusterVersion: 6 }) } as unknown as CallerCluster
    const stored = (name: string): Promise<string> =>
      storedDocument(older, cannedPolicies.get(name)!, 4096).catch(String)
    expect(await stored('readwrite')).to.include('2012-10-17-minio')
    expect(await stored('consoleAdmin')).to.include('run "holdfast upgrade"')
  })

  it('lets the leader refuse what a member of cluster version 6 would not honor', () => {
    const Statement = { Sid: 'HoldfastRights', Effect: 'Allow', Action: 'holdfast:Monitor', Resource: '*' }
    const command = { kind: 'changeKey', nowMs: 1, id: 'one', change: 'disable-alone', byUser: 0, byKey: '' } as const
    for (const check of [
      (version: number) => checkedScope(JSON.stringify({ Version: '2012-10-17-minio', Statement }), 4096, version),
      (version: number) => checkProposal(command, { version, lowSpace: false, told: 1, own: 1 }),
    ]) {
      expect(() => check(6)).to.throw('holdfast upgrade')
      expect(() => check(7)).not.to.throw()
    }
  })

  it("sets a bucket's size limit, and keeps its limit on objects", async () => {
    await kit.store.admin.quotas.set('photos', { objectsMax: 7 })
    await ok('PUT set-bucket-quota?bucket=photos', '{"quota":1000,"quotatype":"hard"}')
    expect((await kit.store.admin.quotas.list()).at(-1)).to.include({ bucket: 'photos', bytesMax: 1000, objectsMax: 7 })
  })

  it('changes nothing for bad input', async () => {
    const before = await state()
    const good = sealed(kit.keys.admin, enabled('a-secret'))
    const changed = (at: number, byte: number): Buffer => Buffer.from(good).fill(byte, at, at + 1)
    const [add, create, badJson] = [
      'PUT add-user?accessKey=new',
      'PUT add-canned-policy?name=new',
      'XMinioAdminConfigBadJSON',
    ]
    const cases: [string, object | string, string][] = [
      [add, changed(50, good[50]! ^ 1), badJson],
      [add, changed(32, 9), badJson],
      [add, good.subarray(0, 45), badJson],
      [add, sealed(kit.keys.main, enabled('a-secret')), badJson],
      [add, Buffer.alloc(64 * 1024 + 1), 'MaxMessageLengthExceeded'],
      [add, { secretKey: 12_345_678, status: 'enabled' }, badJson],
      [add, enabled('short'), 'XMinioAdminInvalidSecretKey'],
      [add, { secretKey: 'a-secret', status: 'paused' }, 'XMinioAdminInvalidArgument'],
      ['PUT add-user?accessKey=a%0Ab', good, 'XMinioAdminInvalidAccessKey'],
      ...[
        '{',
        '[]',
        policyOf(),
        policyOf(reads, { ...reads, Effect: 'Deny', Action: 's3:GetObjekt' }),
        ...'s3:getobject s3:Get*object admin:createuser admin:Createuser admin:create* sts:Assumerole kms:deletekey'
          .split(' ')
          .map((Action) => policyOf(reads, { ...reads, Effect: 'Deny', Action })),
        policyOf(reads, { ...reads, Resource: 'photos' }),
        policyOf({ Sid: 'HoldfastRights', Effect: 'Allow', Action: 'holdfast:*', Resource: '*' }),
        policyOf(reads, { ...reads, Sid: 'a'.repeat(21_000) }),
      ].map((body): [string, string, string] => [create, body, 'XMinioMalformedIAMPolicy']),
      [
        'POST idp/builtin/policy/attach',
        { policies: ['consoleAdmin', 'absent'], user: 'app' },
        'XMinioAdminNoSuchPolicy',
      ],
      ['PUT add-service-account', { targetUser: 'app', policy: { Version: '2012-10-17' } }, 'XMinioMalformedIAMPolicy'],
      ['PUT add-service-account', { targetUser: 'app', policy: 'text' }, 'XMinioMalformedIAMPolicy'],
      ['PUT add-service-account', { targetUser: 'app', expiration: 'soon' }, badJson],
      ['POST update-service-account?accessKey=job', { newName: 'other' }, 'NotImplemented'],
      [
        'POST update-service-account?accessKey=job',
        { newSecretKey: 'a-secret', newExpiration: '2001-01-01T00:00:00Z' },
        'XMinioAdminInvalidArgument',
      ],
      ['PUT set-bucket-quota?bucket=', '{"quota":1}', 'XMinioAdminInvalidArgument'],
      ['PUT set-bucket-quota?bucket=photos', '{"quota":-1}', badJson],
    ]
    for (const [line, body, code] of cases) expect((await admin(line, body)).result, line).to.equal(code)
    expect(await state()).to.eql(before)
  })

  it('derives no key for a caller without the signature or the right (identity rule 2)', async () => {
    const scoped = await kit.store.access.keys.add('admin', {
      policy: policyOf({ ...reads, Action: '*', Resource: '*' }),
    })
    const temporary = await kit.store.access.gateway.assumeRole({ credentials: kit.keys.admin, isTls: true })
    const [before, derived] = [await state(), derivations]
    const wrong = { ...kit.keys.admin, secretAccessKey: 'a wrong secret' }
    expect((await as(wrong)('PUT add-user?accessKey=new', enabled('a-secret'))).result).to.equal(
      'SignatureDoesNotMatch',
    )
    const changes = [
      'PUT add-user?accessKey=new',
      'DELETE remove-user?accessKey=app',
      'PUT set-user-status?accessKey=app&status=disabled',
      'PUT update-group-members',
      'PUT add-canned-policy?name=new',
      'DELETE remove-canned-policy?name=app',
      'POST idp/builtin/policy/attach',
      'POST idp/builtin/policy/detach',
      'PUT set-user-or-group-policy?policyName=consoleAdmin&userOrGroup=main',
      'POST update-service-account?accessKey=job',
      'DELETE delete-service-account?accessKey=job',
    ]
    const readings = 'list-users user-info groups group list-canned-policies info-canned-policy get-bucket-quota info'
    const ofOthers = [
      'list-service-accounts?user=app',
      'info-service-account?accessKey=job',
      'info-access-key?accessKey=job',
      'list-access-keys-bulk?listType=all&all=true',
      'list-access-keys-bulk?listType=all&users=main&users=app',
      'idp/builtin/policy-entities',
    ]
    const quota = 'PUT set-bucket-quota?bucket=photos'
    const refused: [Credentials, string[]][] = [
      [kit.keys.main, [...changes, quota, ...[...readings.split(' '), ...ofOthers].map((route) => `GET ${route}`)]],
      [scoped, [...changes, 'PUT add-service-account']],
      [temporary, [...changes, quota, 'PUT add-service-account']],
    ]
    for (const [key, lines] of refused) {
      for (const line of lines)
        expect((await as(key)(line, line.startsWith('P') ? enabled('a-secret') : '')).result, line).to.equal(
          'AccessDenied',
        )
    }
    const path = '/minio/admin/v3/list-users'
    expect((await sendRaw(kit.endpoint, { path })).status).to.equal(403)
    const url = new URL(await getSignedUrl(kit.admin, new GetObjectCommand({ Bucket: 'minio', Key: path.slice(7) })))
    expect((await sendRaw(kit.endpoint, { path: url.pathname + url.search })).text).to.include('Authorization header')
    expect(derivations).to.equal(derived)
    expect((await as(kit.keys.main)('PUT add-service-account', { targetUser: 'admin' })).result).to.equal(
      'AccessDenied',
    )
    expect(await state()).to.eql(before)
  })

  it('lets 16 requests of a user wait, and asks for a retry beyond that', async () => {
    let release = (): void => undefined
    held = new Promise((resolve) => (release = resolve))
    const [results, derived] = [[] as string[], derivations]
    const all = Array.from({ length: 17 }, async () =>
      results.push((await admin('PUT add-user?accessKey=queued', enabled('a-secret'))).result),
    )
    await until('one is refused while four run', () => results.length === 1 && derivations === derived + 4).finally(
      release,
    )
    await Promise.all(all)
    expect(results).to.eql(['SlowDown', ...Array.from({ length: 16 }, () => 'ok')])
  })

  it('sends newer clients back to version 3, and keeps its advice for other routes', async () => {
    const newer = await kit.send({ path: '/minio/admin/v4/list-users', as: 'admin' })
    expect([newer.status, JSON.parse(newer.text).Code]).to.eql([426, 'XMinioAdminVersionMismatch'])
    const other = await kit.send({ path: '/minio/admin/v3/trace', as: 'admin' })
    expect([other.status, other.text.includes('or its console')]).to.eql([501, true])
  })
})

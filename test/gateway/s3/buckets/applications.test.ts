/** An application with the key of `user add --bucket`, through a real gateway: its own calls, CORS, and what is refused. */

import * as s3 from '@aws-sdk/client-s3'
import { getSignedUrl } from '@aws-sdk/s3-request-presigner'
import { expect } from 'chai'
import type { Credentials } from '../../../../src/main/index.ts'
import type { BucketChange } from '../../../../src/sdk/api/bucket-types.ts'
import { runCli, until } from '../../../support/processes.ts'
import { useGateway } from '../../../support/s3/gateway.ts'
import { s3Failure } from '../../../support/s3/requests.ts'

describe('S3: an application with a grant', () => {
  const kit = useGateway({ storage: 1 })
  let [count, Bucket, user] = [0, '', '']
  let key: Credentials
  let app: s3.S3Client

  before(() => kit.store.admin.defaults.set({ replicas: 'grow', objectOwnership: 'BucketOwnerEnforced' }))

  async function start(config: BucketChange = {}, level: 'read' | 'write' = 'write', prefix = ''): Promise<void> {
    ;[Bucket, user] = [`photos-${++count}`, `app-${count}`]
    await kit.store.buckets.create(Bucket, { owner: await kit.store.access.users.find('admin'), config })
    key = await kit.store.access.users.add(user)
    await kit.store.access.grant(user, level, prefix === '' ? Bucket : `${Bucket}/${prefix}`)
    app = kit.client(key)
  }

  const holdfast = (line: string) => runCli([...line.split(' '), '--meta', kit.cluster.meta])
  const put = (more: Partial<s3.PutObjectCommandInput> = {}, client = app) =>
    client.send(new s3.PutObjectCommand({ Bucket, Key: 'in/k', Body: 'x', ...more }))
  const preflight = async (origin: string) => {
    const headers = { origin, 'access-control-request-method': 'PUT', 'access-control-request-headers': 'content-type' }
    return (await kit.send({ as: 'anonymous', method: 'OPTIONS', path: `/${Bucket}/k`, headers })).headers
  }
  const refusals = (code: string, least = 1) =>
    until(`${least} refusals with ${code}`, async () => {
      const found = (await kit.store.usage.refusals()).filter(
        (one) => one.code === code && one.bucket.startsWith(Bucket),
      )
      return found.length >= least && found
    })

  for (const [level, prefix] of [
    ['write', ''],
    ['write', 'in/'],
    ['read', ''],
  ] as const) {
    it(`may create its bucket again and read its features, with ${level} on "${prefix}"`, async () => {
      await start({}, level, prefix)
      const before = await kit.store.buckets.get(Bucket)
      await put({}, kit.admin)
      await app.send(new s3.CreateBucketCommand({ Bucket, ACL: 'private' }))
      await app.send(new s3.HeadBucketCommand({ Bucket }))
      await app.send(new s3.GetBucketVersioningCommand({ Bucket }))
      const { Owner, Grants } = await app.send(new s3.GetObjectAclCommand({ Bucket, Key: 'in/k' }))
      for (const acl of level === 'write'
        ? [{ ACL: 'private' as const }, { AccessControlPolicy: { Owner, Grants } }]
        : [])
        await app.send(new s3.PutObjectAclCommand({ Bucket, Key: 'in/k', ...acl }))
      expect(await s3Failure(app.send(new s3.GetObjectLockConfigurationCommand({ Bucket })))).to.match(/^404/)
      for (const more of [{ ACL: 'public-read' }, { ObjectLockEnabledForBucket: true }] as const) {
        const failure = await s3Failure(app.send(new s3.CreateBucketCommand({ Bucket, ...more })))
        expect(failure).to.equal('409 BucketAlreadyOwnedByYou')
      }
      expect(await kit.store.buckets.get(Bucket)).to.eql(before)
    })
  }

  it('gains no way to publish, to configure, or to claim the bucket of another', async () => {
    await start({ ownership: null })
    await put({}, kit.admin)
    await app.send(new s3.PutObjectAclCommand({ Bucket, Key: 'in/k', ACL: 'private' }))
    const Statement = [{ Effect: 'Allow', Principal: '*', Action: 's3:*', Resource: `arn:aws:s3:::${Bucket}/*` }]
    const Policy = JSON.stringify({ Statement })
    const URI = 'http://acs.amazonaws.com/groups/global/AllUsers'
    const everyone = `uri="${URI}"`
    const Grants: s3.Grant[] = [{ Grantee: { Type: 'Group', URI }, Permission: 'READ' }]
    for (const send of [
      () => put({ ACL: 'public-read' }),
      () => app.send(new s3.PutObjectAclCommand({ Bucket, Key: 'in/k', ACL: 'public-read' })),
      () => app.send(new s3.PutObjectAclCommand({ Bucket, Key: 'in/k', GrantRead: everyone })),
      () => app.send(new s3.PutObjectAclCommand({ Bucket, Key: 'in/k', AccessControlPolicy: { Grants } })),
      () => app.send(new s3.PutBucketAclCommand({ Bucket, ACL: 'private' })),
      () => app.send(new s3.PutBucketPolicyCommand({ Bucket, Policy })),
      () => app.send(new s3.GetBucketPolicyCommand({ Bucket })),
      () => app.send(new s3.PutBucketVersioningCommand({ Bucket, VersioningConfiguration: { Status: 'Enabled' } })),
      () => app.send(new s3.CreateBucketCommand({ Bucket: 'another' })),
    ])
      expect(await s3Failure(send()), String(send)).to.equal('403 AccessDenied')
    await kit.store.buckets.configure(Bucket, { policy: Policy })
    expect(await s3Failure(kit.alt.send(new s3.CreateBucketCommand({ Bucket })))).to.equal('409 BucketAlreadyExists')
    expect((await kit.send({ as: 'anonymous', method: 'PUT', path: `/${Bucket}` })).status).to.equal(403)
  })

  it('gets no answer that a Deny or the scope of its key forbids', async () => {
    await start()
    const scope = JSON.stringify({ Statement: [{ Effect: 'Allow', Action: 's3:*', Resource: 'arn:aws:s3:::other/*' }] })
    const scoped = kit.client(await kit.store.access.keys.add(user, { policy: scope }))
    expect(await s3Failure(scoped.send(new s3.CreateBucketCommand({ Bucket })))).to.equal('403 AccessDenied')
    const Statement = [{ Effect: 'Deny', Action: ['s3:CreateBucket', 's3:ListBucket'], Resource: '*' }]
    await kit.store.access.policies.put(user, JSON.stringify({ Statement }))
    const denied = kit.client(await kit.store.access.users.add(`${user}-denied`, { policies: [user] }))
    await kit.store.access.grant(`${user}-denied`, 'write', Bucket)
    expect(await s3Failure(denied.send(new s3.CreateBucketCommand({ Bucket })))).to.equal('403 AccessDenied')
    expect(await s3Failure(denied.send(new s3.HeadBucketCommand({ Bucket })))).to.match(/^403/)
  })

  it('takes the presigned put of the default SDK', async () => {
    await start()
    const url = await getSignedUrl(app, new s3.PutObjectCommand({ Bucket, Key: 'k' }))
    const reply = await fetch(url, { method: 'PUT', body: 'a cat' })
    expect(reply.status, await reply.text()).to.equal(200)
    expect(await (await app.send(new s3.GetObjectCommand({ Bucket, Key: 'k' }))).Body?.transformToString()).to.equal(
      'a cat',
    )
  })

  it('allows every origin in a MinIO-compatible bucket, until that has rules of its own', async () => {
    await start({ minioCompatible: true })
    const origin = 'https://app.example'
    const allowed = { 'access-control-allow-origin': origin, 'access-control-allow-credentials': 'true' }
    expect(await preflight(origin)).to.include({ ...allowed, 'access-control-allow-headers': 'content-type' })
    const { headers } = await kit.send({ as: 'admin', method: 'PUT', path: `/${Bucket}/k`, headers: { origin } })
    expect(headers['access-control-expose-headers']).to.match(/^ETag, .*\*$/)
    expect((await holdfast(`bucket cors ${Bucket} --allow https://Other.example:443/`)).stderr).to.include('only these')
    await until('the rule is in force', async () => !('access-control-allow-origin' in (await preflight(origin))))
    expect(await preflight('https://other.example')).to.include({
      'access-control-allow-origin': 'https://other.example',
    })
    const own = { origins: [origin], methods: ['PUT'], headers: ['*'], exposeHeaders: [], maxAgeSeconds: 9 } as const
    await kit.store.buckets.configure(Bucket, { cors: [own] })
    await holdfast(`bucket cors ${Bucket} --allow *`)
    await until(
      'all are allowed',
      async () => 'access-control-allow-origin' in (await preflight('https://third.example')),
    )
    expect(await preflight(origin)).to.include({ ...allowed, 'access-control-max-age': '9' })
    expect((await holdfast(`bucket cors ${Bucket} --allow app.example/page`)).code).to.equal(2)
  })

  it('allows no origin in a bucket that only copies the setting of another', async () => {
    await start()
    const details = await kit.store.buckets.configure(Bucket, { minioCompatible: true }, { keepOrigins: true })
    expect([details.config.minioCompatible, details.allowsAllOrigins]).to.eql([true, undefined])
  })

  it('gives new buckets the defaults, unless their creation removes them', async () => {
    await start()
    const old = Bucket
    await kit.store.admin.defaults.set({ encryption: true, minioCompatible: true })
    try {
      await kit.store.admin.defaults.set({ replicas: 'grow' })
      const { config } = await kit.store.buckets.get(await kit.bucket({ ACL: 'public-read' }))
      expect(config).to.eql({ encryption: 'cluster', minioCompatible: true, ownership: 'BucketOwnerEnforced' })
      const acl = [{ grantee: 'AllUsers', permission: 'READ' }] as const
      await kit.store.buckets.create('with-acl', { config: { acl, ownership: null } })
      expect((await kit.store.buckets.get('with-acl')).config.acl).to.eql(acl)
      await start({ encryption: null, minioCompatible: null })
      for (const name of [old, Bucket])
        expect((await kit.store.buckets.get(name)).config).to.eql({ ownership: 'BucketOwnerEnforced' })
    } finally {
      await kit.store.admin.defaults.set({ encryption: false, minioCompatible: false })
    }
  })

  it('shows each refusal with a command that then allows the request', async () => {
    await start({}, 'read')
    const blocked = async (): Promise<void> => {
      if (!('access-control-allow-origin' in (await preflight('https://app.example')))) throw new Error('blocked')
    }
    for (const [code, send] of [
      ['AccessDenied', () => put()],
      ['AccessControlListNotSupported', () => put({ ACL: 'public-read' })],
      ['NoSuchBucket', () => put({ Bucket: `${Bucket}-new` }, kit.admin)],
      ['Cors', blocked],
    ] as const) {
      if (code === 'Cors') await kit.store.buckets.configure(Bucket, { minioCompatible: null })
      await until(`${code} is refused`, () => send().then(() => false, Boolean))
      const { command } = (await refusals(code))[0]!
      expect((await holdfast(command.replace('holdfast ', ''))).code, command).to.equal(0)
      await until(`${command} has allowed it`, () => send().then(() => true))
    }
    const [denial] = await refusals('AccessDenied')
    expect(denial).to.include({
      key: key.accessKeyId,
      user,
      count: 1,
      command: `holdfast grant ${user} write ${Bucket}`,
    })
    expect((await kit.store.usage.refusals()).map(({ bucket }) => bucket)).not.to.include(`${Bucket}-new`)
    expect((await holdfast('doctor')).stdout).to.include(`the user lacks s3:PutObject in bucket ${Bucket}`)
  })

  it('suggests no grant against a Deny, no wildcard origin, and shows no swapped secret', async () => {
    await start()
    const Statement = [{ Effect: 'Deny', Principal: '*', Action: 's3:PutObject', Resource: `arn:aws:s3:::${Bucket}/*` }]
    await kit.store.buckets.configure(Bucket, { policy: JSON.stringify({ Statement }) })
    await s3Failure(put())
    for (const origin of ['*', 'https://*', "https://a'; reboot; '"]) await preflight(origin)
    await s3Failure(put({}, kit.client({ accessKeyId: key.secretAccessKey.replaceAll('/', ''), secretAccessKey: 'x' })))
    await refusals('InvalidAccessKeyId')
    const own = (await kit.store.usage.refusals()).filter(({ bucket }) => bucket === Bucket)
    expect(own.map(({ command }) => command)).to.eql([
      `holdfast policy check ${user} s3:PutObject ${Bucket} --key ${key.accessKeyId}`,
      'holdfast key add USER',
    ])
    expect(own[1]?.key).to.have.length(7)
  })

  it('suggests no whole bucket for a user with a prefix, no mb for a bucket that exists, and nothing for a probe', async () => {
    await start({}, 'write', 'in/')
    await kit.store.buckets.create(`${Bucket}-other`)
    await s3Failure(put({ Key: 'out/k' }))
    await s3Failure(app.send(new s3.GetBucketTaggingCommand({ Bucket })))
    for (const name of ['other', 'new'])
      await s3Failure(app.send(new s3.CreateBucketCommand({ Bucket: `${Bucket}-${name}` })))
    expect((await refusals('AccessDenied', 4)).map(({ command }) => command)).to.have.members([
      `holdfast grant ${user} write ${Bucket}/PREFIX`,
      '',
      `holdfast grant ${user} write ${Bucket}-other`,
      `holdfast mb ${Bucket}-new && holdfast grant ${user} write ${Bucket}-new`,
    ])
  })

  it('keeps the refusals of a proved key through a flood of others', async () => {
    await start({}, 'read')
    await s3Failure(put())
    for (let at = 0; at < 80; at++) await preflight(`https://site-${at}.example`)
    await until('the last has arrived', async () => (await refusals('Cors'))[0]?.subject === 'https://site-79.example')
    expect(await refusals('Cors')).to.have.length(50)
    expect(await refusals('AccessDenied')).to.have.length(1)
  })
})

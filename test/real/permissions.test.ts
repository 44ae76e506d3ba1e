/** Deny statements, names and webhooks in a secure cluster, through S3, native calls, the Objects service and the console. */

import { expect } from 'chai'
import { addWebhook } from '../../src/replication/webhook/manage.ts'
import { allow, arn, deny } from '../core/auth/kit.ts'
import { cases, type Routes } from '../support/permissions/cases.ts'
import { SecureSite, type SiteUser, verdictOf } from '../support/permissions/site.ts'
import { freePort, runCli, until } from '../support/processes.ts'

const bytes = Buffer.from('content')

describe('real processes: permissions', () => {
  let site: SecureSite
  let free: SiteUser
  let bound: SiteUser
  let objects = 0

  before(async () => {
    site = new SecureSite()
    await site.start()
    free = await site.user('free', 'readwrite')
    bound = await site.user('bound', 'readwrite')
    await site.admin.buckets.create('plain')
    await site.admin.put('plain', 'k', bytes)
  })
  after(() => site.stop())

  const verdicts = (...calls: Promise<unknown>[]): Promise<string[]> => Promise.all(calls.map(verdictOf))

  describe('a Deny holds on every route (security rule 11)', () => {
    for (const [at, { title, deny: statement, isVersioned, settings, routes, unaffected = {} }] of cases.entries()) {
      it(`forbids ${title}`, async () => {
        const bucket = `case-${at}`
        const Statement = {
          Effect: 'Deny',
          Principal: { AWS: 'bound' },
          Resource: [arn(bucket), arn(`${bucket}/*`)],
          ...statement,
        }
        const config = { ...settings, policy: JSON.stringify({ Statement }), ...(isVersioned && { objectLock: {} }) }
        await site.admin.buckets.create(bucket, { config })
        const wrong = (user: SiteUser, all: Routes, expected: string): Promise<string[]>[] =>
          Object.entries(all).map(async ([name, route]) => {
            const key = `${++objects}.txt`
            const old = isVersioned ? ((await site.admin.put(bucket, key, bytes)).versionId ?? '') : ''
            const { versionId = 'null' } = await site.admin.put(bucket, key, bytes, { tags: { Class: 'secret' } })
            const verdict = await verdictOf(route({ user, bucket, key, path: `/${bucket}/${key}`, versionId, old }))
            return verdict === expected ? [] : [`${name}: ${verdict}, not ${expected}`]
          })
        const policy = { Statement: [allow('s3:*'), { ...Statement, Principal: undefined }] }
        // A user for each case, because the console limits the logins of one.
        await site.admin.access.users.addWithoutKey(bucket, { policies: ['readwrite'] })
        const { accessKeyId, secretAccessKey } = await site.admin.access.keys.add(bucket, { policy })
        const scoped = await site.as({ accessKeyId, secretAccessKey })
        const found = [
          ...wrong(scoped, routes, 'denied'),
          ...wrong(scoped, unaffected, 'allowed'),
          ...wrong(bound, routes, 'denied'),
          ...wrong(free, routes, 'allowed'),
          ...wrong(bound, unaffected, 'allowed'),
        ]
        expect((await Promise.all(found)).flat()).to.deep.equal([])
      })
    }

    it("sees the browser's address, also when a session moves", async () => {
      const rights = [
        'readwrite',
        deny('s3:GetObject', '*', { Condition: { IpAddress: { 'aws:SourceIp': '127.0.0.2' } } }),
      ]
      const [near, far] = [await site.user('near', ...rights), await site.user('far', ...rights)]
      const download = (user: SiteUser) => verdictOf(user.console('GET', 'download', { bucket: 'plain', key: 'k' }))
      far.browser = '127.0.0.2'
      expect([await download(near), await download(far)]).to.deep.equal(['allowed', 'denied'])
      near.browser = far.browser
      expect(await download(near)).to.contain('UNAUTHENTICATED')
    })

    it('knows the version of TLS', async () => {
      const user = await site.user(
        'modern',
        allow('s3:GetObject', '*', { Condition: { NumericEquals: { 's3:TlsVersion': 1.3 } } }),
      )
      await Promise.all([
        user.store.get('plain', 'k'),
        user.s3('GET', '/plain/k'),
        user.objects('stat', { bucket: 'plain', key: 'k' }),
      ])
    })

    it('forbids listing buckets', async () => {
      const user = await site.user('blind', 'readwrite', deny('s3:ListAllMyBuckets'))
      expect(
        await verdicts(user.store.buckets.list(), user.s3('GET', '/'), user.console('GET', 'buckets')),
      ).to.deep.equal(['denied', 'denied', 'denied'])
    })

    it('lists the buckets to which NotResource confines a user', async () => {
      await site.admin.buckets.create('outside')
      const confine = { Effect: 'Deny', Action: 's3:*', NotResource: [arn('plain'), arn('plain/*')] }
      const user = await site.user('confined', 'readwrite', confine)
      for (const list of await Promise.all([
        user.store.buckets.list(),
        user.s3('GET', '/'),
        user.console('GET', 'buckets'),
      ]))
        expect(JSON.stringify(list)).to.contain('plain').and.not.contain('outside')
    })

    it('forbids a plain get while a denied version is current', async () => {
      const name = { bucket: 'recalled', key: 'k' }
      await site.admin.buckets.create('recalled', { config: { versioning: 'Enabled' } })
      const { versionId } = await site.admin.put('recalled', 'k', bytes)
      const Condition = { StringEquals: { 's3:VersionId': versionId } }
      const user = await site.user('reader', 'readwrite', deny('s3:GetObjectVersion', '*', { Condition }))
      const read = (): Promise<string[]> =>
        verdicts(
          user.s3('GET', '/recalled/k'),
          user.s3('PUT', '/recalled/copy', { 'x-amz-copy-source': 'recalled/k' }),
          user.store.get('recalled', 'k'),
          user.store.copy(name, { ...name, key: 'copy' }),
          user.console('GET', 'download', name),
          user.objects('stat', name),
        )
      expect(await read()).to.deep.equal(Array(6).fill('denied'))
      await site.admin.put('recalled', 'k', bytes)
      expect(await read()).to.deep.equal(Array(6).fill('allowed'))
    })

    it("forbids reading an object's chunk by id, and replicating the object", async () => {
      const id = (await site.admin.stat('plain', 'k')).chunks[0]?.id ?? ''
      const own = await site.user('own-deny', 'admin', deny('s3:GetObject', 'plain/k'))
      const named = await site.user('named', 'admin')
      await site.admin.chunks.get(id)
      const Statement = deny('s3:GetObject', 'plain/k', { Principal: 'named' })
      await site.admin.buckets.configure('plain', { policy: JSON.stringify({ Statement }) })
      const rule = {
        kind: 'replication',
        name: 'plain',
        bucket: 'plain',
        target: 't',
        spec: '',
        state: '',
        flows: [],
      } as const
      expect(
        await verdicts(own.store.chunks.get(id), named.store.chunks.get(id), own.store.admin.jobs.create(rule)),
      ).to.deep.equal(['denied', 'denied', 'denied'])
      const wanted = [{ id: Number.parseInt(id, 16), root: new Uint8Array(8), into: new Uint8Array(1) }]
      expect(
        await verdicts(
          own.store.chunks.readMany(wanted),
          named.store.chunks.readMany(wanted),
          site.admin.chunks.readMany(wanted),
        ),
      ).to.deep.equal(['denied', 'denied', 'allowed'])
      expect(await named.store.chunks.stat(id)).to.include({ id, references: 1 })
      await own.store.chunks.get(await own.store.chunks.put(bytes))
    })

    it("forbids setting a replica's lifecycle rules again, which starts dormant ones", async () => {
      const user = await site.user('archivist', 'readwrite', deny('s3:DeleteObject'))
      const xml =
        '<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>'
      await site.admin.buckets.create('copies')
      await free.s3('PUT', '/copies?lifecycle', {}, xml)
      const { lifecycle = [] } = (await site.admin.buckets.get('copies')).config
      const setAgain = (one: SiteUser): Promise<string[]> =>
        verdicts(one.s3('PUT', '/copies?lifecycle', {}, xml), one.store.buckets.configure('copies', { lifecycle }))
      expect(await setAgain(user)).to.deep.equal(['allowed', 'allowed'])
      await site.admin.replica.pair('copies', {
        id: 'a'.repeat(32),
        side: 1,
        role: 'replica',
        prefix: '',
        twoWay: false,
        peer: 'far/copies',
      })
      expect(await setAgain(user)).to.deep.equal(['denied', 'denied'])
      expect(await setAgain(free)).to.deep.equal(['allowed', 'allowed'])
    })

    it('forbids widening a subscription to keys that the user may not list', async () => {
      const Condition = { StringLike: { 's3:prefix': 'secret/*' } }
      const { store } = await site.user('listener', 'admin', deny('s3:ListBucket', '*', { Condition }))
      const url = `http://127.0.0.1:${await freePort()}/`
      await addWebhook(site.admin, { name: 'keys', url, signingSecret: 's'.repeat(32) }, {})
      await site.admin.buckets.create('watched')
      const subscribe = (prefix: string, { buckets } = store): Promise<string> =>
        verdictOf(
          buckets.configure('watched', {
            notifications: [{ id: 'r', arn: 'arn:holdfast:sqs:::keys', events: ['s3:ObjectCreated:*'], prefix }],
          }),
        )
      expect([await subscribe('open/'), await subscribe('secret/')]).to.deep.equal(['allowed', 'denied'])
      expect([await subscribe('secret/', site.admin), await subscribe('secret/')]).to.deep.equal(['allowed', 'allowed'])
    })

    it('binds the users of an account', async () => {
      await site.admin.buckets.create('account')
      await site.admin.put('account', 'k', bytes)
      const Statement = deny('s3:GetObject', 'account/*', { Principal: { AWS: 'arn:aws:iam::123456789012:root' } })
      await free.s3('PUT', '/account?policy', {}, JSON.stringify({ Statement }))
      expect(
        await verdicts(
          free.s3('GET', '/account/k'),
          free.store.get('account', 'k'),
          free.console('GET', 'download', { bucket: 'account', key: 'k' }),
        ),
      ).to.deep.equal(['denied', 'denied', 'denied'])
    })

    it('leaves a volume usable whose deletion is denied', async () => {
      const { store } = await site.user('keeper', 'readwrite', deny('s3:DeleteObject', '.volumes/*'))
      await site.admin.volumes.create('disk', { size: 4096 })
      const before = await store.volumes.info('disk')
      expect(await verdictOf(store.volumes.delete('disk'))).to.equal('denied')
      expect(await store.volumes.info('disk')).to.deep.equal(before)
      await free.store.volumes.delete('disk')
    })
  })

  it('refuses a Deny that can never apply, and doctor names a stored one (security rule 12)', async () => {
    const policyFor = (AWS: string): string =>
      JSON.stringify({ Statement: deny('s3:*', 'plain/*', { Sid: 'Out', Principal: { AWS } }) })
    const policy = policyFor('arn:aws:iam::123456789012:user/nobody')
    const root = await site.user('root', 'admin')
    const document = JSON.stringify({ Statement: deny('s3:GetObject', 'plain') })
    const found = await verdicts(
      free.s3('PUT', '/plain?policy', {}, policy),
      free.store.buckets.configure('plain', { policy }),
    )
    for (const verdict of found) expect(verdict).to.contain('the Deny can never apply')
    expect(found[0]).to.contain('MalformedPolicy')
    await root.console('POST', 'policy/put', { policy: 'p', document })
    await site.admin.access.users.add('gone')
    await free.store.buckets.configure('plain', { policy: policyFor('gone') })
    await site.admin.access.users.remove('gone')
    const { stdout } = await runCli(['doctor', '--dir', site.dir])
    expect(stdout.match(/DENY_INEFFECTIVE.*?apply/g)).to.deep.equal([
      'DENY_INEFFECTIVE: Statement[0] of policy p can never apply',
      'DENY_INEFFECTIVE: Statement[0] (Out) of the policy of bucket plain can never apply',
    ])
  })

  it('subscribes a bucket to a webhook only with permission, and keeps a subscription', async () => {
    const url = `http://127.0.0.1:${await freePort()}/`
    for (const name of ['payroll-hook', 'other'])
      await addWebhook(site.admin, { name, url, signingSecret: 's'.repeat(32) }, {})
    const rulesFor = (name: string) => ({
      notifications: [{ id: 'r', arn: `arn:aws:sns:eu:1:${name}`, events: ['s3:ObjectCreated:*' as const] }],
    })
    const subscribe = (user: SiteUser, name: string): Promise<string[]> => {
      const xml = `<NotificationConfiguration><QueueConfiguration><Queue>arn:holdfast:sqs:::${name}</Queue><Event>s3:ObjectCreated:*</Event></QueueConfiguration></NotificationConfiguration>`
      return verdicts(
        user.s3('PUT', '/events?notification', {}, xml),
        user.store.buckets.configure('events', rulesFor(name)),
        user.store.buckets.create(`events-${++objects}`, { config: rulesFor(name) }),
      )
    }
    await free.store.buckets.create('events', {
      config: { policy: JSON.stringify({ Statement: allow('*', '*', { Principal: 'free' }) }) },
    })
    const invited = await site.user('invited', 'readwrite', {
      ...allow('holdfast:SubscribeWebhook'),
      Resource: 'arn:holdfast:sqs:::payroll-*',
    })
    for (const [user, name] of [
      [free, 'payroll-hook'],
      [free, 'missing'],
      [invited, 'other'],
    ] as const) {
      expect(await subscribe(user, name), name).to.deep.equal(['denied', 'denied', 'denied'])
    }
    expect(await subscribe(invited, 'payroll-hook')).to.deep.equal(['allowed', 'allowed', 'allowed'])
    expect(await subscribe(free, 'payroll-hook')).to.deep.equal(['allowed', 'allowed', 'denied'])
    const manager = await site.user('manager', 'readwrite', allow('holdfast:ManageJobs'))
    expect(await subscribe(manager, 'other')).to.deep.equal(['allowed', 'allowed', 'allowed'])
  })

  it('shows no name in open metrics (security rule 4)', async () => {
    await site.admin.buckets.create('payroll')
    const rule = { kind: 'replication', name: 'payroll' } as const
    const flow = {
      direction: 'out',
      phase: 'held',
      cursor: '',
      completeToMs: 0,
      copyObjects: 0,
      copyBytes: 0,
      feedChanges: 0,
      feedBytes: 0,
      error: 'payroll/key failed',
    } as const
    await site.admin.admin.jobs.create({
      ...rule,
      bucket: 'payroll',
      target: 'far/payroll',
      spec: '',
      state: '',
      flows: [flow],
    })
    await until('the status names the rule', async () => (await site.admin.admin.status()).summary.includes('payroll'))
    const operator = await site.user('ops', 'operator')
    const { admin } = operator.store
    const [host, port] = (site.file.meta[0]?.address ?? '').split(':')
    const metrics = await (await fetch(`http://${host}:${Number(port) + 1000}/metrics`)).text()
    expect(metrics).to.match(/^holdfast_replication_state\{.*name="#\d+"/m)
    expect(metrics).not.to.contain('payroll')
    expect(await admin.jobs.get(rule)).to.include({ bucket: 'payroll' })
    const other = free.store.admin
    expect(await verdicts(other.status(), other.jobs.list(), other.jobs.get(rule))).to.deep.equal([
      'denied',
      'denied',
      'denied',
    ])
  })
})

/** `store.apply` and `holdfast apply` on a simulated secure cluster. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import { newKey, onRing } from '../../meta/keys/kit.ts'
import { runHoldfast } from '../../support/command-line.ts'
import { failureOf } from '../../support/outcomes.ts'
import { environment, example, fileOf, onSite } from './kit.ts'

const secret = { env: 'ALICE_SECRET' }
const statement = (Effect: string, Action: string): object => ({ Statement: [{ Effect, Action, Resource: '*' }] })

describe('apply', () => {
  before('load the commands', () => runHoldfast(['--help'], { connect: () => Promise.reject(new Error('unused')) }))

  it(
    "applies the manual's example once, after a dry run that changes nothing",
    onSite(
      async ({ cluster, store, login, state }) => {
        await store.access.users.add('bob')
        const run = async (...flags: string[]): Promise<string> => {
          const stdin = (async function* () {
            yield example
          })()
          const { code, out, err } = await runHoldfast(['apply', '-', ...flags], {
            connect: async () => login('root-key'),
            stdin,
            environment,
          })
          expect(code, err).to.equal(0)
          return out + err
        }
        const audited = (): unknown[] =>
          cluster.audit.filter(({ call }) => call === 'AddKey').map(({ who, resource }) => [who, resource])
        const before = await state()
        const dry = await run('--dry-run')
        expect(dry)
          .to.include('remove user bob\n')
          .and.include('versioning: none -> Enabled')
          .and.not.include(environment.ALICE_SECRET)
        expect(dry).to.include(
          'line 6: buckets.photos.lifecycle: rule "scratch" deletes all objects under "tmp/" after 7 days',
        )
        expect([await state(), audited()]).to.eql([before, []])
        expect(await run()).to.equal(dry.replace('dry run: would apply', 'applied'))
        expect(audited()).to.eql([['user:root', 'user/alice key/alice-laptop']])
        const after = await state()
        expect(JSON.parse(await run('--json'))).to.eql({ dryRun: false, changes: [], warnings: [] })
        expect(await state()).to.eql(after)
        const alice = login('alice-laptop')
        await alice.put('photos', 'a', 'text')
        expect((await alice.head('photos', 'a')).encryption).to.equal('cluster')
        expect((await failureOf(alice.delete('photos', 'a'))).code).to.equal('PERMISSION_DENIED')
        expect((await store.buckets.get('builds')).owner?.name).to.equal('root')
        expect(await store.usage.limits()).to.eql([{ user: 'ci', requestsPerSecond: 200 }])
      },
      { storages: 3 },
    ),
  )

  it(
    'applies nothing if the cluster refuses one change, and names its line',
    onSite(async ({ store, state }) => {
      await store.apply(fileOf(example))
      const before = await state()
      for (const [line, message] of [
        ['buckets: { photos: { versioning: off } }', 'cannot be removed'],
        ['buckets: { fresh: { erasure: 4+2 } }', 'does not fit'],
        ['buckets: { fresh: { acl: [{ user: nobody, permission: READ }] } }', '"nobody" does not exist'],
        ['buckets: { fresh: { notifications: [{ webhook: w, events: "s3:ObjectCreated:*" }] } }', 'no webhook'],
        ['users: { eve: { groups: [developrs] } }', '"developrs" does not exist'],
        ['users: { eve: { keys: [{ id: alice-laptop, secret: { env: ALICE_SECRET } }] } }', 'already exists'],
        ['users: { eve: { keys: [{ id: old, secret: { env: OTHER }, expires: 2001-01-01 }] } }', 'expired'],
        [
          'roles: { r: { issuer: "https://a.example", audience: a, groups: { a: missing } } }',
          '"missing" does not exist',
        ],
        ['remove: { groups: [developers] }', 'has 1 member'],
        ['remove: { policies: [keep-photos] }', 'attached'],
      ] as const) {
        for (const dryRun of [true, false]) {
          const error = await failureOf(store.apply(fileOf(`groups: { first: {} }\n${line}`), { dryRun }))
          expect(error.message)
            .to.match(/^team.yaml, line 2: /)
            .and.include(message)
        }
      }
      expect(await state()).to.eql(before)
    }),
  )

  it(
    'needs the right to each change',
    onSite(async ({ cluster, store, login, state }) => {
      const dev = { policies: ['ownbuckets', 'look'], grants: { photos: 'read' }, keys: [{ id: 'dev', secret }] }
      await store.apply(fileOf({ policies: { look: statement('Allow', 'holdfast:ReadAccess') }, users: { dev } }))
      const own = fileOf('buckets: { mine: { versioning: on } }')
      for (const count of [1, 0]) expect((await login('dev').apply(own)).changes).to.have.length(count)
      const before = await state()
      for (const text of [
        'users: { dev: { policies: [admin] } }',
        'buckets: { more: {}, photos: { policy: none } }',
        'buckets: { more: { quota: 1GB } }',
      ]) {
        const { code, message } = await failureOf(login('dev').apply(fileOf(text)))
        expect([code, message.split(':')[0]]).to.eql(['PERMISSION_DENIED', 'team.yaml, line 1'])
      }
      expect(cluster.audit.filter(({ call }) => call === 'AttachPolicy').map(({ result }) => result)).to.eql([
        'PERMISSION_DENIED',
      ])
      const credentials = await store.access.assumeRole()
      const temporary = cluster.client({ tls: true, credentials })
      expect((await failureOf(temporary.apply(fileOf('users: { eve: {} }')))).code).to.equal('PERMISSION_DENIED')
      expect(await state()).to.eql(before)
    }),
  )

  it(
    'does not lock out the caller, whose rights may move to a group',
    onSite(async ({ store }) => {
      for (const content of [
        { remove: { users: ['root'] } },
        { remove: { keys: ['root-key'] } },
        { users: { root: { disabled: true } } },
        { users: { root: { policies: [] } } },
        { users: { root: { keys: [{ id: 'root-key', secret: { env: 'OTHER' } }] } } },
        {
          policies: { stop: statement('Deny', '*') },
          groups: { all: { policies: 'stop' } },
          users: { root: { groups: 'all' } },
        },
      ]) {
        expect((await failureOf(store.apply(fileOf(content)))).message).to.match(/lock you(rself)? out/)
      }
      await store.apply(
        fileOf(
          'groups: { a: { policies: admin }, b: { policies: admin } }\nusers: { root: { policies: [], groups: a } }',
        ),
      )
      await store.apply(fileOf('users: { root: { groups: b } }'))
      expect((await store.access.whoAmI()).groups).to.eql(['b'])
    }),
  )

  it(
    'notices a new secret, and keeps the limits of the key that the file leaves out',
    onSite(async ({ cluster, store, login }) => {
      const apply = (key: object) => store.apply(fileOf({ users: { app: { keys: [{ id: 'app', secret, ...key }] } } }))
      await apply({})
      const child = await login('app').access.keys.addOwn()
      const temporary = cluster.client({ tls: true, credentials: await login('app').access.assumeRole() })
      expect((await apply({})).changes).to.eql([])
      expect((await store.apply(fileOf('users: { app: { keys: [] } }'))).warnings[0]).to.match(/keys stay.*: app$/)
      const result = await apply({ secret: { env: 'OTHER' } })
      expect(JSON.stringify(result)).to.include(child.accessKeyId).and.not.include('long-secret')
      for (const old of [login('app'), temporary, login(child.accessKeyId, child.secretAccessKey)]) {
        expect((await failureOf(old.access.whoAmI())).code).to.equal('UNAUTHENTICATED')
      }
      await login('app', environment.OTHER).access.keys.addOwn()
      const policy = statement('Allow', 's3:GetObject')
      await apply({ secret: { env: 'OTHER' }, label: 'web', expires: '2030-01-01', policy, disabled: true })
      await apply({})
      const [kept, key] = await store.access.keys.list('app')
      expect(kept?.disabled).to.equal(true)
      expect(key).to.include({
        label: 'web',
        expiresMs: 1_893_456_000_000,
        policy: JSON.stringify(policy),
        disabled: true,
      })
    }),
  )

  it(
    'sets an erasure policy and an ACL for a bucket and a user that it creates',
    onSite(
      async ({ store, login }) => {
        const shared = { erasure: { scheme: '2+2', after: '1d' }, acl: [{ user: 'eve', permission: 'READ' }] }
        const file = fileOf({ buckets: { shared }, users: { eve: { keys: [{ id: 'eve', secret }] } } })
        for (let life = 0; life < 2; life++) {
          await store.apply(file)
          expect((await store.apply(file)).changes).to.eql([])
          expect((await login('eve').list('shared').next()).done).to.equal(true)
          await store.access.users.remove('eve')
        }
        expect((await store.erasure.status('shared')).buckets[0]).to.include({ scheme: '2+2', afterMs: 86_400_000 })
        await store.apply(fileOf('buckets: { shared: { erasure: off } }'))
        expect((await store.erasure.status('shared')).buckets[0]?.scheme).to.equal(null)
      },
      { storages: 4 },
    ),
  )

  it(
    'gives a new erasure policy no delay, and keeps that of a stored one',
    onSite(
      async ({ store }) => {
        await store.apply(fileOf('buckets: { old: { erasure: { scheme: 2+2, after: 1h } } }'))
        const file = fileOf('buckets: { old: { erasure: 2+2 }, fresh: { erasure: 2+2 } }')
        const fields = [{ name: 'erasure', before: null, after: { scheme: '2+2', afterMs: 0 } }]
        expect((await store.apply(file)).changes).to.eql([{ action: 'create', kind: 'bucket', name: 'fresh', fields }])
        expect((await store.apply(file)).changes).to.eql([])
        expect((await store.erasure.status()).buckets.map(({ afterMs }) => afterMs)).to.eql([0, 3_600_000])
      },
      { storages: 4 },
    ),
  )

  it(
    'gives new buckets the default scheme unless they turn it off, and changes nothing in a second run',
    onSite(
      async ({ store }) => {
        const coded = async (): Promise<string[]> => (await store.erasure.status()).buckets.map(({ bucket }) => bucket)
        const unfit = await failureOf(store.apply(fileOf('defaults: { erasure: 4+2 }')))
        expect(unfit.message).to.include('does not fit')
        const first = fileOf('{ defaults: { erasure: 2+2 }, buckets: { one: {}, plain: { erasure: off } } }')
        const second = fileOf('buckets: { two: {}, bare: { erasure: off } }')
        expect((await store.apply(first)).warnings.join()).to.include('survive less than replicas')
        await store.apply(second)
        for (const file of [first, second]) expect((await store.apply(file)).changes).to.eql([])
        expect(await coded()).to.eql(['one', 'two'])
        await store.apply(fileOf('{ defaults: { erasure: off }, buckets: { three: {} } }'))
        expect(await coded()).to.eql(['one', 'two'])
      },
      { storages: 4 },
    ),
  )

  it(
    'seals keys under a master key that was rotated since the start',
    onRing(async ({ admin: store }) => {
      await store.admin.masterKey.rotate(newKey)
      await store.apply(fileOf(example))
      expect((await store.access.keys.list('alice'))[0]?.canSign).to.equal(true)
    }),
  )

  it(
    "applies a server's file once in a cluster, and again only if a machine goes back to it",
    onSite(async ({ store }) => {
      const lifecycle = [{ Status: 'Enabled', Filter: {}, Expiration: { Days: 1 } }]
      const files = { a: { lifecycle }, b: { lifecycle: 'none' }, c: { lifecycle: 'off' } }
      const start = async (name: keyof typeof files, previous?: string): Promise<unknown[]> => {
        const once = { digest: name.repeat(32), previous: previous?.repeat(32) }
        const { skipped = false } = await store.apply(fileOf({ buckets: { logs: files[name] } }), { once })
        return [skipped, (await store.buckets.get('logs')).config.lifecycle?.length ?? 0]
      }
      expect(await start('a')).to.eql([false, 1])
      await store.buckets.configure('logs', { lifecycle: null })
      expect(await start('a'), 'a new machine').to.eql([true, 0])
      expect(await start('b', 'a'), 'a new file without changes').to.eql([false, 0])
      expect(await start('c', 'b')).to.eql([false, 0])
      expect(await start('b', 'a'), 'a machine that is behind').to.eql([true, 0])
      expect(await start('a'), 'a new machine with an old file').to.eql([true, 0])
      expect(await start('a', 'c'), 'a rollback').to.eql([false, 1])
      expect(await start('a', 'c'), 'its second machine').to.eql([true, 1])
    }),
  )

  it(
    'warns of each change that puts data at risk',
    onSite(async ({ store }) => {
      const warnings = async (logs: object, locked: object): Promise<string[]> =>
        (await store.apply(fileOf({ buckets: { logs, locked } }))).warnings.map((line) => line.split(': ')[2]!)
      const rule = { ID: 'a', Status: 'Enabled', Filter: {}, Expiration: { Days: 1 } }
      await warnings({ versioning: 'on', lifecycle: [rule] }, { objectLock: { mode: 'GOVERNANCE', days: 30 } })
      expect(await warnings({ lifecycle: [rule] }, { objectLock: { mode: 'GOVERNANCE', years: 1 } })).to.eql([])
      expect(
        await warnings({ lifecycle: [rule, { ...rule, ID: 'b', Status: 'Disabled' }] }, { objectLock: 'on' }),
      ).to.eql(['rule "a" deletes all objects after 1 day', 'new objects get a weaker default retention, or none'])
      expect(await warnings({ versioning: 'suspended' }, {})).to.eql([
        'rule "a" permanently deletes all objects after 1 day',
        'objects that are written from now on are lost when they are replaced or deleted',
      ])
    }),
  )

  it(
    'never mixes concurrent files',
    onSite(
      async ({ store, login }) => {
        const results = await Promise.all([1, 2, 3].map(() => login('root-key').apply(fileOf(example))))
        expect(results.filter(({ changes }) => changes.length > 0)).to.have.length(1)
        await Promise.all(
          ['readonly', 'writeonly', 'monitor'].map((policies) =>
            store.apply(fileOf({ users: { alice: { policies } } })),
          ),
        )
        expect((await store.access.users.list())[0]?.policies).to.have.length(1)
      },
      { metas: 3 },
    ),
  )

  it(
    'leaves everything or nothing when it is interrupted, and finishes across the loss of the leader',
    onSite(
      async ({ cluster, store }) => {
        const fileFor = (name: string) =>
          fileOf({ groups: { [name]: {} }, users: { [name]: { groups: name } }, buckets: { [name]: {} } })
        const left = new Set<number>()
        for (let ms = 0; ms < 60; ms += 4) {
          const stop = new AbortController()
          const file = fileFor(`cut-${ms}`)
          const running = store.apply(file, { signal: stop.signal }).catch(() => undefined)
          await cluster.sleep(ms)
          stop.abort(new StoreError('CANCELLED', 'interrupted'))
          await Promise.all([running, cluster.sleep(100)])
          left.add((await store.apply(file)).changes.length)
        }
        expect([...left]).to.have.members([3, 0])
        for (let ms = 16; ms < 40; ms += 2) {
          const leader = cluster.metas.find(({ node }) => node?.status().role === 'leader')
          const running = store.apply(fileFor(`lost-${ms}`))
          await cluster.sleep(ms)
          leader?.crash()
          expect((await running).changes).to.have.length(3)
          leader?.start()
          expect((await store.apply(fileFor(`lost-${ms}`))).changes).to.eql([])
          await cluster.sleep(500)
        }
      },
      { metas: 3 },
    ),
  )
})

/** Groups, disabled users, and the keys that users make for themselves. */

import { expect } from 'chai'
import { allow, deny } from '../../core/auth/kit.ts'
import { failureOf } from '../../support/outcomes.ts'
import { type Actor, mayList, outcome, Team, working } from './kit.ts'

describe('groups and stored keys', () => {
  let team: Team
  let admin: Actor
  let ann: Actor
  beforeEach(async () => {
    team = await Team.open()
    admin = team.admin
    ann = await team.user('ann', 'readwrite')
  })

  it('gives and takes rights with a group on an open stream (identity rule 5)', async () => {
    const bob = await team.user('bob')
    await admin.groups.add('dev', { users: ['bob'] })
    await admin.groups.change('dev', { grants: [{ level: 'read', place: 'photos' }] })
    expect(await mayList(bob, 'photos')).to.equal('ok')
    await admin.policies.put('no', { Statement: deny('s3:*') })
    await admin.groups.add('barred', { policies: ['no'] })
    expect(await mayList(bob, 'photos')).to.equal('ok')
    await admin.groups.change('barred', { addUsers: ['bob'] })
    expect(await mayList(bob, 'photos')).to.equal('PERMISSION_DENIED')
    expect(await admin.policies.check('bob', 's3:ListBucket', 'photos')).to.include({ policy: 'no', group: 'barred' })
    expect((await bob.whoAmI()).groups).to.deep.equal(['dev', 'barred'])
    expect(await outcome(admin.groups.remove('barred'))).to.equal('CONDITION_FAILED')
    expect(await outcome(admin.policies.remove('no'))).to.equal('CONDITION_FAILED')
    expect(await outcome(admin.groups.change('barred', { removeUsers: ['bob', 'ann'] }))).to.equal('NOT_FOUND')
    expect((await admin.groups.get('barred')).members).to.deep.equal(['bob'])
  })

  it('lists groups in pages, and limits those of a user', async () => {
    const names = Array.from({ length: 260 }, (_, i) => `g${1000 + i}`)
    for (const name of names) await admin.groups.add(name)
    expect((await admin.groups.list()).map(({ name }) => name)).to.deep.equal(names)
    await admin.users.addWithoutKey('bob', { groups: names.slice(0, 32) })
    expect(await outcome(admin.groups.change('g1259', { addUsers: ['bob'] }))).to.equal('QUOTA_EXCEEDED')
  })

  it('stops a disabled user until it is enabled', async () => {
    await admin.users.disable('ann')
    expect((await failureOf(ann.whoAmI())).message).to.contain('is disabled')
    expect((await failureOf(team.as({ ...ann.key, secretAccessKey: 'guess' }).whoAmI())).message).to.not.contain('ann')
    expect(await outcome(team.gateway.signingKey(ann.id))).to.equal('NOT_FOUND')
    await admin.users.enable('ann')
    expect(await mayList(ann, 'photos')).to.equal('ok')
    expect(await outcome(admin.users.disable('admin'))).to.equal('CONDITION_FAILED')
  })

  it('binds lists, leases and cluster actions by a scope (identity rule 1)', async () => {
    const scoped = await team.childOf(admin, allow('s3:ListBucket', 'photos'), allow('holdfast:Monitor'))
    expect((await scoped.client.call('listBuckets', {})).buckets.map(({ name }) => name)).to.deep.equal(['photos'])
    expect(await outcome(scoped.client.lease())).to.equal('PERMISSION_DENIED')
    expect((await scoped.whoAmI()).actions).to.deep.equal(['holdfast:Monitor'])
    const decision = await admin.policies.check('admin', 's3:ListBucket', 'secrets', { accessKeyId: scoped.id })
    expect(decision).to.include({ allowed: false, limitedBy: 'key-policy' })
    for (const policy of [
      '',
      '{}',
      { Statement: allow('s3:GetObjcet') },
      { Statement: Array(99).fill(allow('s3:*')) },
    ]) {
      expect(await outcome(ann.keys.addOwn({ policy }))).to.equal('INVALID_ARGUMENT')
      expect(await outcome(ann.assumeRole({ policy }))).to.equal('INVALID_ARGUMENT')
    }
  })

  it('keeps the text of a scope, and reviews it', async () => {
    const document = { Statement: [allow('s3:*', 'photos/a "b\\ c'), deny('s3:GetObject', 'photos')] }
    const { accessKeyId } = await ann.keys.addOwn({ label: 'backup', policy: JSON.stringify(document, null, 2) })
    expect((await ann.keys.list())[1]).to.include({ label: 'backup', policy: JSON.stringify(document), parent: ann.id })
    expect((await admin.policies.review())[0]).to.include({ name: accessKeyId, isOfKey: true })
    expect(team.kit.audited.find(({ call }) => call === 'AddKey')?.resource).to.equal(
      `user/ann key/${accessKeyId} scoped`,
    )
  })

  it('lets no key make one that outlives it', async () => {
    const expiresMs = team.clock.wallMs() + 60_000
    const brief = team.as(await ann.keys.add('ann', { expiresMs }))
    expect((await brief.keys.addOwn()).expiresMs).to.equal(expiresMs)
    expect(await outcome(brief.keys.addOwn({ expiresMs: expiresMs + 1 }))).to.equal('INVALID_ARGUMENT')
    expect((await brief.assumeRole()).expiresMs).to.be.at.most(expiresMs)
  })

  it('revokes with a key all that was made with it, also across a removed link', async () => {
    const other = team.as(await admin.keys.add('ann'))
    const link = await team.childOf(ann)
    const last = await team.childOf(link)
    await last.keys.revoke(link.id)
    const deeper = await team.childOf(last)
    await admin.keys.revoke(ann.id)
    expect(await working(ann, last, deeper, other)).to.deep.equal([false, false, false, true])
  })

  it('lets a user rotate its key without locking itself out', async () => {
    const [next, app] = [await team.childOf(ann), await team.childOf(ann)]
    expect(await outcome(ann.keys.revoke(ann.id))).to.equal('CONDITION_FAILED')
    await next.keys.disable(ann.id)
    expect(await working(ann, app, next)).to.deep.equal([false, false, true])
    await next.keys.enable(app.id)
    await next.keys.revoke(ann.id, { keepChildren: true })
    expect(await working(app, next)).to.deep.equal([true, true])
    await admin.keys.disable(app.id)
    await next.keys.disable(app.id)
    expect(await outcome(next.keys.enable(app.id))).to.equal('PERMISSION_DENIED')
  })

  it('lets a user neither test nor take an id, and answers a retry with the same key', async () => {
    const errors: string[] = []
    for (const id of [admin.id, 'unused']) {
      const request = { key: { id, secret: 's'.repeat(40) } }
      const added = (await ann.client.call('addKey', request)).keys[0]?.id
      expect(added)
        .to.match(/^HF/)
        .and.equal((await ann.client.call('addKey', request)).keys[0]?.id)
      expect(await outcome(ann.keys.add('ann', { credentials: { ...ann.key, accessKeyId: id } }))).to.equal(
        'PERMISSION_DENIED',
      )
      for (const call of ['revoke', 'disable', 'children'] as const)
        errors.push((await failureOf(ann.keys[call](id))).message)
    }
    expect(errors.slice(0, 3)).to.deep.equal(errors.slice(3))
    expect(await outcome(ann.keys.list('admin'))).to.equal('PERMISSION_DENIED')
    expect(await outcome(ann.keys.add('admin'))).to.equal('PERMISSION_DENIED')
  })

  it('bounds how often a user makes all clients renew their rights, but never delays a revocation', async () => {
    const { id } = await team.childOf(ann)
    const epoch = (): number => team.kit.meta.machine.points.access().epoch
    const before = epoch()
    for (let i = 0; i < 3; i++) await ann.keys.disable(id)
    for (let i = 0; i < 99; i++) await ann.keys.enable(id)
    expect(epoch()).to.equal(before + 2)
    expect([await outcome(ann.keys.enable(id)), await outcome(ann.keys.addOwn())]).to.eql(['OVERLOADED', 'OVERLOADED'])
    await ann.keys.revoke(id)
    await admin.keys.add('ann')
    await admin.keys.addOwn()
    team.clock.advance(5_000)
    expect([await outcome(ann.keys.addOwn()), await outcome(ann.keys.addOwn())]).to.eql(['ok', 'OVERLOADED'])
  })

  it('lets a Deny forbid self-service', async () => {
    await admin.policies.put('no', { Statement: deny(['admin:*ServiceAccount', 'sts:AssumeRole']) })
    await admin.groups.add('apps', { policies: ['no'], users: ['ann'] })
    expect(await outcome(ann.keys.addOwn())).to.equal('PERMISSION_DENIED')
    expect(await outcome(ann.keys.revoke(ann.id))).to.equal('PERMISSION_DENIED')
    expect(await outcome(ann.keys.disable(ann.id))).to.equal('PERMISSION_DENIED')
    expect(await outcome(ann.assumeRole())).to.equal('PERMISSION_DENIED')
    expect(await outcome(team.gateway.assumeRole({ credentials: ann.key, isTls: true }))).to.equal('CONDITION_FAILED')
    expect(await outcome(ann.keys.listOwn())).to.equal('ok')
  })

  it("gives an older gateway the groups' rights, but no scoped key", async () => {
    await admin.groups.add('ops', { policies: ['monitor'], users: ['ann'] })
    expect((await team.gateway.signingKey(ann.id)).policies.map(({ name }) => name)).to.deep.equal([
      'readwrite',
      'monitor',
    ])
    expect(await outcome(team.gateway.signingKey((await team.childOf(ann, allow('s3:*'))).id))).to.equal(
      'CONDITION_FAILED',
    )
  })

  it('asks for an upgrade below cluster version 4, where the earlier calls work', async () => {
    const early = (await Team.open(3)).admin
    const credentials = { ...ann.key, accessKeyId: 'ann@example.org' }
    const calls = [
      early.groups.add('g'),
      early.keys.addOwn(),
      early.assumeRole(),
      early.users.add('ann', { credentials }),
    ]
    for (const { message } of await Promise.all(calls.map(failureOf))) expect(message).to.contain('holdfast upgrade')
    await early.keys.revoke((await early.keys.add('admin')).accessKeyId)
  })
})

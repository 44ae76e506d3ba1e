/** Temporary keys, and what they share with scoped ones. */

import { expect } from 'chai'
import { allow } from '../../core/auth/kit.ts'
import { failureOf } from '../../support/outcomes.ts'
import { type Actor, mayList, outcome, Team, working } from './kit.ts'

describe('temporary keys', () => {
  let team: Team
  let admin: Actor
  let ann: Actor
  beforeEach(async () => {
    team = await Team.open()
    admin = team.admin
    ann = await team.user('ann', 'readwrite')
  })

  it('gives a scoped or temporary key no way to another key, even as an administrator (identity rule 2)', async () => {
    await team.putRole('a')
    for (const actor of [
      await team.childOf(admin, allow('*')),
      await team.sessionOf(admin),
      team.login('admin', [], false),
    ]) {
      expect(await mayList(actor, 'secrets')).to.equal('ok')
      expect(await outcome(actor.keys.addOwn())).to.equal('PERMISSION_DENIED')
      expect(await outcome(actor.keys.add('ann'))).to.equal('PERMISSION_DENIED')
      expect(await outcome(actor.keys.enable(admin.id))).to.equal('PERMISSION_DENIED')
      expect(await outcome(actor.keys.revoke(admin.id))).to.equal('PERMISSION_DENIED')
      expect(await outcome(actor.users.add('free', { policies: ['admin'] }))).to.equal('PERMISSION_DENIED')
      expect(await outcome(actor.assumeRole())).to.equal('PERMISSION_DENIED')
      expect(await outcome(team.gateway.assumeRole({ credentials: actor.key, isTls: true }))).to.equal(
        'CONDITION_FAILED',
      )
    }
  })

  it('lets a console login make only keys that expire, and its own end with the role (identity rule 2)', async () => {
    await team.putRole('a')
    await admin.policies.put('own', { Statement: allow('s3:ListBucket', '${jwt:sub}') })
    await admin.groups.add('dev', { policies: ['own'] })
    await admin.users.addWithoutKey('person')
    const [login, root] = [team.login('person', ['dev', 'removed'], true), team.login('admin', [], true)]
    const latestMs = team.clock.wallMs() + 3_600_000 + 90 * 86_400_000
    const [key, rootKey] = [await login.keys.addOwn(), await root.keys.add('admin')]
    for (const { expiresMs } of [key, rootKey, await root.keys.add('ann')]) expect(expiresMs).to.equal(latestMs)
    expect(await outcome(login.keys.addOwn({ expiresMs: latestMs + 1 }))).to.equal('INVALID_ARGUMENT')
    expect(await outcome(login.assumeRole())).to.equal('PERMISSION_DENIED')
    expect(await mayList(team.login('person', [], true), 'photos')).to.equal('PERMISSION_DENIED')
    const all = [login, team.as(key), await team.childOf(team.as(key)), await team.sessionOf(team.as(key))]
    for (const one of all)
      expect([await mayList(one, 'photos'), await mayList(one, 'secrets')]).to.deep.equal(['ok', 'PERMISSION_DENIED'])
    await team.putRole('b')
    expect(await working(...all, team.as(rootKey))).to.not.include(true)
  })

  it('keeps the leases of sibling keys apart (identity rule 3)', async () => {
    const all = [ann, await team.childOf(ann, allow('s3:*')), await team.sessionOf(ann), await team.sessionOf(ann)]
    for (const owner of all) {
      const id = await owner.client.lease()
      for (const one of all) {
        expect(await outcome(one.client.call('renewLease', { id, ttlMs: 60_000 }))).to.equal(
          one === owner ? 'ok' : 'PERMISSION_DENIED',
        )
      }
    }
  })

  const endings: Record<string, () => unknown> = {
    'its expiry': () => team.clock.advance(3_600_000),
    'a revoked parent': () => admin.keys.revoke(ann.id),
    'a disabled parent': () => admin.keys.disable(ann.id),
    'a disabled user': () => admin.users.disable('ann'),
    'a parent that is imported again': async () => {
      await admin.keys.revoke(ann.id)
      await admin.keys.add('ann', { credentials: { ...ann.key, secretAccessKey: 's'.repeat(20) } })
    },
    'a user that is added again': async () => {
      await admin.users.remove('ann')
      await admin.users.add('ann', { credentials: ann.key, policies: ['readwrite'] })
    },
    'a recovery': () => team.kit.meta.log.command({ kind: 'recovered', incarnation: 5 }),
  }
  for (const [title, end] of Object.entries(endings)) {
    it(`ends a session with ${title} (identity rule 4)`, async () => {
      const session = await team.sessionOf(ann)
      expect(await mayList(session, 'photos')).to.equal('ok')
      await end()
      expect(await mayList(session, 'photos')).to.equal('UNAUTHENTICATED')
      expect(await outcome(team.gateway.limitedKey(session.key))).to.equal('NOT_FOUND')
    })
  }

  it("gives a role's session nothing of a later user with the same name (identity rule 4)", async () => {
    await team.putRole('a')
    const session = team.login('ann', [], false)
    await endings['a user that is added again']?.()
    expect(await mayList(session, 'photos')).to.equal('UNAUTHENTICATED')
  })

  it('writes nothing to issue a token, and reads its rights at each use (identity rule 5)', async () => {
    const { index } = team.kit.meta.machine.applied()
    const session = await team.sessionOf(ann, allow('s3:*', 'photos'))
    expect(team.kit.meta.machine.applied().index).to.equal(index)
    expect(await mayList(session, 'secrets')).to.equal('PERMISSION_DENIED')
    expect(await mayList(session, 'photos')).to.equal('ok')
    await admin.policies.detach('readwrite', 'ann')
    expect(await mayList(session, 'photos')).to.equal('PERMISSION_DENIED')
  })

  it('refuses every altered token, and logs none (identity rule 6)', async () => {
    team.kit.audit.recordsData = true
    const [key, other] = [await ann.assumeRole({ sessionName: 'job-7' }), await ann.assumeRole()]
    const token = key.sessionToken
    const altered = Array.from(token, (one, at) => token.slice(0, at) + (one === 'A' ? 'B' : 'A') + token.slice(at + 1))
    const cut = [0, 1, 4, 12, 16, -1].map((end) => token.slice(0, end))
    const wrong = [
      ...[...altered, ...cut, `${token}=`, 'é', 'A'.repeat(9_000), other.sessionToken].map((sessionToken) => ({
        ...key,
        sessionToken,
      })),
      { ...key, secretAccessKey: other.secretAccessKey },
      { ...ann.key, sessionToken: token },
    ]
    for (const { code, message } of await Promise.all(wrong.map((one) => failureOf(team.as(one).whoAmI())))) {
      expect([code, message.includes(token)]).to.deep.equal(['UNAUTHENTICATED', false])
    }
    await team.gateway.limitedKey(key)
    await mayList(team.as(key), 'photos')
    expect(team.kit.audited.at(-1)).to.include({
      who: 'user:ann',
      key: key.accessKeyId,
      parent: ann.id,
      session: 'job-7',
    })
    expect(JSON.stringify(team.kit.audited)).to.not.contain(token.slice(20, 40)).and.not.contain(key.secretAccessKey)
  })
})

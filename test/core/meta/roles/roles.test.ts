/** The settings of roles, and their commands against a model. */

import { expect } from 'chai'
import { Prng } from '../../../../src/base/prng.ts'
import { onlyWidens } from '../../../../src/core/auth/web-identity/widening.ts'
import { identityOf, userOfSubject } from '../../../../src/core/meta/roles/identities.ts'
import { createPoints, type MetaPoints } from '../../../../src/meta/state/queries.ts'
import { roleLimits } from '../../../../src/model/roles/rules.ts'
import { checkedRole } from '../../../../src/model/roles/settings.ts'
import { World } from '../world.ts'

type Body = Parameters<World['run']>[0]

describe("a role's settings", () => {
  const valid = { issuer: 'https://id.example', audience: 'app', conditions: { sub: 'a' }, user: 'ci' }

  it('need a condition beyond the audience (identity rule 8)', () => {
    for (const conditions of [{}, { aud: 'app' }, { azp: 'app' }, { sub: '?*' }, { sub: ['a', '*'] }]) {
      expect(() => checkedRole({ ...valid, conditions })).to.throw('would admit every token')
    }
    const byAudience = { ...valid, conditions: {}, user: undefined, groupsClaim: 'aud', groups: { app: 'dev' } }
    expect(() => checkedRole(byAudience)).to.throw('would admit every token')
  })

  it('are widened only by a change that takes nothing away (identity rule 4)', () => {
    const keySet = (...ids: string[]): string => JSON.stringify({ keys: ids.map((kid) => ({ kty: 'EC', kid })) })
    const ca = (...ids: string[]): string =>
      ids.map((id) => `-----BEGIN CERTIFICATE-----\n${id}\n-----END CERTIFICATE-----`).join('\n')
    const people = { ...valid, user: undefined, groups: { eng: 'dev' } }
    const widens = (before: object, after: object): boolean =>
      onlyWidens(
        checkedRole({ ...people, ...before }),
        checkedRole({ ...people, ...after }),
        (name) => name === 'barred',
      )
    const wider: [object, object][] = [
      [{}, { conditions: { sub: ['a', 'b'] } }],
      [{ conditions: { sub: 'a', constructor: 'b' } }, {}],
      [{}, { groups: { eng: ['dev', 'ops'], sales: 'dev' } }],
      [{}, { maxSessionSeconds: 7_200 }],
      [{ keySet: keySet('a') }, { keySet: keySet('b', 'a') }],
      [{ ca: ca('AA') }, { ca: ca('AA', 'BB') }],
    ]
    for (const [before, after] of wider) expect([widens(before, after), widens(after, before)]).to.eql([true, false])
    for (const other of [
      { issuer: 'https://other.example' },
      { audience: 'other' },
      { groupsClaim: 'roles' },
      { groups: { eng: 'dev', interns: 'barred' } },
      { groups: undefined, user: 'ci' },
      { consoleLogin: true },
      { keySet: keySet('a') },
      { ca: ca('AA') },
    ]) {
      expect([widens({}, other), widens(other, {})], JSON.stringify(other)).to.eql([false, false])
    }
  })

  it('are refused with the cause', () => {
    const cases: [object, string][] = [
      [{ condition: {} }, 'use conditions'],
      [{ conditions: { sub: [] } }, 'has no value'],
      [{ issuer: 'http://id.example' }, 'https://'],
      [{ issuer: 'https://me:secret@id.example' }, 'without a login'],
      [{ groups: { a: 'dev' } }, 'either a user or'],
      [{ consoleLogin: true }, 'needs a map to groups'],
      [{ maxSessionSeconds: 43_201 }, 'longest session'],
      [{ ca: 'ca.pem' }, 'no certificate'],
      [{ keySet: '{"keys":[{"kty":"EC","d":"AA"}]}' }, 'private or shared'],
      [{ keySet: `{"keys":[{"kty":"${'x'.repeat(70_000)}"}]}` }, 'larger than'],
    ]
    for (const [change, message] of cases) expect(() => checkedRole({ ...valid, ...change })).to.throw(message)
  })
})

describe('the commands of roles', () => {
  const put = (name: string, more: object = {}): Body => ({
    kind: 'putRole',
    name,
    settings: '',
    issuer: '',
    audience: '',
    user: '',
    groups: [],
    widens: '',
    ...more,
  })
  function open(version: number): { world: World; points: MetaPoints } {
    const world = World.founded(2, version)
    return { world, points: createPoints((at) => world.getSync(at)) }
  }

  it('need version 4, an existing user and groups, and room', () => {
    open(3).world.refused(put('a'), 'INCOMPATIBLE_VERSION')
    const { world } = open(4)
    world.refused(put('a', { user: 'nobody' }), 'NOT_FOUND')
    world.refused(put('a', { groups: ['none'] }), 'NOT_FOUND')
    for (let i = 0; i < roleLimits.rolesMax; i++) world.ok(put(`r${i}`))
    world.refused(put('a'), 'QUOTA_EXCEEDED')
    world.ok(put('r0', { settings: 'changed' }))
  })

  it('give each change a new revision and epoch, under random commands', () => {
    const { world, points } = open(4)
    const random = new Prng(5)
    const model = new Map<string, { settings: string; revision: number }>()
    for (let round = 0; round < 400; round++) {
      const [name, settings] = [`r${random.below(3)}`, String(random.below(2))]
      let { epoch } = points.access()
      if (random.below(4) === 0) {
        world.run({ kind: 'deleteRole', name })
        if (model.delete(name)) epoch++
      } else {
        world.ok(put(name, { settings }))
        if (model.get(name)?.settings !== settings) model.set(name, { settings, revision: ++epoch })
      }
      expect(points.access().epoch).to.equal(epoch)
      expect(points.roles().map((one) => `${one.name} ${one.revision}`)).to.eql(
        [...model].map(([one, { revision }]) => `${one} ${revision}`).sort(),
      )
    }
  })

  it('keep the revision only if the widened settings are still the stored ones (identity rule 4)', () => {
    const { world, points } = open(4)
    const revisions = ['a', 'ab', 'ac'].map((settings) => {
      world.ok(put('r', { settings, widens: 'a' }))
      return points.roles()[0]?.revision
    })
    expect(revisions[1]).to.equal(revisions[0]).and.not.equal(revisions[2])
  })

  it('never give a subject an existing user, under random commands (identity rule 7)', () => {
    const { world, points } = open(4)
    const random = new Prng(7)
    /** The subject of each user. */
    const model = new Map<string, string | undefined>()
    for (let round = 0; round < 600; round++) {
      const [name, subject, choice] = [`u${random.below(4)}`, String(random.below(3)).repeat(64), random.below(3)]
      if (choice === 0) {
        world.run({ kind: 'deleteUser', name })
        model.delete(name)
      } else if (choice === 1) {
        world.run({ kind: 'addUser', name, key: [], policies: [], groups: [] })
        if (!model.has(name)) model.set(name, undefined)
      } else {
        world.run({
          kind: 'recordLogin',
          newUser: name,
          identity: { id: subject, issuer: '', subject, displayName: '' },
        })
        if (!model.has(name) && ![...model.values()].includes(subject)) model.set(name, subject)
      }
      expect(identityOf(points.records, name)?.id).to.equal(model.get(name))
      expect(userOfSubject(points.records, subject)).to.equal([...model].find(([, one]) => one === subject)?.[0])
      expect(points.access().users).to.equal(model.size)
    }
  })
})

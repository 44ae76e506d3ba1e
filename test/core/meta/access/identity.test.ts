/** The commands for groups and for keys with parents, under random sequences. */

import { expect } from 'chai'
import { toHex } from '../../../../src/base/bytes.ts'
import { Prng } from '../../../../src/base/prng.ts'
import { createPoints } from '../../../../src/meta/state/queries.ts'
import { pick } from '../../auth/kit.ts'
import { World } from '../world.ts'

type Body = Parameters<World['run']>[0]

const secret = { expiresMs: 0, secretHash: new Uint8Array(32), sealedSecret: new Uint8Array(0), masterKeyCheck: '' }
const noChange = { addUsers: [], removeUsers: [], attach: [], detach: [], grants: [] }

function open(version: number) {
  const world = World.founded(2, version)
  const namesOf = (prefix: string): string[] =>
    [...world.map.keys()].filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length))
  return { world, namesOf, points: createPoints((at) => world.getSync(at)) }
}

describe('identity commands', () => {
  it('need cluster version 4, and keep their stored bytes', () => {
    const { world, points } = open(3)
    const details = { label: 'l', scope: 's', parent: 'one' }
    const story: Body[] = [
      { kind: 'createGroup', name: 'g', ...noChange, attach: ['admin'] },
      { kind: 'addUser', name: 'u', key: [{ id: 'one', ...secret }], policies: [], groups: ['g'] },
      { kind: 'addKey', user: 'u', byUser: 1, key: { id: 'two', ...secret }, details },
      { kind: 'changeKey', id: 'one', change: 'disable', byUser: 0, byKey: '' },
      { kind: 'setUserDisabled', name: 'u', disabled: true },
    ]
    for (const body of story) world.refused(body, 'INCOMPATIBLE_VERSION')
    world.ok({ kind: 'raiseVersion', version: 4 })
    for (const body of story) world.ok(body)
    expect(['4c', '4gg', 'Uu', 'Ktwo'].map((name) => toHex(world.map.get(name)!))).to.deep.equal([
      '01',
      'c0843d01010561646d696e00',
      '01c0843d02036f6e650374776f00000301016701',
      `0175c0843d${'00'.repeat(35)}0f016c017301036f6e65`,
    ])
    // A call that was authorized before its key was disabled.
    world.refused({ kind: 'addKey', user: 'u', byUser: 1, key: { id: 'late', ...secret }, details }, 'UNAUTHENTICATED')
    world.map.delete('4gg')
    expect(points.policiesOf(points.user('u')!)[0]?.statements[0]?.effect, 'a lost group').to.equal('Deny')
  })

  it('keep their references, and change no right of a key without a new epoch (identity rule 5)', () => {
    const { world, points, namesOf } = open(4)
    const random = new Prng(48)
    const one = (prefix: string, count = 3): string => `${prefix}${random.below(count)}`
    const some = (prefix: string): string[] => (random.chance(0.4) ? [one(prefix)] : [])
    const key = () => ({ id: one('key', 24), ...secret })
    const addKey = (): Body => {
      const user = one('user')
      return { kind: 'addKey', user, byUser: 0, key: key(), details: { parent: points.user(user)?.keys.at(-1) } }
    }
    const changes = ['revoke', 'revoke-alone', 'disable', 'enable'] as const
    const makers: (() => Body)[] = [
      addKey,
      addKey,
      addKey,
      () => ({ kind: 'addUser', name: one('user'), key: [key()], policies: some('p'), groups: some('g') }),
      () => ({ kind: 'deleteUser', name: one('user', 12) }),
      () => ({ kind: 'setUserDisabled', name: one('user'), disabled: random.chance(0.5) }),
      () => ({ kind: 'changeKey', id: key().id, change: pick(random, changes), byUser: 0, byKey: key().id }),
      () => ({ kind: 'createGroup', name: one('g'), ...noChange, attach: some('p'), addUsers: some('user') }),
      () => ({ kind: 'changeGroup', name: one('g'), ...noChange, attach: some('p'), removeUsers: some('user') }),
      () => ({ kind: 'changeGroup', name: one('g'), ...noChange, detach: some('p'), addUsers: some('user') }),
      () => ({ kind: 'deleteGroup', name: one('g') }),
      () => ({ kind: 'putPolicy', name: one('p'), document: '{}' }),
      () => ({ kind: 'deletePolicy', name: one('p') }),
    ]
    const rightsOf = (id: string): string => {
      const user = points.user(points.accessKey(id)?.user ?? '')
      return JSON.stringify([
        points.accessKey(id)?.disabledBy,
        user?.disabled,
        user?.groups,
        user && points.rightsOf(user),
      ])
    }
    const times = (count: number, name: string): string[] => Array.from({ length: count }, () => name)
    let cascades = 0
    for (let round = 0; round < 2_000; round++) {
      const [{ epoch }, ids, body] = [points.access(), namesOf('K'), pick(random, makers)()]
      const before = ids.map(rightsOf)
      world.run(body)
      if (points.access().epoch === epoch) expect(ids.map(rightsOf), body.kind).to.deep.equal(before)
      if (body.kind === 'changeKey' && namesOf('K').length < ids.length - 1) cascades++
      const users = namesOf('U').map((name) => points.user(name)!)
      const groups = namesOf('4g').map((name) => ({ name, ...points.group(name)! }))
      expect(users.flatMap((user) => user.groups ?? [])).to.have.members(
        groups.flatMap(({ members, name }) => times(members, name)),
      )
      expect([...users, ...groups].flatMap(({ policies }) => policies)).to.have.members(
        namesOf('P').flatMap((name) => times(points.policy(name)!.users, name)),
      )
      expect(users.flatMap(({ keys }) => keys)).to.have.members(namesOf('K'))
      for (const { keys } of users) {
        for (const [at, id] of keys.entries())
          expect([undefined, ...keys.slice(0, at)]).to.include(points.accessKey(id)?.parent)
      }
    }
    expect(cascades).to.be.above(2)
  })
})

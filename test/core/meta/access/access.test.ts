/** The commands of cluster version 3: users, keys, policies, grants and security settings. */

import { expect } from 'chai'
import { toHex } from '../../../../src/base/bytes.ts'
import { Prng } from '../../../../src/base/prng.ts'
import { encode } from '../../../../src/base/schema.ts'
import { accessDefault, accessRecord, revocationsRecord } from '../../../../src/core/meta/schema/access-records.ts'
import { type Command, encodeCommand, type NewKey } from '../../../../src/core/meta/schema/commands.ts'
import { keys } from '../../../../src/core/meta/schema/keys.ts'
import { createPoints, type MetaPoints } from '../../../../src/meta/state/queries.ts'
import { accessLimits } from '../../../../src/model/access/rules.ts'
import { id, nameOfKey, World } from '../world.ts'

type Body = Parameters<World['run']>[0]

const [checkA, checkB] = ['a'.repeat(16), 'b'.repeat(16)]

function key(name: string, more: Partial<NewKey> = {}): NewKey {
  const secretHash = new Uint8Array(32).fill(1)
  return { id: name, expiresMs: 0, secretHash, sealedSecret: new Uint8Array(0), masterKeyCheck: '', ...more }
}

const addUser = (name: string, policies: string[] = []): Body => ({
  kind: 'createUser',
  name,
  key: key(`${name}-key`),
  policies,
})
const putPolicy = (name: string, document = '{}'): Body => ({ kind: 'putPolicy', name, document })
const setGrant = (level: ('read' | 'write')[], prefix = ''): Body => ({
  kind: 'setGrant',
  user: 'ann',
  level,
  bucket: 'photos',
  prefix,
})

/** One command of each kind, each with the change of the epoch that it causes in this order. */
const story: readonly (readonly [Body, number])[] = [
  [addUser('ann'), 0],
  [{ kind: 'createKey', user: 'ann', key: key('second') }, 0],
  [putPolicy('p'), 0],
  [{ kind: 'attachPolicy', policy: 'p', user: 'ann' }, 1],
  [putPolicy('p', '{ }'), 1],
  [{ kind: 'detachPolicy', policy: 'p', user: 'ann' }, 1],
  [{ kind: 'deletePolicy', name: 'p' }, 0],
  [setGrant(['write']), 1],
  [setGrant(['read']), 1],
  [setGrant([]), 1],
  [{ kind: 'revokeKey', id: 'second' }, 1],
  [{ kind: 'deleteUser', name: 'ann' }, 1],
  [{ kind: 'setSecurityMode', required: true }, 1],
  [{ kind: 'revokeCertificate', role: 'meta', node: 'm1' }, 1],
  [{ kind: 'grantOwnedLease', ttlMs: 1, owner: 'user:1' }, 0],
]

describe('access commands', () => {
  let world: World
  let points: MetaPoints
  const found = (version: number): void => {
    world = World.founded(2, version)
    points = createPoints((at) => world.getSync(at))
  }
  const records = (): Map<string, Uint8Array> =>
    new Map([...world.map].filter(([name]) => 'XUKPVO'.includes(name.charAt(0))))
  const inSession = (sequence: number, body: Body): Body => {
    const encoded = encodeCommand({ ...body, nowMs: 0 } as Command)
    return { kind: 'inSession', session: id(7), sequence, lowest: 1, body: encoded }
  }
  beforeEach(() => found(3))

  it('need cluster version 3, below which no older command writes their records', () => {
    found(2)
    for (const [body] of story) world.refused(body, 'INCOMPATIBLE_VERSION')
    world.refused({ kind: 'recordMasterKey', check: checkA, replaces: '' }, 'INCOMPATIBLE_VERSION')
    world.ok({ kind: 'remove', node: 'n1', disk: 0 })
    world.ok({ kind: 'recovered', incarnation: 5 })
    expect(records().size).to.equal(0)
    world.ok({ kind: 'raiseVersion', version: 3 })
    world.ok(addUser('ann'))
  })

  it('raise the epoch whenever a right can change', () => {
    for (const [body, rise] of story) {
      const before = points.access().epoch
      world.ok(body)
      expect(points.access().epoch - before, body.kind).to.equal(rise)
    }
  })

  it('keep their stored bytes', () => {
    world.ok(putPolicy('p'))
    world.ok({
      kind: 'createUser',
      name: 'ann',
      policies: ['p'],
      key: key('kid', { sealedSecret: Uint8Array.of(9), masterKeyCheck: checkA }),
    })
    for (const body of [setGrant(['write'], 'a'), ...story.slice(-3).map(([one]) => one)]) world.ok(body)
    expect(Object.fromEntries([...records()].map(([name, value]) => [name.charAt(0), toHex(value)]))).to.deep.equal({
      X: `030110${'61'.repeat(16)}02010100`,
      U: '01c0843d01036b696401017001010670686f746f730161',
      K: `03616e6ec0843d00${'01'.repeat(32)}010910${'61'.repeat(16)}`,
      P: '027b7d01',
      V: '0100026d31c0843d',
      O: '06757365723a31',
    })
  })

  it('run once in a session, so that a late retry revives nothing', () => {
    world.ok({ kind: 'openSession', session: id(7), ttlMs: 60_000 })
    const replies = story.map(([body], i) => world.ok(inSession(i + 1, body)))
    const after = records()
    for (const [i, [body]] of story.entries()) {
      expect(world.ok(inSession(i + 1, body)), body.kind).to.deep.equal(replies[i])
      expect(records(), body.kind).to.deep.equal(after)
    }
  })

  it('accept a repeated addition without a session, but not another secret under the same name', () => {
    const additions = [addUser('ann'), story[1]![0], putPolicy('p'), story[3]![0], setGrant(['read'])]
    for (const body of additions) world.ok(body)
    const before = records()
    for (const body of additions) world.ok(body)
    expect(records()).to.deep.equal(before)
    const other = key('ann-key', { secretHash: new Uint8Array(32) })
    world.refused({ kind: 'createUser', name: 'ann', key: other, policies: [] }, 'ALREADY_EXISTS')
    world.refused({ kind: 'createKey', user: 'ann', key: other }, 'ALREADY_EXISTS')
    world.refused({ kind: 'createUser', name: 'bob', key: key('ann-key'), policies: [] }, 'ALREADY_EXISTS')
  })

  it('give a user that is added again a new number and nothing of the old one', () => {
    world.ok(addUser('ann', ['admin']))
    world.ok(setGrant(['read']))
    world.ok({ kind: 'deleteUser', name: 'ann' })
    expect(points.accessKey('ann-key')).to.equal(undefined)
    world.ok(addUser('ann'))
    expect(points.user('ann')).to.deep.include({ number: 2, policies: [], grants: [] })
  })

  it('refuse what is missing, built in, in use, swapped or already expired', () => {
    world.refused(addUser('ann', ['nothing']), 'NOT_FOUND')
    world.refused(addUser('a/*'), 'INVALID_ARGUMENT')
    world.refused(putPolicy('admin'), 'INVALID_ARGUMENT')
    world.refused({ kind: 'deletePolicy', name: 'admin' }, 'INVALID_ARGUMENT')
    world.ok(putPolicy('p'))
    world.ok(addUser('ann', ['p']))
    world.refused({ kind: 'deletePolicy', name: 'p' }, 'CONDITION_FAILED')
    world.refused({ kind: 'detachPolicy', policy: 'admin', user: 'ann' }, 'NOT_FOUND')
    world.refused(setGrant([]), 'NOT_FOUND')
    world.refused({ kind: 'createKey', user: 'ann', key: key('old', { expiresMs: world.nowMs }) }, 'INVALID_ARGUMENT')
    expect(world.refused({ kind: 'attachPolicy', policy: 'ann', user: 'readonly' }, 'NOT_FOUND')).to.match(
      /give the policy first/,
    )
  })

  it('enforce every limit', () => {
    const fill = (count: number, body: (i: number) => Body): void => {
      for (let i = 0; i < count; i++) world.ok(body(i))
      world.refused(body(count), 'QUOTA_EXCEEDED')
    }
    world.ok(addUser('ann'))
    fill(7, (i) => ({ kind: 'createKey', user: 'ann', key: key(`early${i}`) }))
    world.refused(addUser('ann@example.org'), 'INVALID_ARGUMENT')
    world.ok({ kind: 'raiseVersion', version: 4 })
    fill(accessLimits.keysOfUserMax - 8, (i) => ({ kind: 'createKey', user: 'ann', key: key(`key${i}`) }))
    fill(accessLimits.grantsOfUserMax, (i) => setGrant(['read'], `${i}`))
    world.ok(setGrant(['write'], '0'))
    fill(accessLimits.policiesMax, (i) => putPolicy(`p${i}`))
    fill(accessLimits.policiesOfUserMax, (i) => ({ kind: 'attachPolicy', policy: `p${i}`, user: 'ann' }))
    world.refused(putPolicy('p0', ' '.repeat(accessLimits.policyBytesMax + 1)), 'INVALID_ARGUMENT')
    world.refused(setGrant(['read'], 'x'.repeat(1025)), 'INVALID_ARGUMENT')

    found(3)
    const revocation = { role: 'gateway', revokedMs: 1 } as const
    const revoked = Array.from({ length: accessLimits.revokedCertificatesMax - 1 }, (_, i) => ({
      ...revocation,
      node: `old${i}`,
    }))
    world.map.set(nameOfKey(keys.revocations()), encode(revocationsRecord, revoked))
    world.map.set(nameOfKey(keys.access()), encode(accessRecord, { ...accessDefault, users: 9_999 }))
    fill(1, (i) => addUser(`user${i}`))
    world.ok({ kind: 'raiseVersion', version: 4 })
    world.ok(addUser('one-more'))
    fill(1, (i) => ({ kind: 'revokeCertificate', role: 'gateway', node: `g${i}` }))
    world.ok({ kind: 'remove', node: 'n1', disk: 0 })
  })

  it('revoke the certificates of a removed storage node', () => {
    world.ok({ kind: 'remove', node: 'n1', disk: 0 })
    expect([points.revokedMs('storage', 'n1'), points.revokedMs('meta', 'n1')]).to.deep.equal([world.nowMs, undefined])
    expect(points.access().epoch).to.equal(1)
    world.nowMs += 5
    world.ok({ kind: 'revokeCertificate', role: 'storage', node: 'n1' })
    expect(points.revocations()).to.deep.equal([{ role: 'storage', node: 'n1', revokedMs: world.nowMs }])
  })

  it('keep the owner of a lease as long as the lease', () => {
    const lease = world.cluster().nextChunk
    expect(world.ok({ kind: 'grantOwnedLease', ttlMs: 1000, owner: 'user:1' })).to.include({ kind: 'lease', id: lease })
    expect([points.leaseOwner(lease), points.leaseOwner(world.lease())]).to.deep.equal(['user:1', undefined])
    world.ok({ kind: 'expireLease', id: lease })
    world.ok({ kind: 'forgetLease', id: lease })
    expect(records().size).to.equal(0)
  })

  it('record one master key, and replace it only when the old one is named', () => {
    world.ok({ kind: 'recordMasterKey', check: checkA, replaces: '' })
    world.refused({ kind: 'recordMasterKey', check: checkB, replaces: '' }, 'CONFLICT')
    world.refused(
      { kind: 'createUser', name: 'ann', key: key('kid', { masterKeyCheck: checkB }), policies: [] },
      'CONFLICT',
    )
    world.ok({ kind: 'recordMasterKey', check: checkB, replaces: checkA })
    expect(points.access()).to.include({ masterKeyCheck: checkB, epoch: 1 })
  })

  it('skip the epochs and user numbers that lost members may have used', () => {
    world.ok({ kind: 'recovered', incarnation: 5 })
    expect(points.access()).to.include({ epoch: 2 ** 32, nextUser: 2 ** 32 + 1 })
  })

  it('leave a user with an unreadable policy no rights', () => {
    world.ok(putPolicy('newer', '{"Future": 1}'))
    world.ok(addUser('ann', ['newer']))
    const [statement] = points.policiesOf(points.user('ann')!).flatMap(({ statements }) => statements)
    expect(statement?.source).to.include({ Effect: 'Deny', Action: '*', Resource: '*' })
  })

  it('keep counts and references consistent under random commands', () => {
    const random = new Prng(8)
    const one = (prefix: string): string => `${prefix}${random.below(4)}`
    const makers: (() => Body)[] = [
      () => ({
        kind: 'createUser',
        name: one('user'),
        key: key(one('key')),
        policies: [one('p'), one('p')].slice(random.below(3)),
      }),
      () => ({ kind: 'deleteUser', name: one('user') }),
      () => ({ kind: 'createKey', user: one('user'), key: key(one('key')) }),
      () => ({ kind: 'revokeKey', id: one('key') }),
      () => putPolicy(one('p'), one('')),
      () => ({ kind: 'deletePolicy', name: one('p') }),
      () => ({ kind: 'attachPolicy', policy: one('p'), user: one('user') }),
      () => ({ kind: 'detachPolicy', policy: one('p'), user: one('user') }),
    ]
    const namesOf = (prefix: string): string[] =>
      [...records().keys()].filter((name) => name.startsWith(prefix)).map((name) => name.slice(1))
    for (let round = 0; round < 1500; round++) {
      world.run(makers[random.below(makers.length)]!())
      const users = namesOf('U').map((name) => ({ name, ...points.user(name)! }))
      expect(points.access()).to.include({ users: users.length, policies: namesOf('P').length })
      expect(users.flatMap((user) => user.keys.map((kid) => `${kid} ${user.name}`))).to.have.members(
        namesOf('K').map((kid) => `${kid} ${points.accessKey(kid)?.user}`),
      )
      expect(users.flatMap((user) => user.policies)).to.have.members(
        namesOf('P').flatMap((name) => Array.from({ length: points.policy(name)!.users }, () => name)),
      )
    }
    expect(points.access().nextUser).to.be.above(20)
  })
})

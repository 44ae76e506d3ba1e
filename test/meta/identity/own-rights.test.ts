/** What a caller learns about its own rights and folders, and who may preview lifecycle rules. */

import { expect } from 'chai'
import type { PossibleRequest } from '../../../src/sdk/api/access-types.ts'
import { allow, deny } from '../../core/auth/kit.ts'
import { type Actor, outcome, Team } from './kit.ts'

describe("a caller's own rights", () => {
  let team: Team
  let admin: Actor

  beforeEach(async () => {
    team = await Team.open()
    admin = team.admin
    await admin.client.call('createBucket', { name: 'home', commitId: 'cd'.repeat(16) })
  })

  async function userWith(name: string, ...Statement: object[]): Promise<Actor> {
    await admin.policies.put(name, { Version: '2012-10-17', Statement })
    return team.user(name, name)
  }

  const placesOf = async (actor: Actor): Promise<string[]> =>
    (await actor.folders()).map(({ bucket, prefix }) => `${bucket}/${prefix}`)
  const listing = (...prefixes: string[]): object =>
    allow('s3:ListBucket', 'home', { Condition: { StringLike: { 's3:prefix': prefixes } } })
  const onHome = (action: string, key: string, more: object = {}): PossibleRequest => ({
    action: `s3:${action}`,
    bucket: 'home',
    key,
    ...more,
  })

  it('finds the folders of a grant, a group, a limited key and a session, and no others', async () => {
    const [ann, bob] = [await team.user('ann'), await team.user('bob')]
    expect(await placesOf(ann)).to.deep.equal([])
    await admin.grant('ann', 'write', 'home/ann/')
    await admin.grant('ann', 'read', 'home/ann/old/')
    await admin.groups.add('dev', { users: ['bob'] })
    await admin.groups.change('dev', { grants: [{ level: 'read', place: 'home/a*b/' }] })
    const narrow = [allow('s3:GetObject', 'home/ci/*'), listing('ci/*')]
    const actors = [ann, bob, await team.childOf(admin, ...narrow), await team.sessionOf(admin, ...narrow), admin]
    expect(await Promise.all(actors.map(placesOf))).to.deep.equal([
      ['home/ann/'],
      ['home/a*b/'],
      ['home/ci/'],
      ['home/ci/'],
      ['home/', 'photos/', 'secrets/'],
    ])
  })

  it('resolves the variables of a user and of a login, and passes over folders that only lead there', async () => {
    const ann = await userWith(
      'ann',
      allow('s3:*', 'home/u/${aws:username}/*'),
      listing('', 'u/', 'u/${aws:username}/*'),
    )
    expect(await placesOf(ann)).to.deep.equal(['home/u/ann/'])
    await admin.policies.put('sso', { Version: '2012-10-17', Statement: allow('s3:*', 'home/${jwt:sub}/*') })
    await admin.groups.add('staff', { policies: ['sso'] })
    await team.user('eve')
    await team.putRole('console')
    expect(await placesOf(team.login('eve', ['staff'], true))).to.deep.equal(['home/photos/'])
  })

  it("shows of a bucket's policy only what it gives to the caller", async () => {
    const [ann, bob] = [await team.user('ann'), await team.user('bob')]
    const Statement = ['ann', 'admin'].map((AWS) => allow('s3:PutObject', `home/for-${AWS}/*`, { Principal: { AWS } }))
    const change = JSON.stringify({ policy: JSON.stringify({ Statement }) })
    await admin.client.call('configureBucket', { name: 'home', change })
    expect([await placesOf(ann), await placesOf(bob)]).to.deep.equal([['home/for-ann/'], []])
  })

  it('lets nobody spell out a name that a bucket policy opens to everyone', async () => {
    const ann = await userWith('ann', allow('s3:ListAllMyBuckets', '*'))
    const Principal = '*'
    const Statement = [
      allow(['s3:GetObject', 's3:PutObject'], 'home/link-9f3a/*', { Principal }),
      deny('s3:DeleteObject', 'home/link-9f3a/*', { Principal }),
      allow('s3:PutObject', 'home/u/${aws:username}/*', { Principal }),
    ]
    const change = JSON.stringify({ policy: JSON.stringify({ Statement }) })
    await admin.client.call('configureBucket', { name: 'home', change })
    const guesses = ['link-8', 'link-9', 'link-9f3a/'].map((key) => onHome('GetObject', key, { isPrefix: true }))
    expect([await ann.may(guesses), await placesOf(ann)]).to.deep.equal([[false, false, true], ['home/u/ann/']])
  })

  it('names no bucket that a wildcard reaches to a user who may not list buckets', async () => {
    const ann = await userWith(
      'ann',
      allow('s3:*', 'home/ann/*'),
      allow('s3:PutObject', 's*'),
      deny('s3:ListAllMyBuckets'),
    )
    expect(await placesOf(ann)).to.deep.equal(['home/ann/'])
  })

  it('answers for keys, prefixes, listings and buckets as the real calls decide', async () => {
    const ann = await userWith(
      'ann',
      allow('s3:*', 'home/ann/*'),
      listing('ann/*'),
      deny('s3:DeleteObject', 'home/ann/keep/*'),
    )
    const cases: [PossibleRequest, boolean][] = [
      [onHome('GetObject', 'ann/a'), true],
      [onHome('GetObject', 'bob/a'), false],
      [onHome('PutObject', '', { isPrefix: true }), true],
      [onHome('PutObject', 'bob/', { isPrefix: true }), false],
      [onHome('DeleteObject', 'ann/keep/a'), false],
      [onHome('DeleteObject', 'ann/keep/', { isPrefix: true }), false],
      [onHome('DeleteObject', 'ann/', { isPrefix: true }), true],
      [onHome('ListBucket', 'ann/', { delimiter: '/' }), true],
      [onHome('ListBucket', '', { delimiter: '/' }), false],
      [onHome('PutBucketPolicy', ''), false],
      [{ action: 's3:CreateBucket', bucket: '' }, false],
    ]
    const requests = cases.map(([request]) => request)
    expect(await ann.may(requests)).to.deep.equal(cases.map(([, isAllowed]) => isAllowed))
    expect(await admin.may(requests)).to.deep.equal(cases.map(() => true))
    expect(await outcome(ann.policies.check('admin', 's3:GetObject', 'home/a'))).to.equal('PERMISSION_DENIED')
  })

  it('refuses malformed and overlong questions', async () => {
    for (const requests of [
      [{ action: 'holdfast:Monitor', bucket: 'home' }],
      [{ action: 's3:GetObject', bucket: 'home/ann' }],
      [onHome('GetObject', 'k'.repeat(2000))],
      Array.from({ length: 1001 }, () => onHome('GetObject', 'k')),
    ]) {
      expect(await outcome(admin.client.call('checkPolicy', { own: { requests } }))).to.equal('INVALID_ARGUMENT')
    }
  })

  it('previews lifecycle rules only for a caller who may list what they select, and read its tags', async () => {
    const ann = await userWith('ann', allow('s3:*LifecycleConfiguration', 'home'), listing('ann/*'))
    const preview = (filter: object): Promise<string> => {
      const change = JSON.stringify({ lifecycle: [{ id: 'a', enabled: true, filter, expireDays: 1 }] })
      const calls = [{ configureBucket: { name: 'home', change } }]
      return outcome(ann.client.call('batch', { calls, dryRun: true, previewBucket: 'home' }))
    }
    expect(await preview({ prefix: 'bob/' })).to.equal('PERMISSION_DENIED')
    expect(await preview({ prefix: 'ann/', tags: { a: 'b' } })).to.equal('PERMISSION_DENIED')
    expect(await preview({ prefix: 'ann/' })).not.to.equal('PERMISSION_DENIED')
  })
})

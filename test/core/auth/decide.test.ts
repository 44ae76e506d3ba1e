/** Bucket policies, ownership and ACLs in the one decision function. */

import { expect } from 'chai'
import { parseBucketPolicy, parseStoredBucketPolicy } from '../../../src/core/auth/bucket-policy.ts'
import { builtInPolicy } from '../../../src/core/auth/built-in.ts'
import { decide, type ObjectFacts, seesBucket, type Subject } from '../../../src/core/auth/decide.ts'
import type { BucketRules } from '../../../src/core/auth/ownership.ts'
import type { AclGrant } from '../../../src/model/objects/attributes.ts'
import { allow, arn, deny, policyOf } from './kit.ts'

const [ann, bob] = [
  { name: 'ann', number: 1 },
  { name: 'bob', number: 2 },
]
const [owner, other, nobody]: [Subject, Subject, Subject] = [
  { user: ann, policies: [] },
  { user: bob, policies: [] },
  { user: undefined, policies: [] },
]
const all = { Principal: '*' }
const noBlock = {
  blockPublicAcls: false,
  ignorePublicAcls: false,
  blockPublicPolicy: false,
  restrictPublicBuckets: false,
}

const parse = (...Statement: object[]) => parseBucketPolicy('pix', JSON.stringify({ Statement }))
const withPolicy = (...statements: object[]): BucketRules => ({ owner: ann, policy: parse(...statements) })
const grant = (grantee: AclGrant['grantee'], permission: AclGrant['permission']) => [{ grantee, permission }]

function may(subject: Subject, name: string, bucket: BucketRules, object?: ObjectFacts): boolean {
  const resource = arn(name.includes('Bucket') ? 'pix' : 'pix/k')
  return decide(subject, { action: `s3:${name}`, resource, context: {} }, { bucket, object: () => object })
}

describe('bucket policies', () => {
  it('reads every form of a principal', () => {
    const forms = ['bob', { AWS: 'bob' }, { AWS: ['x', 'arn:aws:iam::123:user/team/bob'] }, { CanonicalUser: 'bob' }]
    for (const Principal of [...forms, { AWS: 'arn:aws:iam::bob:root' }]) {
      const bucket = { policy: parse(allow('s3:GetObject', 'pix/*', { Principal })) }
      expect([other, owner, nobody].map((one) => may(one, 'GetObject', bucket))).to.deep.equal([true, false, false])
    }
  })

  it('refuses what it would not honor', () => {
    for (const [statement, reason] of [
      [allow('s3:GetObject', 'pix/*'), 'exactly one of Principal'],
      [allow('s3:GetObject', 'pix/*', { NotPrincipal: 'bob' }), 'NotPrincipal needs'],
      [deny('s3:GetObject', 'pix/*', { Principal: { Service: 'x' } }), 'not supported'],
      [allow('s3:GetObject', 'pix/*', { Principal: { AWS: 'arn:aws:iam:::user/*' } }), 'is unknown'],
      [allow('s3:GetObject', 'pixel/*', all), 'outside the bucket'],
      [allow('holdfast:Backup', '*', all), 'only name s3:'],
    ] as const) {
      expect(() => parse(statement)).to.throw(reason)
    }
  })

  it('counts a policy as public unless it fixes the users or a narrow network', () => {
    const isPublic = (more: object): boolean => parse(allow('s3:GetObject', 'pix/*', { ...all, ...more })).isPublic
    const from = (range: string, operator = 'IpAddress') => ({ Condition: { [operator]: { 'aws:SourceIp': range } } })
    const named = (name: string) => ({ Condition: { StringLike: { 'aws:username': name } } })
    const open = [{}, from('0.0.0.0/1'), from('::ffff:0.0.0.0/96'), from('10.0.0.0/8', 'NotIpAddress'), named('b*')]
    expect(open.map(isPublic)).to.not.include(false)
    expect([{ Principal: 'bob' }, from('10.0.0.0/8'), named('bob')].map(isPublic)).to.not.include(true)
  })

  it('lets a Deny win over ownership, ACLs and the policies of users', () => {
    const bucket = { ...withPolicy(deny('s3:ListBucket', 'pix', all)), acl: grant('AllUsers', 'READ') }
    const admin = { user: bob, policies: [builtInPolicy('admin')] }
    for (const subject of [owner, admin, nobody]) expect(may(subject, 'ListBucket', bucket)).to.equal(false)
    expect(may({ user: ann, policies: [policyOf(deny('s3:*'))] }, 'ListBucket', { owner: ann })).to.equal(false)
  })

  it('denies everyone but the principals of NotPrincipal', () => {
    const bucket = { ...withPolicy(deny('s3:*', '*', { NotPrincipal: 'bob' })), acl: grant('AllUsers', 'READ') }
    expect([other, owner, nobody].map((one) => may(one, 'ListBucket', bucket))).to.deep.equal([true, false, false])
  })

  it('lets the owner and an administrator replace a policy that denies everything or cannot be read', () => {
    const bucket = { owner: ann, policy: parseStoredBucketPolicy('pix', '{"Future":1}') }
    const as = (name: 'admin' | 'readwrite'): Subject => ({ user: bob, policies: [builtInPolicy(name)] })
    const answers = [owner, as('admin'), as('readwrite')].map((one) => may(one, 'PutBucketPolicy', bucket))
    expect(answers).to.deep.equal([true, true, false])
    expect(may(owner, 'GetObject', bucket, {})).to.equal(false)
  })

  it('tests the tags of the existing object', () => {
    const Condition = { StringEquals: { 's3:ExistingObjectTag/level': 'open' } }
    const bucket = withPolicy(allow('s3:GetObject', 'pix/*', { ...all, Condition }))
    expect(may(other, 'GetObject', bucket, { tags: { level: 'open' } })).to.equal(true)
    expect(may(other, 'GetObject', bucket, { tags: { level: 'closed' } })).to.equal(false)
  })
})

describe('ownership and ACLs', () => {
  it('gives a re-created user nothing', () => {
    const again = { user: { name: 'ann', number: 9 }, policies: [] }
    expect(may(again, 'ListBucket', { owner: ann, acl: grant(ann, 'FULL_CONTROL') })).to.equal(false)
    expect(may(nobody, 'ListBucket', {})).to.equal(false)
  })

  it("reads objects by their own ACL, and writes them by the bucket's", () => {
    const bucket = { owner: ann, acl: grant('AuthenticatedUsers', 'FULL_CONTROL') }
    expect(may(other, 'GetObject', bucket, {})).to.equal(false)
    expect(may(other, 'PutObjectAcl', bucket, {})).to.equal(false)
    expect(may(other, 'PutBucketPolicy', bucket)).to.equal(false)
    expect([other, nobody].map((one) => may(one, 'PutObject', bucket))).to.deep.equal([true, false])
    const open = { acl: grant('AllUsers', 'FULL_CONTROL') }
    expect(['GetObject', 'PutObject'].map((one) => may(nobody, one, { owner: ann }, open))).to.deep.equal([true, false])
  })

  it('gives an object to its writer only while the bucket lets that user put', () => {
    const object = { owner: bob, acl: grant(bob, 'FULL_CONTROL') }
    const readers = (bucket: BucketRules) => [owner, other].map((one) => may(one, 'GetObject', bucket, object))
    const shared = { owner: ann, acl: grant(bob, 'WRITE') }
    expect(readers(shared)).to.deep.equal([false, true])
    expect(readers({ owner: ann })).to.deep.equal([true, false])
    expect(readers({ ...shared, ownership: 'BucketOwnerEnforced' })).to.deep.equal([true, false])
  })

  it('ignores public ACLs and policies if the public access block says so', () => {
    const bucket = { ...withPolicy(allow('s3:GetObject', 'pix/*', all)), acl: grant('AllUsers', 'READ') }
    const rights = (block: object) =>
      ['ListBucket', 'GetObject'].map((one) =>
        may(nobody, one, { ...bucket, publicAccessBlock: { ...noBlock, ...block } }),
      )
    expect(rights({})).to.deep.equal([true, true])
    expect(rights({ ignorePublicAcls: true })).to.deep.equal([false, true])
    expect(rights({ restrictPublicBuckets: true })).to.deep.equal([true, false])
  })

  it('shows a bucket to its owner and to users that it names, but not to everyone (security rule 4)', () => {
    const sees = (bucket: BucketRules) =>
      seesBucket({ user: bob, policies: [builtInPolicy('ownbuckets')] }, 'pix', bucket, {})
    const named = [{ owner: bob }, { acl: grant(bob, 'READ') }, withPolicy(allow('s3:*', '*', { Principal: 'bob' }))]
    expect(named.map(sees)).to.not.include(false)
    expect([{}, { acl: grant('AllUsers', 'READ') }, withPolicy(allow('s3:*', '*', all))].map(sees)).to.not.include(true)
  })
})

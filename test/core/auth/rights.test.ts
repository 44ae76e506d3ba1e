/** Built-in policies, grants, and the questions about all requests of a user. */

import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import { builtInPolicy, grantPolicy } from '../../../src/core/auth/built-in.ts'
import type { Policy } from '../../../src/core/auth/policy.ts'
import { mayPutAnywhere, maySeeBucket } from '../../../src/core/auth/reach.ts'
import { builtInPolicyNames, type GrantLevel } from '../../../src/model/access/rules.ts'
import { clusterActions } from '../../../src/model/access/actions.ts'
import { allow, allows, arn, deny, pick, policyOf, textOf } from './kit.ts'

const dataActions = [
  'ListAllMyBuckets',
  'CreateBucket',
  'DeleteBucket',
  'ListBucket',
  'GetObject',
  'PutObject',
  'DeleteObject',
].map((name) => `s3:${name}`)
const actions = [...dataActions, ...Object.keys(clusterActions)]
const grant = (level: GrantLevel, prefix = ''): Policy => grantPolicy({ level, bucket: 'photos', prefix })

/** The short names of what the policy allows on `bucket` and its key `a/x`. */
function rightsOf(policy: Policy, bucket = 'photos'): string {
  const placeOf = (action: string): string =>
    action.endsWith('Object') ? `${bucket}/a/x` : action.endsWith('Bucket') ? bucket : '*'
  const allowed = actions.filter((action) => allows(policy, action, placeOf(action), { 's3:prefix': 'a/' }))
  return allowed.map((action) => action.split(':')[1]).join(' ')
}

describe('built-in policies and grants', () => {
  it('gives each built-in policy exactly its actions', () => {
    const data = 'ListAllMyBuckets CreateBucket DeleteBucket ListBucket GetObject PutObject DeleteObject'
    expect(Object.fromEntries(builtInPolicyNames.map((name) => [name, rightsOf(builtInPolicy(name))]))).to.deep.equal({
      admin: actions.map((action) => action.split(':')[1]).join(' '),
      monitor: 'Monitor',
      operator: 'Monitor Operate Membership',
      ownbuckets: 'CreateBucket',
      readonly: 'ListAllMyBuckets ListBucket GetObject',
      readwrite: data,
      writeonly: 'PutObject',
    })
  })

  it('gives each level its actions on one bucket only', () => {
    const write = 'ListBucket GetObject PutObject DeleteObject'
    expect(rightsOf(grant('read'))).to.equal('ListBucket GetObject')
    expect(rightsOf(grant('write'))).to.equal(write)
    expect(rightsOf(grant('full'))).to.equal(`CreateBucket DeleteBucket ${write}`)
    expect(rightsOf(grant('full', 'a/'))).to.equal(write)
    expect(rightsOf(grant('full'), 'photos2')).to.equal('')
  })

  it('limits gets and listings to the prefix, whatever characters it has', () => {
    const random = new Prng(5)
    const pieces = ['a', '/', '*', '?', '$', '{', '}', '${aws:username}', '"', '\\']
    for (let round = 0; round < 2000; round++) {
      const prefix = textOf(random, pieces, 3)
      const key = (random.chance(0.5) ? prefix : '') + textOf(random, [...pieces, 'ann'], 3)
      const policy = grant('read', prefix)
      const context = { 'aws:username': 'ann', 's3:prefix': key }
      const decisions = [
        allows(policy, 's3:GetObject', `photos/${key}`, context),
        allows(policy, 's3:ListBucket', 'photos', context),
      ]
      expect(decisions, `${prefix} and ${key}`).to.deep.equal([key.startsWith(prefix), key.startsWith(prefix)])
    }
    expect(allows(grant('read', 'a/'), 's3:ListBucket', 'photos')).to.equal(false)
  })
})

describe('what a user can reach', () => {
  const outside = { Condition: { NotIpAddress: { 'aws:SourceIp': '10.0.0.0/8' } } }

  it('knows who may put somewhere', () => {
    const may = (policy: Policy, from = '10.0.0.1'): boolean => mayPutAnywhere([policy], { 'aws:SourceIp': from })
    expect(builtInPolicyNames.filter((name) => may(builtInPolicy(name)))).to.deep.equal([
      'admin',
      'readwrite',
      'writeonly',
    ])
    expect([may(grant('read')), may(grant('write', 'a/'))]).to.deep.equal([false, true])
    expect(may(policyOf(allow('s3:*', 'photos')))).to.equal(false)
    expect(may(policyOf(allow('s3:*', 'photos/one')))).to.equal(true)
    expect(may(policyOf(allow('s3:*', 'photos/a/*'), deny('s3:Put*', 'photos/*')))).to.equal(false)
    const office = policyOf(allow('s3:*'), deny('*', '*', outside))
    expect([may(office), may(office, '192.0.2.1')]).to.deep.equal([true, false])
  })

  it('shows only the names of buckets in which the user has a right (security rule 4)', () => {
    const seen = (policy: Policy): string =>
      ['photo', 'photos', 'photos2', 'vault'].filter((bucket) => maySeeBucket([policy], bucket, {})).join(' ')
    expect(builtInPolicyNames.filter((name) => seen(builtInPolicy(name)) !== '')).to.deep.equal([
      'admin',
      'readonly',
      'readwrite',
    ])
    expect(seen(grant('read', 'a/'))).to.equal('photos')
    expect(seen(policyOf(allow('s3:PutObject', 'photos/in/*')))).to.equal('photos')
    expect(seen(policyOf(allow('s3:CreateBucket', 'photos')))).to.equal('photos')
    expect(seen(policyOf(allow('s3:GetObject', 'photos*')))).to.equal('photos photos2')
    expect(seen(policyOf(allow('s3:ListAllMyBuckets')))).to.equal('photo photos photos2 vault')
    expect(seen(policyOf(allow('s3:*'), deny('s3:*', 'vault'), deny('s3:*', 'vault/*')))).to.equal(
      'photo photos photos2',
    )
  })

  it('never refuses a user for whom some request is allowed', () => {
    const random = new Prng(6)
    const keys = ['a', 'b', 'aa', 'ab', 'a/a', 'a/b', 'b/a', 'aaa']
    const statement = (): object => ({
      Effect: pick(random, ['Allow', 'Allow', 'Deny']),
      Action: pick(random, ['s3:*', 's3:PutObject', 's3:GetObject']),
      [pick(random, ['Resource', 'Resource', 'NotResource'])]: arn(
        pick(random, ['a', 'ab', 'a*', '?']) + textOf(random, ['/', '/', 'a', 'b', '*', '?'], 3),
      ),
    })
    let refused = 0
    for (let round = 0; round < 1500; round++) {
      const statements = Array.from({ length: 1 + random.below(3) }, statement)
      const policy = policyOf(...statements)
      const can = (action: string, bucket: string): boolean =>
        keys.some((key) => allows(policy, action, `${bucket}/${key}`))
      const about = JSON.stringify(statements)
      if (!mayPutAnywhere([policy], {})) {
        refused++
        expect(
          ['a', 'b', 'ab'].some((bucket) => can('s3:PutObject', bucket)),
          about,
        ).to.equal(false)
      }
      if (!maySeeBucket([policy], 'ab', {})) expect(can('s3:GetObject', 'ab'), about).to.equal(false)
    }
    expect(refused).to.be.within(200, 1300)
  })
})

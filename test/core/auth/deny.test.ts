/** What a Deny covers beyond the request as it was sent, and which Deny statements can never apply. */

import { expect } from 'chai'
import { parseStoredBucketPolicy } from '../../../src/core/auth/bucket-policy.ts'
import { builtInPolicy } from '../../../src/core/auth/built-in.ts'
import { decide } from '../../../src/core/auth/decide.ts'
import { ineffectiveDenies, refuseIneffective } from '../../../src/core/auth/deny/ineffective.ts'
import { impliedBySettings, subscribedRules } from '../../../src/core/auth/deny/setting-effects.ts'
import { needsVersionFour } from '../../../src/core/auth/policy.ts'
import type { AccessRequest } from '../../../src/core/auth/request.ts'
import { readHead } from '../../../src/core/s3/request/head.ts'
import { allow, allows, arn, deny, policyOf } from './kit.ts'

const [ann, bob] = [
  { name: 'ann', number: 1 },
  { name: 'bob', number: 2 },
]
const policies = [builtInPolicy('readwrite')]
const when = (operator: string, key: string, value: unknown): object => ({
  Condition: { [operator]: { [key]: value } },
})
const bucketPolicy = (...statements: object[]) =>
  parseStoredBucketPolicy('pix', JSON.stringify({ Statement: statements.map((one) => ({ Principal: '*', ...one })) }))

function passes(statement: object, action: string, request: Partial<AccessRequest> = {}): boolean {
  const subject = { user: bob, policies: [...policies, policyOf(statement)] }
  return decide(subject, { action, resource: arn('pix/k'), context: {}, ...request }, {})
}

describe('a Deny (security rule 11)', () => {
  it('covers the action on a version, unless NotAction exempts it or an old version is deleted', () => {
    expect(passes(deny('s3:GetObject'), 's3:GetObjectVersion')).to.equal(false)
    expect(passes({ Effect: 'Deny', NotAction: 's3:GetObjectVersion', Resource: '*' }, 's3:GetObjectVersion')).to.equal(
      true,
    )
    const removes = (id: string): boolean =>
      passes(deny('s3:DeleteObject'), 's3:DeleteObjectVersion', {
        context: { 's3:VersionId': id },
        effect: { removesOldVersion: true },
      })
    expect(['1', 'null'].map(removes)).to.deep.equal([true, false])
    expect(allows(policyOf(allow('s3:GetObject')), 's3:GetObjectVersion', 'pix/k')).to.equal(false)
  })

  it("ignores the case of a tag's name, also in a variable", () => {
    const context = { 's3:ExistingObjectTag/Class': 'k' }
    const condition = when('StringEquals', 's3:ExistingObjectTag/class', 'k')
    for (const statement of [deny('s3:*', '*', condition), deny('s3:*', 'pix/${s3:ExistingObjectTag/class}')])
      expect(passes(statement, 's3:GetObject', { context })).to.equal(false)
  })

  it('matches other spellings of a value, but not with a negated operator', () => {
    const request = {
      context: { 's3:x-amz-copy-source': 'a/b' },
      effect: { aliases: { 's3:x-amz-copy-source': ['/a/b'] } },
    }
    const copies = (operator: string, value: string): boolean =>
      passes(deny('s3:*', '*', when(operator, 's3:x-amz-copy-source', value)), 's3:PutObject', request)
    expect([copies('StringEquals', '/a/b'), copies('StringNotEquals', 'a/b')]).to.deep.equal([false, true])
  })

  it('takes the version of TLS only from a trusted proxy, and counts plain text as older than all', () => {
    const newest = (from: string, ...rawHeaders: string[]): number | undefined => {
      const head = readHead(
        { method: 'GET', target: '/', rawHeaders, from, isTls: false },
        { domains: [], isTrustedProxy: (peer) => peer === 'proxy' },
      )
      const context = { 'aws:SecureTransport': String(head.isTls), 's3:TlsVersion': head.tlsVersion }
      return [1.3, 1.2].find((least) =>
        passes(deny('s3:*', '*', when('NumericLessThan', 's3:TlsVersion', least)), 's3:GetObject', { context }),
      )
    }
    const headers = ['X-Forwarded-Proto', 'https', 'X-Forwarded-Tls-Version', 'TLSv1.3']
    expect([
      newest('proxy', ...headers),
      newest('proxy', ...headers.slice(0, 2)),
      newest('client', ...headers),
    ]).to.deep.equal([1.3, 1.2, undefined])
  })

  it('forbids a new lifecycle rule that reaches its objects, except to the owner', () => {
    const bucket = { owner: ann, policy: bucketPolicy(deny('s3:DeleteObject', 'pix/keep/*')) }
    const ruleOn = (prefix: string) => ({ id: 'r', enabled: true, filter: { prefix }, expireDays: 1 })
    const expires = (prefix: string, user = bob): boolean =>
      impliedBySettings(
        'pix',
        { lifecycle: [ruleOn(prefix)] },
        { lifecycle: [ruleOn('keep/old')], notifications: [] },
      ).every((one) => decide({ user, policies }, { context: {}, ...one }, { bucket }))
    expect(['', 'keep/a', 'keep/old', 'tmp/'].filter((prefix) => expires(prefix))).to.deep.equal(['keep/old', 'tmp/'])
    expect(expires('', ann)).to.equal(true)
  })

  it('on listing a folder behind a wildcard forbids each listing that shows its keys', () => {
    const statement = deny('s3:ListBucket', '*', when('StringLike', 's3:prefix', 'home/*/private/*'))
    const prefixes = ['', 'home/', 'home/ann/', 'home/ann/priv', 'home/ann/private/', 'open/']
    const listable = (delimiter: string): string[] =>
      prefixes.filter((prefix) =>
        passes(statement, 's3:ListBucket', {
          context: { 's3:prefix': prefix, 's3:delimiter': delimiter },
          effect: { listsKeys: true },
        }),
      )
    expect(listable('')).to.deep.equal(['open/'])
    expect(listable('/')).to.deep.equal(prefixes.filter((prefix) => prefix !== 'home/ann/private/'))
  })

  it('on an account binds every user that the policy does not name in another account', () => {
    for (const account of ['123456789012', 'arn:aws:iam::123456789012:root']) {
      const policy = bucketPolicy(
        allow('s3:*', '*', { Principal: 'arn:aws:iam::123456789012:user/bob' }),
        allow('s3:*', '*', { Principal: 'arn:aws:iam::999999999999:user/ann' }),
        deny('s3:*', '*', { Principal: account }),
      )
      const request = { action: 's3:GetObject', resource: arn('pix/k'), context: {} }
      expect(
        [ann, bob, { name: 'cy', number: 3 }].filter((user) =>
          decide({ user, policies }, request, { bucket: { policy } }),
        ),
      ).to.deep.equal([ann])
    }
  })
})

describe('the right to subscribe to a webhook', () => {
  it('does not come from owning the bucket, or from a rule that has outlived its webhook', () => {
    const request = { action: 'holdfast:SubscribeWebhook', resource: 'arn:holdfast:sqs:::hook', context: {} }
    expect(decide({ user: ann, policies }, request, { bucket: { owner: ann } })).to.equal(false)
    expect(
      subscribedRules('pix', [{ id: 'r', arn: request.resource, events: [] }], () => '{"subscriptions":[]}'),
    ).to.deep.equal([])
  })

  it('makes a policy unreadable for 0.3 only if the policy names it', () => {
    const statements = [
      allow('holdfast:Sub*'),
      { ...allow('*'), Resource: 'arn:holdfast:sqs:::a' },
      allow('holdfast:*'),
    ]
    expect(statements.map((one) => needsVersionFour(policyOf(one)))).to.deep.equal([true, true, false])
  })
})

describe('a Deny that can never apply (security rule 12)', () => {
  const reasonOf = (statement: object): string | undefined => {
    const policy = bucketPolicy(statement)
    expect(policy.statements[0]?.source['Sid'], 'a stored policy loads').to.equal(undefined)
    return ineffectiveDenies(policy, (name) => name === 'bob')[0]?.reason
  }

  it('is found', () => {
    const table: [object, string][] = [
      [deny('s3:GetObject', 'pix'), 'does not apply to any resource'],
      [deny(['s3:GetObject', 's3:ListBucket'], 'pix/*'), 's3:ListBucket does not apply'],
      [deny('s3:GetObject', 'p${aws:username}'), 'does not apply to any resource'],
      [deny('s3:ListAllMyBuckets'), 'has no say'],
      [deny('s3:*', '*', { Principal: ['bob', 'nobody'] }), 'is not a user'],
      [deny('s3:*', '*', { Principal: undefined, NotPrincipal: '*' }), 'exempts everyone'],
      [deny('s3:*', '*', when('StringEquals', 's3:ResourceAccount', '1')), 'never has a value'],
      [deny('s3:*', '*', when('Null', 's3:BucketTag/a', false)), 'never has a value'],
      [deny('s3:DeleteObject', '*', when('StringEquals', 's3:ExistingObjectTag/a', 'b')), 'has no value for'],
      [deny('s3:GetObject', '*', when('StringLike', 's3:prefix', 'a*')), 'has no value for'],
      [deny('s3:*', '*', when('ArnLike', 'aws:username', 'arn:aws:iam::*:user/*')), 'matches no value'],
      [deny('s3:*', '*', when('StringEquals', 'aws:PrincipalType', 'Account')), 'is one of'],
      [deny('s3:*', '*', when('StringEquals', 'aws:SourceIp', '10.0.0.0/8')), 'use IpAddress'],
      [deny('s3:*', '*', when('StringEquals', 's3:TlsVersion', 'TLSv1.2')), 'is a number'],
      [deny('s3:GetObject', 'pix/${s3:prefix}*'), 'no single value'],
      [deny('s3:*', '*', when('StringEquals', 'aws:username', '${s3:ResourceAccount}')), 'no single value'],
    ]
    for (const [statement, reason] of table) expect(reasonOf(statement), JSON.stringify(statement)).to.contain(reason)
  })

  it('is named but accepted if a wildcard includes deletes that a tag cannot stop', () => {
    for (const action of ['s3:*', 's3:Delete*']) {
      const statement = deny(action, 'pix/*', when('StringEquals', 's3:ExistingObjectTag/a', 'b'))
      expect(reasonOf(statement)).to.contain('tagged objects can be deleted')
      expect(() => refuseIneffective(bucketPolicy(statement), () => true)).not.to.throw()
    }
  })

  it('is not seen in usual statements', () => {
    const usual = [
      allow('s3:GetObject', 'pix'),
      deny('s3:*', 'pix'),
      deny('s3:GetObject', 'pix/${aws:username}'),
      deny('*', 'pix/${aws:username}/*', { Principal: 'arn:aws:iam::bob:root' }),
      deny(['s3:GetObject', 's3:ListBucket'], 'pix*', when('Bool', 'aws:SecureTransport', false)),
      deny('s3:Get*', 'pix/*', when('StringEquals', 's3:ExistingObjectTag/a', 'b')),
      deny('s3:PutObject', 'pix/*', when('StringNotEquals', 's3:x-amz-server-side-encryption', 'aws:kms')),
      deny('s3:PutObject', 'pix/*', when('Null', 's3:x-amz-server-side-encryption-customer-algorithm', true)),
      deny('s3:PutObject', 'pix/*', when('StringLike', 's3:x-amz-acl', 'public*')),
      deny('s3:GetBucketPublicAccessBlock', 'pix'),
    ]
    expect(usual.filter((statement) => reasonOf(statement) !== undefined)).to.deep.equal([])
  })
})

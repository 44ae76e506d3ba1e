/** Policies in the forms of AWS and MinIO: they load, grant nothing that Holdfast lacks, and deny no less. */

import { expect } from 'chai'
import { parseBucketPolicy } from '../../../src/core/auth/bucket-policy.ts'
import { ineffectiveDenies } from '../../../src/core/auth/deny/ineffective.ts'
import { evaluate } from '../../../src/core/auth/evaluate.ts'
import { needsVersionFour, parsePolicy, policyWarnings } from '../../../src/core/auth/policy.ts'
import { mayPutAnywhere, maySeeBucket } from '../../../src/core/auth/reach.ts'
import { type Context, contextOf } from '../../../src/core/auth/request.ts'
import { validatePolicy } from '../../../src/sdk/access/review.ts'
import { allow, allows, arn, deny, policyOf } from './kit.ts'

const when = (operator: string, key: string, value: unknown): object => ({
  Condition: { [operator]: { [key]: value } },
})
const bare = { Resource: undefined }
const except = (resource: string): object => ({ ...bare, NotResource: resource })
const allBut = (...actions: string[]): object => ({ Action: undefined, NotAction: actions })
const callerWith = (claims?: Context): Context =>
  contextOf({ user: { name: 'u1', number: 1 }, claims, groups: ['dev'], sourceIp: '10.1.1.1', isTls: true, nowMs: 0 })
const ann = callerWith({ preferred_username: 'ann', groups: ['red', 'blue'] })

const probes = {
  get: ['s3:GetObject', 'home/ann/a'],
  put: ['s3:PutObject', 'home/bob/a'],
  list: ['s3:ListBucket', 'home'],
  monitor: ['holdfast:Monitor', '*'],
  manage: ['holdfast:ManageAccess', '*'],
} as const

function allowedBy(statements: object[], context: Context = ann): string {
  const policy = policyOf(...statements)
  return Object.entries(probes)
    .flatMap(([name, [action, place]]) => (allows(policy, action, place, context) ? [name] : []))
    .join(' ')
}

const all = allow('*')
const s3 = allow('s3:*')
const accessPoint = 'arn:aws:s3:eu-west-1:111122223333:accesspoint/home/object/*'

const forms: readonly (readonly [what: string, statements: object[], allowed: string, warnings: number])[] = [
  ["AWS's full access", [allow(['s3:*', 's3-object-lambda:*'])], 'get put list', 1],
  [
    "AWS's read-only access",
    [allow(['s3:Get*', 's3:List*', 's3:Describe*', 's3-object-lambda:Get*', 's3-object-lambda:List*'])],
    'get list',
    2,
  ],
  ['other services', [allow(['s3-outposts:*', 'ec2:DescribeVpcs', 'bedrock:InvokeModel'])], '', 3],
  [
    'a KMS key beside a bucket',
    [allow(['s3:GetObject', 'kms:Decrypt'], '*', { Resource: [arn('home/*'), 'arn:aws:kms:*:111122223333:key/1'] })],
    'get',
    2,
  ],
  [
    "another service's key",
    [allow('iam:PassRole', '*', when('StringEquals', 'iam:PassedToService', 's3.amazonaws.com'))],
    '',
    1,
  ],
  ['an access point', [allow('s3:*', '*', { Resource: accessPoint })], '', 1],
  ['another partition', [allow('s3:*', '*', { Resource: 'arn:aws-cn:s3:::home' })], 'list', 0],
  ['an organization', [allow('s3:*', '*', when('StringEquals', 'aws:PrincipalOrgID', 'o-1'))], '', 1],
  ["a principal's tag", [allow('s3:*', 'home/${aws:PrincipalTag/team}/*')], '', 1],
  ['a Deny without MFA', [s3, deny('s3:Put*', '*', when('Bool', 'aws:MultiFactorAuthPresent', false))], 'get list', 1],
  [
    'a Deny outside a VPC',
    [s3, deny('s3:Get*', '*', when('StringNotEquals', 'aws:SourceVpce', 'vpce-1'))],
    'put list',
    1,
  ],
  ['a Deny that spares services', [s3, deny('s3:Get*', '*', when('Bool', 'aws:ViaAWSService', false))], 'put list', 0],
  ['a Deny on IAM', [all, deny('iam:*')], 'get put list monitor', 1],
  ["MinIO's consoleAdmin", [allow('admin:*', '*', bare), allow('kms:*', '*', bare), s3], 'get put list', 2],
  ["MinIO's diagnostics", [allow(['admin:ServerInfo', 'admin:Profiling'], '*', { Resource: 'arn:aws:s3:::*' })], '', 2],
  [
    "a Deny on MinIO's users",
    [all, deny('admin:CreateUser', '*', { Resource: 'arn:aws:s3:::*' })],
    'get put list monitor',
    1,
  ],
  ['a Deny of both kinds', [all, deny(['admin:*', 's3:*'], 'home/bob/*')], 'get list', 1],
  ["MinIO's KMS resource", [allow('kms:KeyStatus', '*', { Resource: 'arn:minio:kms:::app-*' })], '', 1],
  [
    "MinIO's STS limit",
    [
      allow('sts:AssumeRoleWithWebIdentity', '*', {
        Resource: [],
        ...when('NumericLessThan', 'sts:DurationSeconds', 900),
      }),
    ],
    '',
    1,
  ],
  [
    "MinIO's S3 actions",
    [allow(['s3:HeadBucket', 's3:ListenBucketNotification', 's3:ForceDeleteBucket', 's3:GetObject'])],
    'get',
    3,
  ],
  ['a Deny on s3:HeadBucket', [s3, deny('s3:HeadBucket', 'home')], 'get put', 1],
  ['a home by claim', [allow('s3:*', 'home/${jwt:preferred_username}/*')], 'get', 0],
  ['a condition on a claim', [allow('s3:Put*', '*', when('ForAnyValue:StringEquals', 'jwt:groups', 'blue'))], 'put', 0],
  [
    'a condition on groups',
    [s3, deny('s3:Put*', '*', when('ForAnyValue:StringEquals', 'aws:groups', 'dev'))],
    'get list',
    0,
  ],
  ['a home by LDAP name', [allow('s3:*', '*', { Resource: [arn('home/${ldap:username}/*'), arn('home')] })], 'list', 1],
  ['a Deny by LDAP name', [s3, deny('s3:*', 'home/${ldap:username}/*')], 'list', 1],
  ['a Deny with NotAction', [all, deny('', '*', allBut('admin:*', 's3:GetObject'))], 'get', 1],
]

describe('policies from AWS and MinIO', () => {
  for (const [what, statements, allowed, warnings] of forms) {
    it(`loads ${what}`, () => {
      const policy = policyOf(...statements)
      expect(allowedBy(statements)).to.equal(allowed)
      expect(policyWarnings(policy)).to.have.length(warnings)
      expect(needsVersionFour(policy)).to.equal(true)
      expect(ineffectiveDenies(policy, () => true)).to.deep.equal([])
    })
  }

  it('grants nothing through an exception, a negation or a missing value', () => {
    const changes = ['ldap:username', 'jwt:email'].flatMap((key) => [
      except(arn(`home/\${${key}}/*`)),
      when('StringNotEquals', key, 'x'),
      when('StringEqualsIfExists', key, 'x'),
      when('ForAllValues:StringLike', key, 'x'),
      when('StringNotLike', 'aws:username', `\${${key}}`),
      when('ArnNotLike', 'aws:username', arn(`\${${key}}`)),
    ])
    for (const change of [
      ...changes,
      allBut('admin:*'),
      allBut('s3:HeadBucket'),
      except(accessPoint),
      when('Null', 'aws:SourceVpc', true),
    ]) {
      const statement = allow('*', '*', change)
      const policies = [policyOf(statement)]
      const reach = [allowedBy([statement]), mayPutAnywhere(policies, ann), maySeeBucket(policies, 'home', ann)]
      expect(reach, JSON.stringify(change)).to.deep.equal(['', false, false])
    }
    expect(allowedBy([allow('s3:*', '*', except(arn('home/${jwt:preferred_username}/*')))])).to.equal('put list')
  })

  it('reads a claim as text, and an empty one as no value', () => {
    const home = [allow('s3:*', 'home/${jwt:name}*')]
    for (const name of ['*', '???', '${aws:username}', '', []])
      expect(allowedBy(home, callerWith({ name }))).to.equal('')
    expect(allowedBy(home, callerWith())).to.equal('')
    expect(allowedBy(home, callerWith({ name: ['ann', 'bob'] }))).to.equal('get')
    expect(allows(policyOf(...home), 's3:GetObject', 'home/*/a', callerWith({ name: '*' }))).to.equal(true)
  })

  it("binds a user's own keys by a Deny, with any resource", () => {
    const action = 'admin:CreateServiceAccount'
    const reasonOf = (one: object): string => evaluate([policyOf(one)], { action, resource: '*', context: ann }).reason
    for (const one of [
      deny(action, '*', bare),
      deny('admin:*', 'home'),
      deny('iam:CreateAccessKey'),
      deny('*'),
      deny('', '*', allBut('s3:*')),
    ]) {
      expect(reasonOf(one), JSON.stringify(one)).to.equal('explicit-deny')
    }
    for (const one of [deny('s3:*'), deny('*', 'home'), deny('', '*', allBut(action))])
      expect(reasonOf(one)).to.equal('no-match')
  })

  it('keeps the meaning of what earlier versions stored', () => {
    const policy = policyOf(
      allow('*', '*', when('StringNotEquals', 's3:ResourceAccount', '1')),
      deny(['s3:Delete*', '*:Create*']),
    )
    expect([policyWarnings(policy), needsVersionFour(policy)]).to.deep.equal([[], false])
    expect([allows(policy, 's3:PutBucketCORS', 'home'), allows(policy, 'holdfast:ManageAccess', '*')]).to.deep.equal([
      true,
      true,
    ])
    expect(needsVersionFour(parsePolicy('', JSON.stringify({ ID: 'minio', Statement: s3 })))).to.equal(true)
  })

  it('still refuses a typo', () => {
    const actions =
      's3:HeadBuckte s4:GetObject 3s:* s3api:GetObject holdfst:Monitor amdin:* admin:CreateUsr kms:Decrpyt sts:AsumeRole GetObject kms:'
    const keys = 'jwt:prefered_username jtw:sub ldap:usrname aws:group aws:SourceVcp aws:PrincipalTag/'
    const statements = [
      ...actions.split(' ').map((action) => allow(action)),
      ...keys
        .split(' ')
        .flatMap((key) => [allow('s3:*', '*', when('StringEquals', key, 'x')), allow('s3:*', `a/\${${key}}`)]),
      ...['arn:aws:s4:::home', 'arn:aws:s3::home', 'arn:aws:s3:eu-west-1:1:home/*'].map((Resource) =>
        allow('s3:*', '*', { Resource }),
      ),
      deny('storage:GetObject'),
    ]
    for (const one of statements) expect(() => policyOf(one), JSON.stringify(one)).to.throw(/is unknown/)
    expect(() => policyOf(allow(['admin:*', 's3:GetObject'], '*', bare))).to.throw(/exactly one of Resource/)
  })

  it('opens no bucket to a foreign principal or condition, and refuses a Deny that would close it', () => {
    const document = (one: object): string => JSON.stringify({ Statement: [{ Principal: '*', ...one }] })
    const organization = when('StringNotEquals', 'aws:PrincipalOrgID', 'o-1')
    for (const more of [
      organization,
      { Principal: { Service: 'bob' } },
      { Principal: { AWS: 'arn:aws:iam::111122223333:role/bob' } },
    ]) {
      const text = document(allow('s3:GetObject', 'home/*', more))
      const policy = parseBucketPolicy('home', text)
      expect([policy.isPublic, policy.statements[0]?.principals.size, needsVersionFour(policy)]).to.deep.equal([
        false,
        0,
        true,
      ])
      expect(validatePolicy(text, 'home')).to.have.length(1)
    }
    expect(() => validatePolicy(document(deny('s3:*', 'home/*', organization)), 'home')).to.throw(
      /would bind every caller/,
    )
    expect(() => validatePolicy(document(deny('admin:*')), 'home')).to.throw(/only name s3: actions/)
    const tlsOnly = { Condition: { Bool: { 'aws:SecureTransport': false, 'aws:PrincipalIsAWSService': false } } }
    expect(validatePolicy(document(deny('s3:*', 'home/*', tlsOnly)), 'home')).to.deep.equal([])
  })
})

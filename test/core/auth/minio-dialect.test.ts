/** MinIO's dialect beside Holdfast's own rights. test/long/migration/migrate-users-rights.test.ts compares it with MinIO. */

import { expect } from 'chai'
import { parseBucketPolicy, writersOf } from '../../../src/core/auth/bucket-policy.ts'
import { builtInPolicy } from '../../../src/core/auth/built-in.ts'
import { decide, ownerOfNewBucket, seesBucket } from '../../../src/core/auth/decide.ts'
import { effectInPut } from '../../../src/core/auth/deny/effects.ts'
import { byJob } from '../../../src/core/auth/deny/setting-effects.ts'
import type { Json } from '../../../src/core/auth/json.ts'
import { importBucketPolicy, importPolicy } from '../../../src/core/auth/minio/documents.ts'
import { minioVersion, parsePolicy, type Policy } from '../../../src/core/auth/policy.ts'
import { type AccessRequest, arnPrefix, contextOf, omittedKeys } from '../../../src/core/auth/request.ts'
import { allow, deny } from '../../support/minio-rights/policies.ts'
import { validatePolicy } from '../../../src/sdk/access/review.ts'

const user = { name: 'ann', number: 1 }
const context = contextOf({ user, isTls: true, nowMs: 0 })
const textOf = (...Statement: object[]): string => JSON.stringify({ Version: minioVersion, Statement })
const minio = (...statements: object[]): Policy => parsePolicy('', textOf(...statements))
const native = (...Statement: object[]): Policy => parsePolicy('', JSON.stringify({ Statement }))

function allows(policies: Policy[], action: string, place: string, more: Partial<AccessRequest> = {}): boolean {
  return decide({ user, policies }, { action, resource: arnPrefix + place, context, ...more }, {})
}

describe("a policy in MinIO's dialect", () => {
  it('reaches neither the cluster nor volumes', () => {
    const all = [minio({ Effect: 'Allow', Action: '*', Resource: '*' })]
    expect(allows(all, 's3:GetObject', 'photos/a')).to.equal(true)
    expect(allows(all, 's3:GetObject', '.volumes/a')).to.equal(false)
    expect(allows(all, 'holdfast:ManageAccess', '', { resource: '*' })).to.equal(false)
  })

  it('lets a put set tags, unless another policy denies that', () => {
    const [puts, action] = [minio(allow('PutObject', '*')), 's3:PutObjectTagging']
    const inPut = { effect: effectInPut(action, undefined) }
    expect(allows([puts], action, 'photos/a', inPut)).to.equal(true)
    expect(allows([puts], action, 'photos/a')).to.equal(false)
    expect(allows([native(allow('PutObject', '*'))], action, 'photos/a', inPut)).to.equal(false)
    expect(allows([puts, native(deny('PutObjectTagging', '*'))], action, 'photos/a', inPut)).to.equal(false)
  })

  it('binds other policies, background jobs and own keys with its Deny', () => {
    const action = 'admin:CreateServiceAccount'
    const policies = [builtInPolicy('admin'), minio(deny('GetObject', 'photos/a*'), { Effect: 'Deny', Action: action })]
    expect(allows(policies, 's3:GetObjectVersion', 'photos/a')).to.equal(false)
    expect(allows(policies, 's3:GetObjectVersion', 'photos/', { effect: byJob })).to.equal(false)
    expect(allows(policies, 's3:GetObjectVersion', 'photos/b', { effect: byJob })).to.equal(true)
    expect(allows(policies, action, '', { resource: '*', effect: { needsNoAllow: true } })).to.equal(false)
  })

  it('tells an absent prefix from an empty one', () => {
    const policies = [minio(allow('ListBucket', 'photos', ['StringEquals', 's3:prefix', '']))]
    const lists = (...query: [string, string][]): boolean =>
      allows(policies, 's3:ListBucket', 'photos', { sent: { headers: {}, query: new Map(query) } })
    expect([lists(), lists(['prefix', ''])]).to.deep.equal([false, true])
  })

  it('grants nothing by a claim that a session omits', () => {
    const policies = [minio(allow('GetObject', '*', ['StringNotEquals', 'jwt:email', 'bob@example.org']))]
    expect(allows(policies, 's3:GetObject', 'photos/a')).to.equal(true)
    expect(allows(policies, 's3:GetObject', 'photos/a', { context: { [omittedKeys]: 'jwt:email' } })).to.equal(false)
  })

  it('gives no bucket names and no ownership, but another policy of the user does', () => {
    const statement = allow('GetObject CreateBucket', '*')
    const gets = (...policies: Policy[]): unknown[] => [
      seesBucket({ user, policies }, 'photos', {}, context),
      ownerOfNewBucket({ user, policies }, 'photos', context),
    ]
    expect(gets(minio(statement))).to.deep.equal([false, undefined])
    expect(gets(minio(statement), native(statement))).to.deep.equal([true, user])
  })

  it('of a bucket applies "*" to anonymous callers, and a named principal to that user', () => {
    const statements = [
      { ...allow('PutObject', 'photos/*'), Principal: '*' },
      { ...allow('GetObject', 'photos/*'), Principal: { AWS: 'ann' } },
    ]
    const policy = parseBucketPolicy('photos', textOf(...statements))
    const rightsOf = (caller?: typeof user): string[] =>
      ['s3:GetObject', 's3:PutObject'].filter((action) =>
        decide(
          { user: caller, policies: [] },
          { action, resource: `${arnPrefix}photos/a`, context: {} },
          { bucket: { policy } },
        ),
      )
    expect([rightsOf(), rightsOf(user), writersOf(policy), policy.isPublic]).to.deep.equal([
      ['s3:PutObject'],
      ['s3:GetObject'],
      [],
      true,
    ])
    expect(importBucketPolicy(textOf(...statements), 'photos', 'pictures')).to.deep.equal({
      policy: textOf({ ...allow('PutObject', 'pictures/*'), Principal: { AWS: ['*'] } }),
      dropped: 1,
    })
  })

  it('is imported with a note for each right that it loses', () => {
    const Statement = [
      { Effect: 'Allow', Action: ['admin:ServerInfo'] },
      allow('GetObject', '*', ['StringEquals', 'svc:Unknown', 'a']),
    ]
    const { notes, document = '' } = importPolicy({ Statement } as Json, { bytesMax: 4096 })
    expect(notes.join('\n')).to.include('admin:ServerInfo').and.include('svc:Unknown')
    expect(allows([parsePolicy('', document)], 's3:GetObject', 'photos/a')).to.equal(false)
  })

  it('warns that a Deny for everyone binds no signed request', () => {
    const Statement = [{ Effect: 'Deny', Principal: '*', Action: 's3:DeleteObject', Resource: 'arn:aws:s3:::photos/*' }]
    const warnings = (Version: string) => validatePolicy(JSON.stringify({ Version, Statement }), 'photos').join()
    expect(warnings('2012-10-17-minio')).to.include('only anonymous requests')
    expect(warnings('2012-10-17')).to.equal('')
  })
})

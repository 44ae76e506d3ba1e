/** Translating MinIO's policies. It covers NotAction, which the MinIO of test/long/migration/migrate-users.test.ts cannot export. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { isAllowed } from '../../../src/core/auth/evaluate.ts'
import type { JsonObject } from '../../../src/core/auth/json.ts'
import { translatePolicy } from '../../../src/core/auth/minio/rewrite/translate.ts'
import { parsePolicy } from '../../../src/core/auth/policy.ts'
import { arnPrefix } from '../../../src/core/auth/request.ts'

const bytesMax = 20_000
const everything = { Effect: 'Allow', Action: ['s3:*'], Resource: ['*'] }

function translated(...Statement: JsonObject[]): (action: string, name: string) => boolean {
  const { document, isBroken } = translatePolicy({ Statement }, { bytesMax })
  expect(isBroken).to.equal(false)
  const policies = document === undefined ? [] : [parsePolicy('p', document)]
  return (action, name) => isAllowed(policies, { action, resource: arnPrefix + name, context: {} })
}

/** MinIO's rule: a bucket is matched with a slash, or as the pattern itself. */
function matchesInMinio(pattern: string, name: string): boolean {
  const wildcards = new RegExp(`^${pattern.replaceAll('?', '.').replaceAll('*', '.*')}$`)
  return pattern === name || wildcards.test(name.includes('/') ? name : `${name}/`)
}

describe('policies from MinIO', () => {
  it('name the same buckets and objects as in MinIO, and never more ACLs', async () => {
    const pattern = fc
      .array(fc.constantFrom('a', 'b', '*', '?', '/'), { minLength: 1, maxLength: 4 })
      .map((all) => all.join(''))
    const patterns = fc.array(
      pattern.filter((one) => !one.startsWith('/')),
      { minLength: 1, maxLength: 2 },
    )
    await fc.assert(
      fc.property(patterns, fc.boolean(), fc.boolean(), (listed, isAllow, isNegated) => {
        const resource = { [isNegated ? 'NotResource' : 'Resource']: listed.map((one) => arnPrefix + one) }
        const own = { Effect: isAllow ? 'Allow' : 'Deny', Action: ['s3:*'], ...resource }
        const allows = isAllow ? translated(own) : translated(everything, own)
        const inMinio = (name: string): boolean =>
          (listed.some((one) => matchesInMinio(one, name)) !== isNegated) === isAllow
        for (const bucket of ['a', 'b', 'ab', 'ba', 'aab']) {
          expect(allows('s3:ListBucket', bucket), bucket).to.equal(inMinio(bucket))
          for (const object of ['a', 'b/a', 'ab'].map((key) => `${bucket}/${key}`)) {
            expect(allows('s3:GetObject', object), object).to.equal(inMinio(object))
            if (!inMinio(bucket)) expect(allows('s3:PutObjectAcl', object), object).to.equal(false)
          }
        }
      }),
      { numRuns: 150 },
    )
  })

  it('except a version of what NotAction excepts, and give no right on the cluster or on volumes', () => {
    const allows = translated({ Effect: 'Allow', NotAction: ['s3:DeleteObject'], Resource: ['*'] })
    expect(allows('s3:PutObject', 'photos/a')).to.equal(true)
    expect(allows('s3:DeleteObjectVersion', 'photos/a')).to.equal(false)
    expect(allows('s3:PutObject', '.volumes/a')).to.equal(false)
    expect(allows('holdfast:Monitor', '*')).to.equal(false)
    const confined = translated(everything, { Effect: 'Deny', NotAction: ['s3:GetObject'], Resource: ['*'] })
    expect(['s3:GetObjectVersion', 's3:PutObject'].map((action) => confined(action, 'photos/a'))).to.deep.equal([
      true,
      false,
    ])
  })

  it('drop an Allow and widen a Deny that depend on a claim', () => {
    const Condition = { StringNotEquals: { 'jwt:email': ['a@example.org'] } }
    const home = { Resource: [`${arnPrefix}photos/\${ldap:username}/*`] }
    for (const part of [{ Condition }, home]) {
      expect(translated({ ...everything, ...part })('s3:GetObject', 'photos/ann/a')).to.equal(false)
      expect(
        translated(everything, { ...everything, ...part, Effect: 'Deny' })('s3:GetObject', 'photos/ann/a'),
      ).to.equal(false)
      expect(translatePolicy({ Statement: [{ ...everything, ...part }] }, { bytesMax }).notes).to.have.length(1)
    }
  })

  it('read the exported form of "*", and lose no restriction with an unknown resource', () => {
    const exported = { ...everything, Resource: ['**'] }
    const allows = translated(exported, { ...exported, Effect: 'Deny', Action: ['s3:DeleteObject'] })
    expect(['s3:GetObject', 's3:DeleteObject'].map((action) => allows(action, 'photos/a'))).to.deep.equal([true, false])
    const unknown = ['arn:other:s3:::photos/*']
    const Statement = [everything, { ...everything, Effect: 'Deny', Resource: unknown }]
    expect(translatePolicy({ Statement }, { bytesMax })).to.include({ isBroken: true })
    expect(
      translated({ Effect: 'Allow', Action: ['s3:*'], NotResource: unknown })('s3:GetObject', 'photos/a'),
    ).to.equal(false)
  })

  it('are not cut to fit, and keep a Deny on making keys', () => {
    const Statement = [everything, { Effect: 'Deny', Action: ['admin:CreateServiceAccount'] }]
    expect(translatePolicy({ Statement }, { bytesMax }).document).to.include('admin:CreateServiceAccount')
    expect(translatePolicy({ Statement }, { bytesMax: 100 })).to.include({ isBroken: true })
    expect(translatePolicy({ Statement: [everything] }, { bytesMax: 100 })).to.include({ document: undefined })
  })
})

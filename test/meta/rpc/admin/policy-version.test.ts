/** A meta node of an earlier release reads a policy in the newer forms as a Deny on everything. */

import { expect } from 'chai'
import { minioVersion } from '../../../../src/core/auth/policy.ts'
import { metaMethods as meta } from '../../../../src/wire/methods.ts'
import { allow } from '../../../core/auth/kit.ts'
import { failureOf } from '../../../support/outcomes.ts'
import { bucket, VersionKit } from '../data/version-kit.ts'

function puts(kit: VersionKit, action: string, Version?: string): (() => Promise<unknown>)[] {
  const document = JSON.stringify({ Version, Statement: allow(action) })
  const policy = JSON.stringify({ Version, Statement: allow(action, '*', { Principal: '*' }) })
  return [
    () => kit.meta.call(meta.putPolicy, { name: 'one', document }),
    () => kit.meta.call(meta.configureBucket, { name: bucket, change: JSON.stringify({ policy }) }),
  ]
}

describe('meta service: policies from AWS and MinIO', () => {
  it('stores them only from cluster version 4', async () => {
    const old = await VersionKit.open(3)
    for (const put of puts(old, 's3:HeadBucket'))
      expect((await failureOf(put())).message).to.include('holdfast upgrade')
    for (const put of [...puts(old, 's3:ListBucket'), ...puts(await VersionKit.open(4), 's3:HeadBucket')]) await put()
  })

  it("stores MinIO's dialect only from cluster version 5", async () => {
    for (const put of puts(await VersionKit.open(4), 's3:ListBucket', minioVersion))
      expect((await failureOf(put())).message).to.include('holdfast upgrade')
    for (const put of puts(await VersionKit.open(5), 's3:ListBucket', minioVersion)) await put()
  })
})

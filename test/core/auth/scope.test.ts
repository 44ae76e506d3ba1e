/** The scope of a key as a second gate. */

import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import { parseStoredBucketPolicy } from '../../../src/core/auth/bucket-policy.ts'
import { decide, seesBucket } from '../../../src/core/auth/decide.ts'
import { ParsedPolicies } from '../../../src/core/auth/identity/parsed-policies.ts'
import type { BucketRules } from '../../../src/core/auth/ownership.ts'
import { allow, arn, deny, pick, policyOf } from './kit.ts'

const user = { name: 'ann', number: 1 }
const actions = ['s3:GetObject', 's3:GetObjectVersion', 's3:DeleteObject', 's3:PutBucketPolicy', 'holdfast:Monitor']

describe('the scope of a key', () => {
  it('allows exactly what both its parent and its own policy allow (identity rule 1)', () => {
    const random = new Prng(1)
    const onTag = { Condition: { StringEquals: { 's3:ExistingObjectTag/class': 'a' } } }
    const statements = (places: string[], more = {}): object[] =>
      Array.from({ length: 1 + random.below(3) }, () =>
        pick(random, [allow, allow, deny])(
          pick(random, [...actions.slice(0, -1), '*', 's3:*', 's3:Get*']),
          pick(random, places),
          {
            ...more,
            ...(random.chance(0.2) && onTag),
          },
        ),
      )
    const places = ['box', 'box/*', 'box/a*']
    const seen = { narrowed: 0, allowed: 0, beyondParent: 0 }
    for (let round = 0; round < 1_500; round++) {
      const parent = { user, policies: [policyOf(...statements(['*', ...places]))] }
      const scope = policyOf(...statements(['*', 'other/*', ...places]))
      const shared = JSON.stringify({ Statement: statements(places, { Principal: '*' }) })
      const bucket: BucketRules = {
        owner: random.chance(0.3) ? user : undefined,
        policy: random.chance(0.3) ? parseStoredBucketPolicy('box', shared) : undefined,
        acl: random.chance(0.3) ? [{ grantee: user, permission: 'FULL_CONTROL' }] : undefined,
      }
      const facts = { tags: { class: pick(random, ['a', 'b']) }, acl: bucket.acl }
      const object = () => facts
      for (const action of actions) {
        const place = action.includes('Object')
          ? pick(random, ['box/a', 'box/b'])
          : action.startsWith('s3')
            ? 'box'
            : '*'
        const request = { action, resource: arn(place), context: {}, effect: { needsNoAllow: random.chance(0.1) } }
        const byParent = decide(parent, request, { bucket, object })
        const byScope = decide({ user, policies: [scope] }, request, { object })
        expect(decide({ ...parent, scope }, request, { bucket, object }), `${round} ${action}`).to.equal(
          byParent && byScope,
        )
        if (byParent || byScope) seen[byParent ? (byScope ? 'allowed' : 'narrowed') : 'beyondParent']++
      }
      expect(seesBucket({ ...parent, scope }, 'box', bucket, {})).to.equal(
        seesBucket(parent, 'box', bucket, {}) && seesBucket({ user, policies: [scope] }, 'box', {}, {}),
      )
    }
    expect(Math.min(...Object.values(seen))).to.be.above(200)
  })

  it('denies an owner everything if it is empty or unreadable (identity rule 1)', () => {
    const request = { action: 's3:GetObject', resource: arn('box/a'), context: {} }
    for (const document of ['', '{}', '{"Statement":[]}', '{"Future":1}', undefined]) {
      const subject = { user, policies: [policyOf(allow('*'))], scope: new ParsedPolicies().scope(document) }
      expect(decide(subject, request, { bucket: { owner: user } }), document).to.equal(document === undefined)
    }
  })
})

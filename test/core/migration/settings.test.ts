/** Which settings of another store a migration keeps, and which it reports. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { firstChange, type SourceSettings, translateSettings } from '../../../src/core/migration/settings.ts'
import { readDocument } from '../../../src/core/s3/client/document.ts'

const set = (xml: string) => ({ state: 'set', value: readDocument(utf8(xml)) }) as const

function translate(found: SourceSettings) {
  const { config, losses } = translateSettings(found, { from: 'old', to: 'new' })
  return { config, lost: losses.map(({ what }) => what) }
}

describe('the settings of a migrated bucket', () => {
  it('keeps the expiry of a rule with a transition, and drops a rule with an unknown element', () => {
    const rule = (id: string, actions: string): string =>
      `<Rule><ID>${id}</ID><Status>Enabled</Status>${actions}</Rule>`
    const transition = '<Transition><Days>1</Days><StorageClass>COLD</StorageClass></Transition>'
    const rules = [
      rule('both', `${transition}<Expiration><Days>9</Days></Expiration>`),
      rule('tier', transition),
      rule('odd', '<Filter><Owner>me</Owner></Filter><Expiration><Days>1</Days></Expiration>'),
    ]
    expect(
      translate({ lifecycle: set(`<LifecycleConfiguration>${rules.join('')}</LifecycleConfiguration>`) }),
    ).to.deep.equal({
      config: { lifecycle: [{ id: 'both', enabled: true, filter: {}, expireDays: 9 }] },
      lost: ['the transitions of lifecycle rule both', 'the transitions of lifecycle rule tier', 'lifecycle rule odd'],
    })
  })

  it("renames the bucket in a policy, and reports a policy that cannot be read or isn't valid here", () => {
    const policy = (bucket: string, Action = 's3:GetObject'): string =>
      JSON.stringify({
        Statement: { Effect: 'Deny', Principal: '*', Action, Resource: `arn:aws:s3:::${bucket}/old/*` },
      })
    expect(translate({ policy: { state: 'set', value: policy('old') } }).config).to.deep.equal({
      policy: policy('new'),
    })
    expect(translate({ policy: { state: 'set', value: policy('older') } })).to.deep.equal({
      config: {},
      lost: ['the bucket policy, with any Deny in it'],
    })
    expect(translate({ policy: { state: 'denied', reason: '403' } }).lost).to.deep.equal([
      'the setting policy, if there is one',
    ])
  })

  it('gives no user a right through a name in the policy, and keeps the rest of it', () => {
    const open = { Effect: 'Allow', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::new/*' }
    const named = { ...open, Principal: { AWS: ['arn:aws:iam::123456789012:user/alice'] }, Action: 's3:*' }
    const home = { ...open, Resource: 'arn:aws:s3:::new/${aws:username}/*' }
    const denied = { ...named, Effect: 'Deny' }
    const policy = (...Statement: object[]): string => JSON.stringify({ Version: '2012-10-17', Statement })
    const lost = ['what the bucket policy allows to named users']
    expect(translate({ policy: { state: 'set', value: policy(open, named, home, denied) } })).to.deep.equal({
      config: { policy: policy(open, denied) },
      lost,
    })
    expect(translate({ policy: { state: 'set', value: policy(named) } })).to.deep.equal({ config: {}, lost })
  })

  it('encrypts a bucket that had KMS, and shows no control character from the source', () => {
    const method =
      '<ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault>'
    const grant = '<Grant><Grantee><ID>a\u009bb</ID></Grantee><Permission>READ</Permission></Grant>'
    const found = {
      encryption: set(`<Configuration><Rule>${method}</Rule></Configuration>`),
      acl: set(`<AccessControlPolicy><AccessControlList>${grant}</AccessControlList></AccessControlPolicy>`),
    }
    expect(translate(found)).to.deep.equal({
      config: { encryption: 'cluster', kms: {} },
      lost: ["the bucket's grant of READ to a b"],
    })
  })

  it('does not suspend versioning while versions arrive', () => {
    expect(firstChange({ versioning: 'Suspended' }, { versioning: 'Enabled' })).to.deep.equal({})
    expect(firstChange({ versioning: 'Suspended' }, {})).to.deep.equal({ versioning: 'Suspended' })
  })
})

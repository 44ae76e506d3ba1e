/** The policy parser: what it accepts, and the place and reason of each refusal. */

import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import { readJson } from '../../../src/core/auth/json.ts'
import { parsePolicy } from '../../../src/core/auth/policy.ts'
import { knownActions } from '../../../src/core/auth/vocabulary.ts'
import { accessLimits } from '../../../src/model/access/rules.ts'
import { isStoreError } from '../../../src/model/errors.ts'
import { allow, allows, pick, policyOf } from './kit.ts'

/** The message of the refusal; undefined if the document is accepted. */
function refusalOf(document: string): string | undefined {
  try {
    parsePolicy('test', document)
    return undefined
  } catch (error) {
    if (!isStoreError(error) || error.code !== 'INVALID_ARGUMENT') throw error
    return error.message
  }
}

const changed = (change: object): string =>
  JSON.stringify({ Statement: [allow('s3:*'), { ...allow('s3:GetObject'), ...change }] })
const condition = (operator: string, key: string, value: unknown): string =>
  changed({ Condition: { [operator]: { [key]: value } } })

describe('policy parser', () => {
  it('accepts single values for lists, any case of an action, and S3 names that Holdfast does not use', () => {
    const statement = {
      Sid: 'One',
      ...allow(['S3:getobject', 's3:PutObjectAcl', 's3:GetBucketCORS', 's3:ListBucketMultipartUploads']),
      Condition: { StringNotEquals: { 's3:x-amz-acl': 'public-read', 's3:ExistingObjectTag/Team': 'a' } },
    }
    const policy = parsePolicy('test', `\uFEFF${JSON.stringify({ Id: 'x', Statement: statement })}`)
    expect(allows(policy, 's3:GetObject', 'photos/a')).to.equal(true)
    expect(knownActions).to.include.members([
      's3:ListAllMyBuckets',
      's3:CreateBucket',
      's3:DeleteBucket',
      's3:ListBucket',
      's3:GetObject',
      's3:PutObject',
      's3:DeleteObject',
    ])
    expect(new Set(knownActions).size).to.equal(knownActions.length)
  })

  const refusals: readonly (readonly [string, string, RegExp])[] = [
    ['an empty text', '', /line 1, column 1: expected a JSON value/],
    ['broken JSON', '{\n  "Statement": [,]\n}', /line 2, column 17: expected a JSON value/],
    ['trailing text', '{} {}', /column 4: text follows/],
    ['a repeated member', '{"Statement": [], "Statement": []}', /column 19: "Statement" appears twice/],
    ['deep nesting', '['.repeat(10_000), /nested more than 16 levels/],
    ['half a surrogate pair', '{"Id": "\\ud800"}', /half a surrogate pair/],
    ['an oversized document', ' '.repeat(accessLimits.policyBytesMax + 1), /20481 bytes: use at most 20480/],
    ['a list at the top', '[]', /the top level: expected an object/],
    ['no statement', '{}', /Statement is missing/],
    ['an empty list', '{"Statement": []}', /at Statement: the list is empty/],
    ['an unknown version', '{"Version": "2024-01-01"}', /at Version/],
    [
      'a variable in the first version',
      changed({ Resource: 'arn:aws:s3:::${aws:username}' }).replace('{', '{"Version":"2008-10-17",'),
      /has no variables/,
    ],
    ['an inherited name', '{"__proto__": {}}', /element "__proto__" is unknown/],
    [
      'a misspelt element',
      changed({ Conditions: {} }),
      /Statement\[1\]: element "Conditions" .* did you mean Condition\?/,
    ],
    ['a principal', changed({ Principal: '*' }), /Statement\[1\]: Principal is not allowed/],
    ['an effect in lower case', changed({ Effect: 'deny' }), /Statement\[1\]\.Effect: expected "Allow" or "Deny"/],
    ['Action with NotAction', changed({ NotAction: 's3:*' }), /exactly one of Action and NotAction/],
    ['no resource', changed({ Resource: undefined }), /exactly one of Resource and NotResource/],
    ['a null action', changed({ Action: null }), /Statement\[1\]\.Action: expected a string/],
    ['a misspelt action', changed({ Action: ['s3:*', 's3:GetObjcet'] }), /Action\[1\]: .* did you mean s3:GetObject\?/],
    ['an unknown cluster action', changed({ Action: 'holdfast:Fly' }), /"holdfast:Fly" is unknown/],
    ['a wildcard without a match', changed({ Action: 's3:Fly*' }), /"s3:Fly\*" is unknown/],
    ['a statement that excludes all', changed({ Action: undefined, NotAction: '*' }), /never applies/],
    ['a cluster action on a bucket', changed(allow('holdfast:Backup', 'photos')), /applies to the whole cluster/],
    ['a resource without its prefix', changed({ Resource: 'photos/*' }), /Resource: resource "photos\/\*" is unknown/],
    ['an impossible bucket', changed({ Resource: 'arn:aws:s3:::Photos/*' }), /matches no bucket/],
    ['an unknown variable', changed({ Resource: 'arn:aws:s3:::b/${aws:name}' }), /variable .* is unknown/],
    ['an open variable', changed({ Resource: 'arn:aws:s3:::b/${aws:username' }), /lacks its "}"/],
    ['an unknown operator', condition('StringEqual', 's3:prefix', 'a'), /Condition: .* did you mean StringEquals\?/],
    ['NullIfExists', condition('NullIfExists', 's3:prefix', 'true'), /operator "NullIfExists" is unknown/],
    ['an operator without keys', changed({ Condition: { Bool: {} } }), /Condition\.Bool: .* no condition key/],
    ['an unknown key', condition('Bool', 'aws:MultiFactorPresent', true), /condition key .* is unknown/],
    ['an object as a value', condition('StringEquals', 's3:prefix', [{}]), /\["s3:prefix"\]\[0\]: expected a string/],
    ['a bad number', condition('NumericLessThan', 's3:max-keys', 'ten'), /"ten" is not a number/],
    ['a day that does not exist', condition('DateLessThan', 'aws:CurrentTime', '2030-02-29'), /is not a date/],
    ['a time without a zone', condition('DateLessThan', 'aws:CurrentTime', '2030-01-01T00:00:00'), /is not a date/],
    ['a bad boolean', condition('Bool', 'aws:SecureTransport', 'yes'), /neither true nor false/],
    ['a bad range', condition('IpAddress', 'aws:SourceIp', '10.0.0.0/33'), /not an IP address/],
    ['a bad ARN', condition('ArnLike', 's3:DataAccessPointArn', 'photos'), /is not an ARN/],
  ]
  for (const [what, document, message] of refusals) {
    it(`refuses ${what}`, () => expect(refusalOf(document)).to.match(message))
  }

  it('does not quote a file that is no policy', () => {
    for (const text of ['topsecret', '{"secretAccessKey": "topsecret"}', '"topsecret']) {
      expect(refusalOf(text)).to.be.a('string').and.not.to.contain('topsecret')
    }
  })

  it('reads damaged documents as JSON.parse does, and accepts or refuses each in one line', () => {
    const random = new Prng(1)
    const statement = allow(['s3:Get*'], 'b/${aws:username}/*', {
      Condition: { NumericLessThan: { 's3:max-keys': -1.5 }, IpAddress: { 'aws:SourceIp': ['::1/128'] } },
    })
    policyOf(statement)
    const intact = JSON.stringify({ Statement: [statement] })
    const pieces = ['', ...'{}[]":,\\$*?0e.- \n\u0001é'.split(''), 'null', 'true', '\\u0041']
    let accepted = 0
    for (let round = 0; round < 1500; round++) {
      let text = intact
      for (let edits = 1 + random.below(2); edits > 0; edits--) {
        const at = random.below(text.length)
        text = text.slice(0, at) + pick(random, pieces) + text.slice(at + random.below(2))
      }
      const read = (parse: (text: string) => unknown): string | undefined => {
        try {
          return JSON.stringify(parse(text))
        } catch {
          return undefined
        }
      }
      expect(read(readJson), text).to.equal(read(JSON.parse))
      const refusal = refusalOf(text)
      if (refusal === undefined) accepted++
      else expect(refusal, text).to.match(/^the policy is not valid at .+: .+$/)
    }
    expect(accepted).to.be.within(50, 2000)
  })
})

/** AssumeRole and GetCallerIdentity through a real gateway. */

import { expect } from 'chai'
import { useGateway } from '../../support/s3/gateway.ts'
import { fieldOf, type Fields, formOf, keyOf, outcomeOf, StsClient } from './kit.ts'

const listOnly = (bucket: string): string =>
  JSON.stringify({ Statement: { Effect: 'Allow', Action: 's3:ListBucket', Resource: `arn:aws:s3:::${bucket}` } })

describe('signed STS calls', () => {
  const kit = useGateway({ storage: 1 })
  const sts = new StsClient(kit)

  it("narrow the caller's own rights, whichever role is named", async () => {
    const [one, other] = [await kit.bucket(), await kit.bucket()]
    const fields = { RoleArn: 'arn:xxx:xxx:xxx:xxxx', Policy: listOnly(one), DurationSeconds: '900', Tags: '' }
    const reply = await sts.call(kit.keys.main, 'AssumeRole', fields)
    expect(reply.text).to.include(
      '<AssumeRoleResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleResult>',
    )
    expect(Date.parse(fieldOf(reply, 'Expiration'))).to.be.closeTo(Date.now() + 900_000, 30_000)
    const key = keyOf(reply)
    expect([await sts.list(key, one), await sts.list(key, other)]).to.eql(['ok', 'AccessDenied'])
    expect(fieldOf(await sts.call(key, 'GetCallerIdentity'), 'Arn')).to.equal('arn:aws:iam::000000000000:user/main')
    expect(outcomeOf(await sts.call(key, 'AssumeRole'))).to.equal('403 AccessDenied')
  })

  it('need a signature for STS that covers the form', async () => {
    const { main } = kit.keys
    const body = formOf('AssumeRole')
    const cases: [Fields, string][] = [
      [{}, '403 MissingAuthenticationToken'],
      [await sts.sign(main, formOf('AssumeRole', { Policy: listOnly('one') })), '403 SignatureDoesNotMatch'],
      [await sts.sign(main, body, { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' }), '403 SignatureDoesNotMatch'],
      [await sts.sign(main, body, {}, 's3'), '400 AuthorizationHeaderMalformed'],
      [await sts.sign({ ...main, accessKeyId: 'UNKNOWN' }, body), '403 InvalidClientTokenId'],
    ]
    for (const [headers, outcome] of cases) expect(outcomeOf(await sts.send({ body, headers }))).to.equal(outcome)
  })

  it('refuse bad parameters, and those that would narrow a session in AWS', async () => {
    const cases: [Fields, string][] = [
      [{ 'PolicyArns.member.1.arn': 'arn:aws:iam::aws:policy/ReadOnly' }, '400 ValidationError'],
      [{ 'Tags.member.1.Key': 'team' }, '400 ValidationError'],
      [{ policy: listOnly('one') }, '400 ValidationError'],
      [{ Policy: '' }, '400 ValidationError'],
      [{ Policy: '{' }, '400 MalformedPolicyDocument'],
      [{ Policy: listOnly(`one/${'x'.repeat(2048)}`) }, '400 PackedPolicyTooLarge'],
      [{ Policy: 'x'.repeat(40_000) }, '400 ValidationError'],
      ...['0', '899', '43201', '1e3'].map((DurationSeconds): [Fields, string] => [
        { DurationSeconds },
        '400 ValidationError',
      ]),
      [{ RoleSessionName: '<a>' }, '400 ValidationError'],
      [{ Action: 'GetSessionToken' }, '501 NotImplemented'],
    ]
    for (const [fields, outcome] of cases) {
      const reply = await sts.call(kit.keys.main, 'AssumeRole', fields)
      expect(outcomeOf(reply), reply.text).to.equal(outcome)
      expect(reply.text).to.match(/<ErrorResponse xmlns="[^"]+"><Error><Type>/)
    }
    const twice = { path: '/?Policy=a', body: formOf('AssumeRole', { Policy: 'b' }) }
    expect(outcomeOf(await sts.send(twice))).to.equal('400 ValidationError')
  })
})

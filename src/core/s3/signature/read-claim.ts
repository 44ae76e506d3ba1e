/** Finds the signature of a request or of a POST form. Without one, the caller is anonymous. */

import { S3Error } from '../errors.ts'
import type { RequestHead } from '../request/head.ts'
import { type Claim, mismatch } from './claim.ts'
import { type Signer, v4Algorithm } from './signer.ts'
import { parseAmzDate } from './times.ts'
import { headerClaimV2, queryClaimV2 } from './v2.ts'
import { headerClaimV4, parseCredential, queryClaimV4 } from './v4.ts'

function invalid(name: string, message: string): S3Error {
  return new S3Error('InvalidArgument', message, { fields: { ArgumentName: name } })
}

/** Throws if the signature is malformed or out of date. */
export function readClaim(head: RequestHead, nowMs: number): Claim | undefined {
  const { query } = head
  const authorization = head.headers['authorization'] ?? ''
  const isV4Url = query.has('X-Amz-Algorithm') || query.has('X-Amz-Credential') || query.has('X-Amz-Signature')
  const isV2Url = query.has('AWSAccessKeyId') || query.has('Signature')
  if (Number(authorization !== '') + Number(isV4Url) + Number(isV2Url) > 1) {
    const ways = 'the X-Amz-Algorithm query parameter, the Signature query parameter or the Authorization header'
    throw invalid('Authorization', `Only one auth mechanism allowed; specify only ${ways}`)
  }
  if (isV4Url) return queryClaimV4(head, nowMs)
  if (isV2Url) return queryClaimV2(head, nowMs)
  if (authorization === '') return undefined
  if (authorization.startsWith(`${v4Algorithm} `)) return headerClaimV4(head, authorization, nowMs)
  if (authorization.startsWith('AWS ')) return headerClaimV2(head, authorization, nowMs)
  throw invalid('Authorization', 'Unsupported Authorization Type')
}

/** The claim of a form, which signs its `policy` field. `fields` has names in lower case. */
export function readFormClaim(fields: ReadonlyMap<string, string>): Claim | undefined {
  const required = (name: string): string => {
    const value = fields.get(name.toLowerCase())
    if (value !== undefined) return value
    const advice = 'If it is specified, please check the order of the fields.'
    throw invalid(name, `Bucket POST must contain a field named '${name}'. ${advice}`)
  }
  const claimOf = (
    facts: Pick<Claim, 'accessKeyId' | 'version' | 'signedMs'>,
    signature: string,
    sign: (signer: Signer, secret: string, policy: string) => string,
  ): Claim => {
    const policy = required('policy')
    const verify = (signer: Signer, secret: string): void => {
      if (signer.matches(sign(signer, secret, policy), signature)) return
      throw mismatch(facts.accessKeyId, { StringToSign: policy, SignatureProvided: signature })
    }
    return { ...facts, place: 'form', verify }
  }
  if (fields.has('x-amz-algorithm') || fields.has('x-amz-credential') || fields.has('x-amz-signature')) {
    if (required('X-Amz-Algorithm') !== v4Algorithm)
      throw invalid('X-Amz-Algorithm', `Only ${v4Algorithm} is supported.`)
    const amzDate = required('X-Amz-Date')
    const signedMs = parseAmzDate(amzDate)
    if (!(signedMs >= 0)) throw invalid('X-Amz-Date', 'X-Amz-Date must be formatted via ISO8601 Long format')
    const { accessKeyId, scope } = parseCredential(required('X-Amz-Credential'), amzDate, 'InvalidArgument')
    return claimOf({ accessKeyId, version: 4, signedMs }, required('X-Amz-Signature'), (signer, secret, policy) =>
      signer.signV4(signer.key(secret, scope), policy),
    )
  }
  if (!fields.has('awsaccesskeyid') && !fields.has('signature')) return undefined
  const facts = { accessKeyId: required('AWSAccessKeyId'), version: 2, signedMs: undefined } as const
  return claimOf(facts, required('Signature'), (signer, secret, policy) => signer.signV2(secret, policy, 'utf8'))
}

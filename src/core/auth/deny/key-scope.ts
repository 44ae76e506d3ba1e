/** Which requests give a condition key a value, and of which type. A key that is not listed never has one. */

export interface KeyScope {
  readonly actions: RegExp
  /** The operators that can match its values, besides those for strings. */
  readonly operators: RegExp | undefined
  /** All the values that a successful request can have, if they are few. */
  readonly values: readonly string[] | undefined
}

const all = /^/
const overS3 = /^s3:/
const listing = /^s3:ListBucket/
const transfer = /^s3:(PutObject|GetObject|Replicate)/
const write = /^s3:(PutObject|Replicate|Bypass)/
const withAcl = /^s3:(PutObject|Replicate|PutBucketAcl|CreateBucket)/
const number = /^Numeric/
/** A client chooses the text, so it may be a number, a date or an address. */
const anyOperator = /^/
const bool = ['true', 'false']

const rows: readonly (readonly [keys: string, actions: RegExp, operators?: RegExp | undefined, values?: string[]])[] = [
  ['aws:CurrentTime', all, /^Date/],
  ['aws:EpochTime', all, /^(Date|Numeric)/],
  ['aws:PrincipalType', all, undefined, ['User', 'Anonymous']],
  ['aws:SecureTransport', all, /^Bool/, bool],
  ['aws:SourceIp', all, /^IpAddress/],
  ['aws:userid aws:username s3:TlsVersion', all, number],
  ['aws:groups jwt:', all, anyOperator],
  ['aws:Referer aws:UserAgent s3:x-amz-content-sha256', overS3],
  ['s3:authType', overS3, undefined, ['REST-HEADER', 'REST-QUERY-STRING', 'POST']],
  ['s3:signatureversion', overS3, undefined, ['AWS', 'AWS4-HMAC-SHA256']],
  ['s3:signatureAge', overS3, number],
  ['s3:prefix s3:delimiter', listing, anyOperator],
  ['s3:max-keys', listing, number],
  ['s3:VersionId', /^s3:(GetObject|DeleteObject|PutObject.|Bypass)/],
  ['s3:ExistingObjectTag/', /^s3:(GetObject|PutObject.|DeleteObject.*Tagging|ReplicateTags)/, anyOperator],
  ['s3:RequestObjectTag/ s3:RequestObjectTagKeys', write, anyOperator],
  ['s3:ObjectCreationOperation', /^s3:(Put|Replicate)Object$/, /^Bool/, bool],
  ['s3:if-match s3:if-none-match', /^s3:(Get|Put|Delete|Replicate)Object/],
  ['s3:object-lock-mode', write, undefined, ['GOVERNANCE', 'COMPLIANCE']],
  ['s3:object-lock-legal-hold', write, undefined, ['ON', 'OFF']],
  ['s3:object-lock-retain-until-date', write, /^Date/],
  ['s3:object-lock-remaining-retention-days', write, number],
  ['s3:LocationConstraint s3:x-amz-object-ownership s3:x-amz-bucket-namespace', /^s3:CreateBucket$/],
  ['s3:x-amz-acl s3:x-amz-grant-full-control s3:x-amz-grant-read s3:x-amz-grant-write', withAcl],
  ['s3:x-amz-grant-read-acp s3:x-amz-grant-write-acp', withAcl],
  ['s3:x-amz-copy-source s3:x-amz-storage-class s3:x-amz-website-redirect-location', write],
  ['s3:x-amz-metadata-directive', write, undefined, ['COPY', 'REPLACE']],
  ['s3:x-amz-server-side-encryption', write],
  ['s3:x-amz-server-side-encryption-customer-algorithm', transfer],
  ['s3:x-amz-server-side-encryption-aws-kms-key-id', write, /^Arn/],
]

const scopes: ReadonlyMap<string, KeyScope> = new Map(
  rows.flatMap(([keys, actions, operators, values]) =>
    keys.split(' ').map((key) => [key, { actions, operators, values }] as const),
  ),
)

export function scopeOf(key: string): KeyScope | undefined {
  return scopes.get(key.startsWith('jwt:') ? 'jwt:' : key.replace(/\/.*/s, '/'))
}

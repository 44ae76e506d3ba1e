/** Which of Holdfast's actions a statement of MinIO covers. MinIO checks some requests under another action than S3 does. */

import { words } from '../foreign/names.ts'
import { matches, parsePattern } from '../pattern.ts'
import { credentialActions, knownActions } from '../vocabulary.ts'

/** Holdfast's action, and those under which MinIO allows the same request. */
type Row = readonly [own: string, ...minio: string[]]

function same(text: string): Row[] {
  return words('s3:', text).map((action) => [action, action])
}

function under(minio: string, text: string): Row[] {
  return words('s3:', text).map((action) => [action, `s3:${minio}`])
}

const rows = {
  bucket: [
    ...same(
      `CreateBucket DeleteBucket DeleteBucketPolicy GetBucketLocation GetBucketNotification GetBucketObjectLockConfiguration
      GetBucketPolicy GetBucketPolicyStatus GetBucketTagging GetBucketVersioning GetEncryptionConfiguration
      GetLifecycleConfiguration GetReplicationConfiguration ListAllMyBuckets ListBucket ListBucketMultipartUploads
      PutBucketNotification PutBucketObjectLockConfiguration PutBucketPolicy PutBucketTagging PutBucketVersioning
      PutEncryptionConfiguration PutLifecycleConfiguration PutReplicationConfiguration`,
    ),
    ['s3:ListBucketVersions', 's3:ListBucketVersions', 's3:ListBucket'],
    ...under('GetBucketCors', 'GetBucketCORS'),
    ...under('PutBucketCors', 'PutBucketCORS'),
    ...under(
      'GetBucketPolicy',
      `GetAccelerateConfiguration GetBucketAcl GetBucketLogging GetBucketOwnershipControls GetBucketPublicAccessBlock
      GetBucketRequestPayment GetBucketWebsite`,
    ),
    ...under('PutBucketPolicy', 'PutBucketAcl PutBucketOwnershipControls PutBucketPublicAccessBlock'),
  ],
  object: [
    ...same(
      `AbortMultipartUpload BypassGovernanceRetention DeleteObject DeleteObjectTagging GetObject GetObjectAttributes
      GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectVersionAttributes GetObjectVersionForReplication
      ListMultipartUploadParts PutObject PutObjectLegalHold PutObjectRetention PutObjectTagging ReplicateDelete
      ReplicateObject ReplicateTags`,
    ),
    ...under('GetObject', 'GetObjectVersion'),
    ...under('DeleteObject', 'DeleteObjectVersion'),
    ...under('GetObjectTagging', 'GetObjectVersionTagging'),
    ...under('PutObjectTagging', 'PutObjectVersionTagging'),
    ...under('DeleteObjectTagging', 'DeleteObjectVersionTagging'),
  ],
  /** MinIO checks these on the bucket, and Holdfast on the object. */
  acl: [
    ...under('GetBucketPolicy', 'GetObjectAcl GetObjectVersionAcl'),
    ...under('PutBucketPolicy', 'PutObjectAcl PutObjectVersionAcl'),
  ],
} satisfies Record<string, readonly Row[]>

export type Target = keyof typeof rows

export interface Covered extends Readonly<Record<Target, readonly string[]>> {
  readonly isAll: boolean
  /** What users may do with their own keys unless a Deny applies. */
  readonly credentials: readonly string[]
  /** The entries of Action that give none of the above. */
  readonly unused: readonly string[]
}

/** MinIO compares names with their case, and reads `s3:GetObjectVersion` as `s3:GetObject` too. */
function names(entry: string, action: string): boolean {
  return (
    matches(parsePattern(entry, 'Action'), action, {}) || (entry === 's3:GetObjectVersion' && action === 's3:GetObject')
  )
}

const firstNames: ReadonlyMap<string, string | undefined> = new Map(
  Object.values<readonly Row[]>(rows).flatMap((list) => list.map(([own, minio]) => [own, minio] as const)),
)

/** The action under which MinIO checks a request. */
export function checkedAs(action: string): string {
  return firstNames.get(action) ?? action
}

export function isCheckedOnBucket(action: string): boolean {
  return rows.acl.some(([own]) => own === action)
}

/** All that a statement in MinIO's dialect can allow or deny. */
export const minioActions: readonly string[] = [
  ...knownActions.filter((action) => action.startsWith('s3:')),
  ...words('s3:', 'GetBucketCors PutBucketCors ListenBucketNotification'),
  ...credentialActions,
]

export function actionsNamedBy(entry: string): string[] {
  const pattern = entry.includes('$') ? [] : parsePattern(entry, 'Action')
  const found = minioActions.filter((action) => matches(pattern, action, {}))
  return entry === 's3:GetObjectVersion' ? [...found, 's3:GetObject'] : found
}

/** An empty `listed` stands for all actions. */
export function coveredBy(listed: readonly string[], excepted: readonly string[], isAllow: boolean): Covered {
  const covers = (action: string): boolean =>
    (listed.length === 0 || listed.some((entry) => names(entry, action))) &&
    !excepted.some((entry) => names(entry, action))
  // A Deny also binds the action that it names, as that on `s3:DeleteObjectVersion` does in MinIO.
  const isBound = (own: string): boolean => !isAllow && listed.length > 0 && covers(own)
  const isCovered = ([own, ...minio]: Row): boolean =>
    minio.some(covers) || isBound(own) || (!isAllow && own === 's3:DeleteObjectVersion' && covers(own))
  const of = (target: Target): string[] => (rows[target] as readonly Row[]).filter(isCovered).map(([own]) => own)
  const all = Object.values<readonly Row[]>(rows).flat()
  const isUsed = (entry: string): boolean => all.some((row) => isCovered(row) && row.some((one) => names(entry, one)))
  return {
    bucket: of('bucket'),
    object: of('object'),
    acl: of('acl'),
    isAll: all.every(isCovered),
    credentials: credentialActions.filter(covers),
    unused: listed.filter((entry) => !isUsed(entry)),
  }
}

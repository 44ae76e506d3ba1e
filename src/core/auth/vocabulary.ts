/**
 * The actions and condition keys that a policy may name. All those of Amazon S3 are accepted, so that an existing policy
 * loads unchanged. So are those in foreign/names.ts. Any other name is refused,
 * because a misspelt Deny would protect nothing.
 */

import { clusterActions } from '../../model/access/actions.ts'
import { foreignKeys, isOtherService, words } from './foreign/names.ts'

/** Settings that have a Get and a Put action. */
const s3Settings = `
  AccelerateConfiguration AccessGrantsInstanceResourcePolicy AccessPointConfigurationForObjectLambda AccessPointPolicy
  AccessPointPolicyForObjectLambda AccountPublicAccessBlock AnalyticsConfiguration BucketAbac BucketAcl BucketCORS
  BucketLogging BucketNotification BucketObjectLockConfiguration BucketOwnershipControls BucketPolicy
  BucketPublicAccessBlock BucketRequestPayment BucketTagging BucketVersioning BucketWebsite EncryptionConfiguration
  IntelligentTieringConfiguration InventoryConfiguration JobTagging LifecycleConfiguration MetricsConfiguration
  MultiRegionAccessPointPolicy Object ObjectAcl ObjectLegalHold ObjectRetention ObjectTagging ObjectVersionAcl
  ObjectVersionTagging ReplicationConfiguration StorageLensConfiguration StorageLensConfigurationTagging`

/** Things that have a Create and a Delete action. */
const s3Things = `
  AccessGrant AccessGrantsInstance AccessGrantsLocation AccessPoint AccessPointForObjectLambda Bucket
  BucketMetadataTableConfiguration MultiRegionAccessPoint StorageLensGroup`

const s3Others = `
  AbortMultipartUpload AssociateAccessGrantsIdentityCenter BypassGovernanceRetention CreateJob
  DeleteAccessGrantsInstanceResourcePolicy DeleteAccessPointPolicy DeleteAccessPointPolicyForObjectLambda
  DeleteBucketOwnershipControls DeleteBucketPolicy DeleteBucketWebsite DeleteJobTagging DeleteObject DeleteObjectTagging
  DeleteObjectVersion DeleteObjectVersionTagging DeleteStorageLensConfiguration DeleteStorageLensConfigurationTagging
  DescribeJob DescribeMultiRegionAccessPointOperation DissociateAccessGrantsIdentityCenter GetAccessGrant
  GetAccessGrantsInstance GetAccessGrantsInstanceForPrefix GetAccessGrantsLocation GetAccessPoint
  GetAccessPointForObjectLambda GetAccessPointPolicyStatus GetAccessPointPolicyStatusForObjectLambda GetBucketLocation
  GetBucketMetadataTableConfiguration GetBucketPolicyStatus GetDataAccess GetMultiRegionAccessPoint
  GetMultiRegionAccessPointPolicyStatus GetMultiRegionAccessPointRoutes GetObjectAttributes GetObjectTorrent
  GetObjectVersion GetObjectVersionAttributes GetObjectVersionForReplication GetObjectVersionTorrent
  GetStorageLensDashboard GetStorageLensGroup InitiateReplication ListAccessGrants ListAccessGrantsInstances
  ListAccessGrantsLocations ListAccessPoints ListAccessPointsForObjectLambda ListAllMyBuckets ListBucket
  ListBucketMultipartUploads ListBucketVersions ListCallerAccessGrants ListJobs ListMultiRegionAccessPoints
  ListMultipartUploadParts ListStorageLensConfigurations ListStorageLensGroups ListTagsForResource
  ObjectOwnerOverrideToBucketOwner PauseReplication PutAccessPointPublicAccessBlock ReplicateDelete ReplicateObject
  ReplicateTags RestoreObject SubmitMultiRegionAccessPointRoutes TagResource UntagResource UpdateAccessGrantsLocation
  UpdateBucketMetadataInventoryTableConfiguration UpdateBucketMetadataJournalTableConfiguration UpdateJobPriority
  UpdateJobStatus UpdateObjectEncryption UpdateStorageLensGroup`

export const knownActions: readonly string[] = [
  ...words('s3:Get', s3Settings),
  ...words('s3:Put', s3Settings),
  ...words('s3:Create', s3Things),
  ...words('s3:Delete', s3Things),
  ...words('s3:', s3Others),
  ...Object.keys(clusterActions),
]

/** What users may do with their own credentials unless a Deny applies. MinIO has the same names and the same rule. */
export const credentialActions = [
  'admin:CreateServiceAccount',
  'admin:UpdateServiceAccount',
  'admin:RemoveServiceAccount',
  'admin:ListServiceAccounts',
  'sts:AssumeRole',
  'sts:AssumeRoleWithWebIdentity',
] as const

/** The claims of a web identity token that a policy can read as `jwt:NAME`. MinIO has the same ones. */
export const policyClaims: readonly string[] = words(
  '',
  `address aud birthdate client_id email family_name gender given_name groups iss jti middle_name name nickname
  phone_number picture preferred_username profile scope sub upn website`,
)

/** True for the keys that hold the caller's claims and groups. */
export function isIdentityKey(key: string): boolean {
  return key.startsWith('jwt:') || key === 'aws:groups'
}

export const knownConditionKeys: readonly string[] = [
  'aws:groups',
  ...policyClaims.map((claim) => `jwt:${claim}`),
  ...words('aws:', 'CurrentTime EpochTime PrincipalType Referer SecureTransport SourceIp UserAgent userid username'),
  ...words(
    's3:',
    `AccessGrantScope AccessGrantsInstanceArn AccessGrantsLocationScope AccessPointNetworkOrigin DataAccessPointAccount
    DataAccessPointArn ExistingJobOperation ExistingJobPriority InventoryAccessibleOptionalFields JobSuspendedCause
    LocationConstraint ObjectCreationOperation RequestJobOperation RequestJobPriority RequestObjectTagKeys
    ResourceAccount TlsVersion VersionId authType delimiter destinationRegion if-match if-none-match
    isReplicationPauseRequest max-keys object-lock-legal-hold object-lock-mode object-lock-remaining-retention-days
    object-lock-retain-until-date prefix resourceArnBeingAuthorized signatureAge signatureversion`,
  ),
  ...words(
    's3:x-amz-',
    `acl bucket-namespace content-sha256 copy-source grant-full-control grant-read grant-read-acp grant-write
    grant-write-acp metadata-directive object-ownership server-side-encryption server-side-encryption-aws-kms-key-id
    server-side-encryption-customer-algorithm storage-class website-redirect-location`,
  ),
]

/** A tag's name follows these. */
const tagKeyPrefixes = words('s3:', 'AccessPointTag/ BucketTag/ ExistingObjectTag/ RequestObjectTag/')

function byLowerCase(names: readonly string[]): ReadonlyMap<string, string> {
  return new Map(names.map((name) => [name.toLowerCase(), name]))
}

const actions = byLowerCase(knownActions)
const conditionKeys = byLowerCase([...knownConditionKeys, ...tagKeyPrefixes])
const foreignConditionKeys = byLowerCase(foreignKeys)

/** The action as this file spells it, because a policy may use any case. Undefined if it is unknown. */
export function canonicalAction(name: string): string | undefined {
  return actions.get(name.toLowerCase())
}

/** The same for a condition key. A tag's name keeps its case. */
export function canonicalKey(name: string): string | undefined {
  return findKey(conditionKeys, name)
}

/** Like `canonicalKey`, but it also accepts the keys that Holdfast lacks. */
export function acceptedKey(name: string): string | undefined {
  const known = canonicalKey(name) ?? findKey(foreignConditionKeys, name)
  if (known !== undefined) return known
  const [, service = ''] = /^([^:]+):./.exec(name) ?? []
  return isOtherService(service.toLowerCase(), true) ? name : undefined
}

function findKey(keys: ReadonlyMap<string, string>, name: string): string | undefined {
  const tagAt = name.indexOf('/') + 1
  if (tagAt === 0) return keys.get(name.toLowerCase())
  const prefix = keys.get(name.slice(0, tagAt).toLowerCase())
  return prefix === undefined || tagAt === name.length ? undefined : prefix + name.slice(tagAt)
}

/** The services, actions and condition keys that policies from AWS and MinIO name, and that Holdfast lacks. */

import { editDistance } from '../../../base/suggest.ts'

export function words(prefix: string, text: string): string[] {
  return text
    .trim()
    .split(/\s+/)
    .map((word) => prefix + word)
}

/** Each row has the actions that do the same in Holdfast, and then the foreign ones. */
const rows: readonly (readonly [string[], string[]])[] = [
  [['s3:ListBucket'], ['s3:HeadBucket']],
  [['s3:ListBucketVersions'], words('s3:', 'ListenBucketNotification ListenNotification')],
  [['s3:PutBucketCORS'], ['s3:DeleteBucketCors']],
  [['s3:PutReplicationConfiguration'], ['s3:ResetBucketReplicationState']],
  [
    ['holdfast:Monitor'],
    words(
      'admin:',
      `BandwidthMonitor ClusterInfo DataUsageInfo DriveInfo DriveList GetBucketTarget NodeInfo NodeList OBDInfo PoolInfo
      PoolList Prometheus ServerInfo SetInfo SiteReplicationInfo StorageInfo`,
    ),
  ],
  [['holdfast:Operate'], words('admin:', 'Heal Rebalance ServiceCordon ServiceFreeze ServiceRestart ServiceStop')],
  [['holdfast:Operate', 'holdfast:Membership'], words('admin:', 'Decommission ServerUpdate')],
  [['holdfast:Quotas'], words('admin:', 'GetBucketQuota SetBucketQuota')],
  [['holdfast:Chunks', 'holdfast:CheckObjects'], ['admin:InspectData']],
  [['holdfast:Backup'], words('admin:', 'ExportBucketMetadata ExportIAM KMSBackup')],
  [['holdfast:ManageAccess', 'holdfast:ManageJobs'], ['admin:ConfigUpdate']],
  [
    ['holdfast:ManageJobs', 'holdfast:RunJobs'],
    words(
      'admin:',
      `ReplicationDiff SetBucketTarget SiteReplicationAdd SiteReplicationDisable SiteReplicationOperation
      SiteReplicationRemove SiteReplicationResync`,
    ),
  ],
  [
    ['holdfast:ReadAccess'],
    [
      ...words('admin:', 'GetGroup GetPolicy GetUser ListGroups ListUserPolicies ListUsers'),
      ...words('iam:', 'GetGroup GetPolicy GetRole GetUser ListGroups ListPolicies ListRoles ListUsers'),
    ],
  ],
  [
    ['holdfast:ManageAccess'],
    [
      ...words(
        'admin:',
        `AddUserToGroup AttachUserOrGroupPolicy CreatePolicy CreateUser DeletePolicy DeleteUser DisableGroup DisableUser
        EnableGroup EnableUser ImportIAM KMSKeyRotate RemoveUserFromGroup UpdatePolicyAssociation`,
      ),
      ...['Create', 'Delete', 'Update'].flatMap((verb) => words(`iam:${verb}`, 'Group Role User')),
      ...['Attach', 'Delete', 'Detach', 'Put'].flatMap((verb) =>
        words(`iam:${verb}`, 'GroupPolicy RolePolicy UserPolicy'),
      ),
      ...words(
        'iam:',
        'AddUserToGroup CreatePolicy CreatePolicyVersion DeletePolicy RemoveUserFromGroup UpdateAssumeRolePolicy',
      ),
    ],
  ],
  [['admin:CreateServiceAccount'], ['admin:CreateServiceAccount', 'iam:CreateAccessKey']],
  [['admin:UpdateServiceAccount'], ['admin:UpdateServiceAccount', 'iam:UpdateAccessKey']],
  [['admin:RemoveServiceAccount'], ['admin:RemoveServiceAccount', 'iam:DeleteAccessKey']],
  [['admin:ListServiceAccounts'], ['admin:ListServiceAccounts', 'iam:ListAccessKeys']],
  [['sts:AssumeRole'], ['sts:AssumeRole']],
  [['sts:AssumeRoleWithWebIdentity'], ['sts:AssumeRoleWithWebIdentity']],
  [
    [],
    [
      ...words(
        's3:',
        `DeleteObjectAnnotation ForceDeleteBucket GetBucketQOS GetObjectAnnotation GetObjectVersionAnnotationForReplication
        ListObjectAnnotations PutBucketQOS PutObjectAnnotation PutObjectFanOut ReplicateObjectAnnotation`,
      ),
      ...words(
        'admin:',
        `CancelBatchJob ChangeMyPassword ConsoleLog DeltaSharing DescribeBatchJob DistJobStatus ForceUnlock GenerateBatchJob
        GetBucketCompression ImportBucketMetadata InventoryControl KMSCreateKey KMSEnable KMSKeyStatus KMSRestore LicenseInfo
        ListBatchJobs ListTemporaryAccounts ListTier Profiling ReadAPILogs ReadAlerts ReadAuditLogs ReadErrorLogs ServerTrace
        SetBucketCompression SetTier StartBatchJob TopLocksInfo`,
      ),
      ...words(
        'admin:DeltaSharing',
        'CreateShare CreateToken DeleteShare DeleteToken GetShare ListShares ListTokens UpdateShare',
      ),
      ...words('admin:TablesReplication', 'Add CatalogAdmin Info Remove StartFailover'),
      ...words('kms:', 'CreateKey Decrypt DescribeKey Encrypt GenerateDataKey KeyStatus ListKeys Status'),
    ],
  ],
]

/** The actions of Holdfast that a Deny on each foreign action binds. Complete for `s3:` and `admin:`. */
export const counterparts: ReadonlyMap<string, readonly string[]> = new Map(
  rows.flatMap(([own, foreign]) => foreign.map((name) => [name, own] as const)),
)

export const foreignKeys: readonly string[] = [
  ...words(
    'aws:',
    `AssumedRoot CalledVia CalledViaFirst CalledViaLast ChatbotSourceArn Ec2InstanceSourcePrivateIPv4 Ec2InstanceSourceVpc
    FederatedProvider MultiFactorAuthAge MultiFactorAuthPresent PrincipalAccount PrincipalArn PrincipalIsAWSService
    PrincipalOrgID PrincipalOrgPaths PrincipalServiceName PrincipalServiceNamesList PrincipalTag/ RequestTag/
    RequestedRegion ResourceAccount ResourceOrgID ResourceOrgPaths ResourceTag/ SourceAccount SourceArn SourceIdentity
    SourceOrgID SourceOrgPaths SourceOwner SourceVpc SourceVpcArn SourceVpce TagKeys TokenIssueTime ViaAWSService
    VpcSourceIp VpceAccount VpceOrgID VpceOrgPaths`,
  ),
  ...words('ldap:', 'groups user username'),
  ...words('s3:x-amz-', 'annotation-directive object-if-match'),
  ...words('cognito-identity.amazonaws.com:', 'amr aud sub'),
  'svc:DurationSeconds',
]

/** No request comes from a service of AWS, so these foreign keys have a known value. */
export const fixedValues: Readonly<Record<string, string>> = {
  'aws:PrincipalIsAWSService': 'false',
  'aws:ViaAWSService': 'false',
}

/** Those that often share a policy with S3, and those whose names resemble one of `guardedPrefixes`. */
const commonServices: ReadonlySet<string> = new Set(
  words(
    '',
    `account aps athena backup cloudformation cloudfront cloudtrail cloudwatch datasync dms dynamodb ec2 ecr ecs eks
    elasticfilesystem elasticmapreduce events firehose fms glacier glue iam kinesis kms lakeformation lambda logs memory
    oam organizations ram rds redshift route53 s3-object-lambda s3-outposts s3express s3files s3tables s3vectors sagemaker
    secretsmanager ses sms sns sqs ssm sts tag transfer`,
  ),
)

const guardedPrefixes = words('', 's3 holdfast admin aws iam jwt kms ldap minio sts svc')

/**
 * AWS adds services all the time, so with `mayBeRare` any name passes that is not a likely typo. A Deny must name a common
 * one, because a misspelt Deny would protect nothing.
 */
export function isOtherService(name: string, mayBeRare: boolean): boolean {
  if (commonServices.has(name)) return true
  if (!mayBeRare || !/^(?!s3)[a-z][a-z0-9-]{1,39}$/.test(name)) return false
  return guardedPrefixes.every((known) => editDistance(name, known) > (known.length > 4 ? 2 : 1))
}

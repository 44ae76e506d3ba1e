/**
 * What the gateway does with each operation, request member and enum value of the S3 service model. Before you add a
 * member to `working` or `withoutEffect`, make sure that it promises no protection or condition that the gateway ignores.
 */

const words = (text: string): string[] => text.trim().split(/\s+/)
/** The owner `*` stands for every operation. */
const members = (owners: string, names: string): string[] =>
  words(owners).flatMap((owner) => words(names).map((name) => `${owner}.${name}`))
const values = (type: string, names: string): string[] => words(names).map((name) => `${type}=${name}`)

/** They read a setting that no bucket has, so no member of theirs can change the answer. */
export const emptyReads = words(`
  GetBucketAbac GetBucketAccelerateConfiguration GetBucketAnalyticsConfiguration GetBucketDefaultStorageClass
  GetBucketIntelligentTieringConfiguration GetBucketInventoryConfiguration GetBucketLogging GetBucketMetricsConfiguration
  GetBucketReplication GetBucketRequestPayment GetBucketWebsite ListBucketAnalyticsConfigurations
  ListBucketIntelligentTieringConfigurations ListBucketInventoryConfigurations ListBucketMetricsConfigurations`)

/** AWS serves these on other hosts. */
export const otherServices = words('ListDirectoryBuckets WriteGetObjectResponse')

/** Every operation that is in none of the three lists must answer 501. */
export const offered = words(`
  AbortMultipartUpload CompleteMultipartUpload CopyObject CreateBucket CreateMultipartUpload DeleteBucket DeleteBucketCors
  DeleteBucketEncryption DeleteBucketLifecycle DeleteBucketOwnershipControls DeleteBucketPolicy DeleteBucketTagging
  DeleteObject DeleteObjects DeleteObjectTagging DeletePublicAccessBlock GetBucketAcl GetBucketCors GetBucketEncryption
  GetBucketLifecycleConfiguration GetBucketLocation GetBucketNotificationConfiguration GetBucketOwnershipControls
  GetBucketPolicy GetBucketPolicyStatus GetBucketTagging GetBucketVersioning GetObject GetObjectAcl GetObjectAttributes
  GetObjectLegalHold GetObjectLockConfiguration GetObjectRetention GetObjectTagging GetPublicAccessBlock HeadBucket
  HeadObject ListBuckets ListMultipartUploads ListObjects ListObjectsV2 ListObjectVersions ListParts PutBucketAcl
  PutBucketCors PutBucketEncryption PutBucketLifecycleConfiguration PutBucketNotificationConfiguration
  PutBucketOwnershipControls PutBucketPolicy PutBucketTagging PutBucketVersioning PutObject PutObjectAcl
  PutObjectLegalHold PutObjectLockConfiguration PutObjectRetention PutObjectTagging PutPublicAccessBlock UploadPart
  UploadPartCopy`)

const creators = 'PutObject CopyObject CreateMultipartUpload'
const listings = 'ListObjects ListObjectsV2 ListObjectVersions'
const summed = 'PutObject UploadPart CompleteMultipartUpload CompletedPart'
const customerKey = 'SSECustomerAlgorithm SSECustomerKey SSECustomerKeyMD5'

export const working: readonly string[] = [
  ...members('*', 'Bucket Key ExpectedBucketOwner ContentMD5 ChecksumAlgorithm'),

  // Objects
  ...members(
    creators,
    `CacheControl ContentDisposition ContentEncoding ContentLanguage ContentType Expires Metadata Tagging StorageClass
    ServerSideEncryption ObjectLockMode ObjectLockRetainUntilDate ObjectLockLegalHoldStatus`,
  ),
  ...members(`${creators} GetObject HeadObject GetObjectAttributes`, customerKey),
  ...members('PutObject UploadPart', 'Body ContentLength'),
  ...members('PutObject CopyObject CompleteMultipartUpload GetObject HeadObject', 'IfMatch IfNoneMatch'),
  ...members(summed, 'ChecksumCRC32 ChecksumCRC32C ChecksumCRC64NVME ChecksumSHA1 ChecksumSHA256'),
  ...members(summed, 'ChecksumSHA512 ChecksumMD5 ChecksumXXHASH3 ChecksumXXHASH64 ChecksumXXHASH128'),
  ...members(
    'GetObject HeadObject',
    `IfModifiedSince IfUnmodifiedSince Range PartNumber ChecksumMode VersionId ResponseCacheControl ResponseExpires
    ResponseContentDisposition ResponseContentEncoding ResponseContentLanguage ResponseContentType`,
  ),
  ...members('GetObjectAttributes', 'VersionId MaxParts PartNumberMarker ObjectAttributes'),
  ...members(
    'CopyObject UploadPartCopy',
    `CopySource CopySourceIfMatch CopySourceIfNoneMatch CopySourceIfModifiedSince CopySourceIfUnmodifiedSince
    CopySourceSSECustomerAlgorithm CopySourceSSECustomerKey CopySourceSSECustomerKeyMD5 ExpectedSourceBucketOwner`,
  ),
  ...members('CopyObject', 'MetadataDirective TaggingDirective'),
  ...members('DeleteObject', 'VersionId IfMatch IfMatchLastModifiedTime IfMatchSize'),
  ...members('DeleteObject DeleteObjects PutObjectRetention', 'BypassGovernanceRetention'),
  ...members('DeleteObjects', 'Delete'),
  ...members('Delete', 'Objects Quiet'),
  ...members('ObjectIdentifier', 'Key VersionId ETag LastModifiedTime Size'),
  ...values('ChecksumAlgorithm', 'CRC32 CRC32C CRC64NVME SHA1 SHA256 SHA512 MD5 XXHASH3 XXHASH64 XXHASH128'),
  ...values('ChecksumMode', 'ENABLED'),
  ...values('MetadataDirective', 'COPY REPLACE'),
  ...values('TaggingDirective', 'COPY REPLACE'),
  ...values('ObjectAttributes', 'ETag Checksum ObjectParts StorageClass ObjectSize'),
  ...values('ServerSideEncryption', 'AES256'),
  ...values('StorageClass', 'STANDARD'),

  // Multipart uploads
  ...members('UploadPart UploadPartCopy CompleteMultipartUpload', `UploadId ${customerKey}`),
  ...members('UploadPart UploadPartCopy', 'PartNumber'),
  ...members('UploadPartCopy', 'CopySourceRange'),
  ...members('CreateMultipartUpload', 'ChecksumType'),
  ...members('CompleteMultipartUpload', 'MultipartUpload ChecksumType MpuObjectSize'),
  ...members('CompletedMultipartUpload', 'Parts'),
  ...members('CompletedPart', 'ETag PartNumber'),
  ...members('AbortMultipartUpload', 'UploadId'),
  ...values('ChecksumType', 'COMPOSITE FULL_OBJECT'),

  // Listings
  ...members(`${listings} ListMultipartUploads`, 'Prefix Delimiter EncodingType'),
  ...members(listings, 'MaxKeys'),
  ...members('ListObjects', 'Marker'),
  ...members('ListObjectsV2', 'ContinuationToken FetchOwner StartAfter'),
  ...members('ListObjectVersions', 'KeyMarker VersionIdMarker'),
  ...members('ListMultipartUploads', 'KeyMarker UploadIdMarker MaxUploads'),
  ...members('ListParts', 'UploadId MaxParts PartNumberMarker'),
  ...members('ListBuckets', 'MaxBuckets ContinuationToken Prefix BucketRegion'),
  ...values('EncodingType', 'url'),

  // Tags and object lock
  ...members('GetObjectTagging PutObjectTagging DeleteObjectTagging', 'VersionId'),
  ...members('PutObjectTagging PutBucketTagging', 'Tagging'),
  ...members('Tagging', 'TagSet'),
  ...members('Tag', 'Key Value'),
  ...members('GetObjectRetention PutObjectRetention GetObjectLegalHold PutObjectLegalHold', 'VersionId'),
  ...members('PutObjectRetention', 'Retention'),
  ...members('ObjectLockRetention', 'Mode RetainUntilDate EventHold'),
  ...members(creators, 'ObjectLockEventHold'),
  ...members('PutObjectLegalHold', 'LegalHold'),
  ...members('ObjectLockLegalHold', 'Status'),
  ...members('PutObjectLockConfiguration', 'ObjectLockConfiguration'),
  ...members('ObjectLockConfiguration', 'ObjectLockEnabled Rule'),
  ...members('ObjectLockRule', 'DefaultRetention'),
  ...members('DefaultRetention', 'Mode Days Years'),
  ...values('ObjectLockMode', 'GOVERNANCE COMPLIANCE'),
  ...values('ObjectLockRetentionMode', 'GOVERNANCE COMPLIANCE'),
  ...values('ObjectLockLegalHoldStatus', 'ON OFF'),
  ...values('ObjectLockEnabled', 'Enabled'),

  // Access
  ...members(
    `${creators} CreateBucket PutBucketAcl PutObjectAcl`,
    'ACL GrantFullControl GrantRead GrantReadACP GrantWriteACP',
  ),
  ...members('CreateBucket PutBucketAcl PutObjectAcl', 'GrantWrite'),
  ...members('PutBucketAcl PutObjectAcl', 'AccessControlPolicy'),
  ...members('GetObjectAcl PutObjectAcl', 'VersionId'),
  ...members('AccessControlPolicy', 'Grants Owner'),
  ...members('Grant', 'Grantee Permission'),
  ...members('Grantee', 'ID URI'),
  ...members('Owner', 'ID'),
  ...members('PutBucketPolicy', 'Policy'),
  ...members('PutBucketOwnershipControls', 'OwnershipControls'),
  ...members('OwnershipControls', 'Rules'),
  ...members('OwnershipControlsRule', 'ObjectOwnership'),
  ...members('PutPublicAccessBlock', 'PublicAccessBlockConfiguration'),
  ...members(
    'PublicAccessBlockConfiguration',
    'BlockPublicAcls IgnorePublicAcls BlockPublicPolicy RestrictPublicBuckets',
  ),
  ...values('BucketCannedACL', 'private public-read public-read-write authenticated-read'),
  ...values(
    'ObjectCannedACL',
    'private public-read public-read-write authenticated-read bucket-owner-read bucket-owner-full-control',
  ),
  ...values('Permission', 'FULL_CONTROL READ READ_ACP WRITE WRITE_ACP'),
  ...values('ObjectOwnership', 'BucketOwnerEnforced BucketOwnerPreferred ObjectWriter'),

  // Buckets and their other settings
  ...members('CreateBucket', 'CreateBucketConfiguration ObjectLockEnabledForBucket ObjectOwnership BucketNamespace'),
  ...members('CreateBucketConfiguration', 'Tags'),
  ...values('BucketNamespace', 'global'),
  ...members('PutBucketVersioning', 'VersioningConfiguration'),
  ...members('VersioningConfiguration', 'Status MFADelete'),
  ...values('BucketVersioningStatus', 'Enabled Suspended'),
  ...values('MFADelete', 'Disabled'),
  ...members('PutBucketEncryption', 'ServerSideEncryptionConfiguration'),
  ...members('ServerSideEncryptionConfiguration', 'Rules'),
  ...members('ServerSideEncryptionRule', 'ApplyServerSideEncryptionByDefault BlockedEncryptionTypes'),
  ...members('ServerSideEncryptionByDefault', 'SSEAlgorithm'),
  ...members('BlockedEncryptionTypes', 'EncryptionType'),
  ...values('EncryptionType', 'NONE'),
  ...members('PutBucketCors', 'CORSConfiguration'),
  ...members('CORSConfiguration', 'CORSRules'),
  ...members('CORSRule', 'ID AllowedHeaders AllowedMethods AllowedOrigins ExposeHeaders MaxAgeSeconds'),
  ...members('PutBucketLifecycleConfiguration', 'LifecycleConfiguration TransitionDefaultMinimumObjectSize'),
  ...members('BucketLifecycleConfiguration', 'Rules'),
  ...members(
    'LifecycleRule',
    'ID Status Prefix Filter Expiration NoncurrentVersionExpiration AbortIncompleteMultipartUpload',
  ),
  ...members('LifecycleRuleFilter', 'Prefix Tag ObjectSizeGreaterThan ObjectSizeLessThan And'),
  ...members('LifecycleRuleAndOperator', 'Prefix Tags ObjectSizeGreaterThan ObjectSizeLessThan'),
  ...members('LifecycleExpiration', 'Date Days ExpiredObjectDeleteMarker'),
  ...members('NoncurrentVersionExpiration', 'NoncurrentDays NewerNoncurrentVersions'),
  ...members('AbortIncompleteMultipartUpload', 'DaysAfterInitiation'),
  ...values('ExpirationStatus', 'Enabled Disabled'),
  ...values('TransitionDefaultMinimumObjectSize', 'all_storage_classes_128K'),
  ...members('PutBucketNotificationConfiguration', 'NotificationConfiguration'),
  ...members('NotificationConfiguration', 'QueueConfigurations TopicConfigurations LambdaFunctionConfigurations'),
  ...members('QueueConfiguration TopicConfiguration LambdaFunctionConfiguration', 'Id Events Filter'),
  ...members('QueueConfiguration', 'QueueArn'),
  ...members('TopicConfiguration', 'TopicArn'),
  ...members('LambdaFunctionConfiguration', 'LambdaFunctionArn'),
  ...members('NotificationConfigurationFilter', 'Key'),
  ...members('S3KeyFilter', 'FilterRules'),
  ...members('FilterRule', 'Name Value'),
  ...values('FilterRuleName', 'prefix suffix'),
  ...values(
    'Event',
    `s3:ObjectCreated:* s3:ObjectCreated:Put s3:ObjectCreated:Post s3:ObjectCreated:Copy
    s3:ObjectCreated:CompleteMultipartUpload s3:ObjectRemoved:* s3:ObjectRemoved:Delete s3:ObjectRemoved:DeleteMarkerCreated
    s3:LifecycleExpiration:* s3:LifecycleExpiration:Delete s3:LifecycleExpiration:DeleteMarkerCreated`,
  ),
]

/** Any value of these members is stored and returned. */
export const storedMembers: readonly string[] = [
  ...members(creators, 'WebsiteRedirectLocation'),
  ...members('ServerSideEncryptionRule', 'BucketKeyEnabled'),
  ...members('CreateBucketConfiguration', 'LocationConstraint'),
]

export const storedValues: readonly string[] = [
  ...values('StorageClass', 'REDUCED_REDUNDANCY STANDARD_IA ONEZONE_IA INTELLIGENT_TIERING GLACIER_IR'),
  ...values('ServerSideEncryption', 'aws:kms'),
]

/** Each applies only together with a feature that is refused, or repeats what another member says. */
export const withoutEffect: readonly string[] = [
  ...members('*', 'RequestPayer'),
  ...members(creators, 'BucketKeyEnabled'),
  ...members('CopyObject', 'AnnotationDirective'),
  ...members('DeleteObject DeleteObjects PutBucketVersioning', 'MFA'),
  ...members(listings, 'OptionalObjectAttributes'),
  ...members('ListParts', customerKey),
  ...members('PutObjectLockConfiguration', 'Token'),
  ...members('PutBucketPolicy', 'ConfirmRemoveSelfBucketAccess'),
  ...members('PutBucketNotificationConfiguration', 'SkipDestinationValidation'),
  ...members('Grantee', 'DisplayName Type'),
  ...members('Owner', 'DisplayName'),
  ...values('ObjectLockEventHold', 'OFF'),
  ...values('RequestPayer', 'requester'),
  ...values('AnnotationDirective', 'COPY EXCLUDE'),
  ...values('OptionalObjectAttributes', 'RestoreStatus'),
  ...values('Type', 'CanonicalUser Group AmazonCustomerByEmail'),
]

/** What the status, code and message of the error must match, and the items that get it. */
export const refusals: readonly (readonly [RegExp, readonly string[]])[] = [
  [
    /^400 InvalidStorageClass .* use one of STANDARD/,
    values(
      'StorageClass',
      'GLACIER DEEP_ARCHIVE OUTPOSTS SNOW EXPRESS_ONEZONE FSX_OPENZFS FSX_ONTAP AWS_BACKUP_WARM AWS_BACKUP_LOW_COST_WARM',
    ),
  ],
  [
    /^501 NotImplemented Event holds/,
    [
      ...values('ObjectLockEventHold', 'ON'),
      ...members(creators, 'ObjectLockEventHoldDurationDays ObjectLockEventHoldDurationYears'),
      ...members('ObjectLockRetention', 'EventHoldDuration'),
      ...members('DefaultRetention', 'DefaultEventHold'),
    ],
  ],
  [/^501 NotImplemented DSSE-KMS/, values('ServerSideEncryption', 'aws:kms:dsse')],
  [/^400 .*(encryption method|SSEAlgorithm must be)/, values('ServerSideEncryption', 'aws:fsx aws:backup')],
  // Without `aws:kms`. With it, ../objects/kms.test.ts has them.
  [
    /^400 InvalidArgument .*aws:kms/,
    [
      ...members(creators, 'SSEKMSKeyId SSEKMSEncryptionContext'),
      ...members('ServerSideEncryptionByDefault', 'KMSMasterKeyID'),
    ],
  ],
  [/^501 NotImplemented BlockedEncryptionTypes/, values('EncryptionType', 'SSE-C')],
  [/^501 NotImplemented MFA delete/, values('MFADelete', 'Enabled')],
  [/^501 NotImplemented .*aws-exec-read/, values('ObjectCannedACL', 'aws-exec-read')],
  [/^400 UnresolvableGrantByEmailAddress/, members('Grantee', 'EmailAddress')],
  [/^501 NotImplemented .*write-offset/, members('PutObject', 'WriteOffsetBytes')],
  [/^501 NotImplemented .*initiated-time/, members('AbortMultipartUpload', 'IfMatchInitiatedTime')],
  [/^501 NotImplemented Directory buckets/, members('CreateBucketConfiguration', 'Location Bucket')],
  [/^501 NotImplemented .*namespace/, values('BucketNamespace', 'account-regional')],
  [
    /^501 NotImplemented \w*Transition/,
    [
      ...members('LifecycleRule', 'Transitions NoncurrentVersionTransitions'),
      ...values('TransitionDefaultMinimumObjectSize', 'varies_by_storage_class'),
    ],
  ],
  [/^501 NotImplemented .*EventBridge/, members('NotificationConfiguration', 'EventBridgeConfiguration')],
  [
    /^400 InvalidArgument The event is not supported/,
    values(
      'Event',
      `s3:ReducedRedundancyLostObject s3:LifecycleTransition s3:IntelligentTiering s3:ObjectAcl:Put s3:ObjectRetention:Put
      s3:ObjectRestore:* s3:ObjectRestore:Post s3:ObjectRestore:Completed s3:ObjectRestore:Delete s3:Replication:*
      s3:Replication:OperationFailedReplication s3:Replication:OperationNotTracked s3:Replication:OperationMissedThreshold
      s3:Replication:OperationReplicatedAfterThreshold s3:ObjectTagging:* s3:ObjectTagging:Put s3:ObjectTagging:Delete
      s3:ObjectAnnotation:* s3:ObjectAnnotation:Put s3:ObjectAnnotation:Delete s3:MultipartUpload:*
      s3:MultipartUpload:PartUploaded s3:MultipartUpload:PartCopied s3:MultipartUpload:Aborted`,
    ),
  ],
]

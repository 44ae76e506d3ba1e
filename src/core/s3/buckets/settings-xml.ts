/** Reads and writes the small settings of a bucket: versioning, object lock, encryption, ownership, public access. */

import { retentionModes } from '../../../model/objects/attributes.ts'
import {
  type BucketConfig,
  type ObjectLockConfig,
  type ObjectOwnership,
  objectOwnerships,
  type PublicAccessBlock,
} from '../../../model/objects/bucket-config.ts'
import { bucketLimits } from '../../../model/objects/check-settings.ts'
import { S3Error } from '../errors.ts'
import { element, root, type Xml, type XmlElement } from '../xml.ts'
import { malformed } from '../objects/elements.ts'
import { noEventHolds } from '../objects/lock.ts'
import { Fields, present } from './fields.ts'

/** Undefined if the document leaves the status as it is. */
export function readVersioning(document: XmlElement): BucketConfig['versioning'] {
  const fields = new Fields(document, ['Status', 'MfaDelete'])
  const status = fields.choice('Status', ['Enabled', 'Suspended'])
  if (fields.choice('MfaDelete', ['Enabled', 'Disabled']) !== 'Enabled') return status
  throw new S3Error('NotImplemented', 'MFA delete is not implemented. Use object lock to protect versions.')
}

export function versioningXml(status: BucketConfig['versioning']): Xml {
  return root('VersioningConfiguration', element('Status', status))
}

export function readObjectLock(document: XmlElement): ObjectLockConfig {
  const fields = new Fields(document, ['ObjectLockEnabled', 'Rule'])
  if (fields.choice('ObjectLockEnabled', ['Enabled']) === undefined) fields.missing('ObjectLockEnabled')
  const ruleElement = fields.one('Rule')
  if (ruleElement === undefined) return {}
  const rule = new Fields(ruleElement, ['DefaultRetention'])
  const retention = new Fields(rule.one('DefaultRetention') ?? rule.missing('DefaultRetention'), [
    'Mode',
    'Days',
    'Years',
    'DefaultEventHold',
  ])
  if (retention.one('DefaultEventHold') !== undefined) throw noEventHolds()
  const mode = retention.choice('Mode', retentionModes) ?? retention.missing('Mode')
  const [days, years] = [retention.integer('Days'), retention.integer('Years')]
  if ((days === undefined) === (years === undefined)) throw malformed('DefaultRetention needs either Days or Years')
  const total = days ?? (years ?? 0) * 365
  if (total < 1 || total > bucketLimits.retentionYearsMax * 365) {
    throw new S3Error('InvalidRetentionPeriod', 'The default retention period must be from 1 day to 100 years.')
  }
  return { defaultRetention: present({ mode, days, years }) }
}

export function objectLockXml({ defaultRetention: retention }: ObjectLockConfig): Xml {
  const period = [
    element('Mode', retention?.mode),
    element('Days', retention?.days),
    element('Years', retention?.years),
  ]
  return root('ObjectLockConfiguration', [
    element('ObjectLockEnabled', 'Enabled'),
    retention && element('Rule', element('DefaultRetention', period)),
  ])
}

function onlyRule(document: XmlElement): XmlElement {
  const fields = new Fields(document, ['Rule'])
  return fields.one('Rule') ?? fields.missing('Rule')
}

const apply = 'ApplyServerSideEncryptionByDefault'
const encryptionFields = [apply, 'BucketKeyEnabled', 'BlockedEncryptionTypes'] as const

export function readEncryption(document: XmlElement): Pick<BucketConfig, 'encryption' | 'kms'> {
  const rule = new Fields(onlyRule(document), encryptionFields)
  const blocked = rule.one('BlockedEncryptionTypes')
  if (
    blocked !== undefined &&
    new Fields(blocked, ['EncryptionType']).texts('EncryptionType').some((type) => type !== 'NONE')
  ) {
    throw new S3Error('NotImplemented', 'BlockedEncryptionTypes is not implemented. Use a bucket policy.')
  }
  const fields = new Fields(rule.one(apply) ?? rule.missing(apply), ['SSEAlgorithm', 'KMSMasterKeyID'])
  const algorithm =
    fields.choice('SSEAlgorithm', ['AES256', 'aws:kms', 'aws:kms:dsse']) ?? fields.missing('SSEAlgorithm')
  if (algorithm === 'aws:kms:dsse') throw new S3Error('NotImplemented', 'DSSE-KMS is not implemented. Use aws:kms.')
  const keyId = fields.text('KMSMasterKeyID')
  if (algorithm === 'aws:kms') return { encryption: 'cluster', kms: keyId ? { keyId } : {} }
  if (!keyId) return { encryption: 'cluster' }
  throw new S3Error('InvalidArgument', 'A KMSMasterKeyID is not applicable if the algorithm is not aws:kms.')
}

/** Reads the same document as `readEncryption`. */
export function readBucketKey(document: XmlElement): boolean {
  return new Fields(onlyRule(document), encryptionFields).flag('BucketKeyEnabled') ?? false
}

export function encryptionXml({ kms, bucketKey }: BucketConfig): Xml {
  const algorithm = element('SSEAlgorithm', kms ? 'aws:kms' : 'AES256')
  const method = element(apply, kms?.keyId ? [algorithm, element('KMSMasterKeyID', kms.keyId)] : algorithm)
  return root(
    'ServerSideEncryptionConfiguration',
    element('Rule', [method, element('BucketKeyEnabled', bucketKey === true)]),
  )
}

export function readOwnership(document: XmlElement): ObjectOwnership {
  const rule = new Fields(onlyRule(document), ['ObjectOwnership'])
  return rule.choice('ObjectOwnership', objectOwnerships) ?? rule.missing('ObjectOwnership')
}

export function ownershipXml(ownership: ObjectOwnership): Xml {
  return root('OwnershipControls', element('Rule', element('ObjectOwnership', ownership)))
}

export function readPublicAccessBlock(document: XmlElement): PublicAccessBlock {
  const names = ['BlockPublicAcls', 'IgnorePublicAcls', 'BlockPublicPolicy', 'RestrictPublicBuckets'] as const
  const fields = new Fields(document, names)
  return {
    blockPublicAcls: fields.flag('BlockPublicAcls') ?? false,
    ignorePublicAcls: fields.flag('IgnorePublicAcls') ?? false,
    blockPublicPolicy: fields.flag('BlockPublicPolicy') ?? false,
    restrictPublicBuckets: fields.flag('RestrictPublicBuckets') ?? false,
  }
}

export function publicAccessBlockXml(block: PublicAccessBlock): Xml {
  return root('PublicAccessBlockConfiguration', [
    element('BlockPublicAcls', block.blockPublicAcls),
    element('IgnorePublicAcls', block.ignorePublicAcls),
    element('BlockPublicPolicy', block.blockPublicPolicy),
    element('RestrictPublicBuckets', block.restrictPublicBuckets),
  ])
}

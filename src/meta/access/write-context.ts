/** Gives a native write the condition keys that the same write has over S3, so that one policy binds both. */

import { tagContext } from '../../core/auth/decide.ts'
import { aclContext } from '../../core/auth/deny/acl-keys.ts'
import { type Context, retentionContext } from '../../core/auth/request.ts'
import type { KmsKey } from '../../model/objects/kms.ts'
import { aclFromWire, tagsFromWire } from '../../wire/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'

export type WrittenAttributes = Pick<
  holdfast.v1.ObjectAttributes.$Properties,
  'tags' | 'acl' | 'retention' | 'legalHold' | 'encryption'
>

/** Throws INVALID_ARGUMENT for malformed tags or grants. `ofBucket` gives the bucket's default KMS key. */
export function attributeContext(
  attributes: WrittenAttributes,
  nowMs: number,
  ofBucket?: () => KmsKey | undefined,
): Context {
  const { retention, legalHold, encryption } = attributes
  const [tags, acl] = [tagsFromWire(attributes.tags), aclFromWire(attributes.acl)]
  const kms = encryption?.isDefault === true ? ofBucket?.() : encryption?.kms
  return {
    's3:object-lock-mode': retention?.mode || undefined,
    's3:object-lock-legal-hold': legalHold || undefined,
    's3:x-amz-server-side-encryption': encryption?.kind === 'cluster' ? (kms ? 'aws:kms' : 'AES256') : undefined,
    's3:x-amz-server-side-encryption-aws-kms-key-id': kms?.keyId ?? undefined,
    's3:x-amz-server-side-encryption-customer-algorithm': encryption?.kind === 'customer' ? 'AES256' : undefined,
    ...(tags && tagContext('Request', tags)),
    ...(acl && aclContext(acl)),
    ...(retention?.mode ? retentionContext(retention.untilMs ?? 0, nowMs) : {}),
  }
}

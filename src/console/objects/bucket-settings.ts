/**
 * Reviews and saves a bucket's policy, lifecycle rules, CORS rules and object lock. The documents go through the parsers
 * of `holdfast bucket`, and a review is the cluster's own dry run.
 *
 * A request names the value that its user saw, and is refused if the setting has another one. The cluster has no
 * conditional change of settings, so a write by another process between that read and the save is not noticed.
 */

import { type ErrorCode, isStoreError, StoreError } from '../../model/errors.ts'
import { checkBucketChange } from '../../model/objects/check-settings.ts'
import { isPublicPolicy, validatePolicy } from '../../sdk/access/review.ts'
import type { BucketChange, BucketConfig, LifecycleRule } from '../../sdk/api/bucket-types.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import { jsonField, parseCors, parseLifecycle } from '../../sdk/apply/bucket-rules.ts'
import type { Input } from '../routes/input.ts'
import type { EditedSetting, SettingReview } from './protocol.ts'

interface Edit {
  readonly bucket: string
  readonly before: BucketConfig
  readonly change: BucketChange
}

/** An empty document or list removes the setting. */
function changeOf(setting: EditedSetting, document: string, before: BucketConfig): unknown {
  if (setting === 'objectLock') {
    const objectLock = jsonField(document, 'the object lock').value
    return before.versioning === 'Enabled' || before.objectLock ? { objectLock } : { versioning: 'Enabled', objectLock }
  }
  if (/^(\[\s*\])?$/.test(document.trim())) return { [setting]: null }
  if (setting === 'policy') return { policy: document }
  return { [setting]: setting === 'cors' ? parseCors(document) : parseLifecycle(document) }
}

async function editOf(store: Store, input: Input, limits: CallLimits): Promise<Edit> {
  const bucket = input.userBucket()
  const setting = input.oneOf('setting', ['policy', 'lifecycle', 'cors', 'objectLock'])
  const { config: before, hidden } = await store.buckets.get(bucket, limits)
  if (hidden?.includes(setting)) {
    throw new StoreError('PERMISSION_DENIED', 'you may not read this setting, so the console cannot edit it')
  }
  if (JSON.stringify(before[setting] ?? null) !== input.text('before')) {
    throw new StoreError('CONFLICT', 'someone has changed this setting meanwhile: cancel to see it, and edit it again')
  }
  const change = changeOf(setting, input.optional('document'), before)
  checkBucketChange(change)
  return { bucket, before, change }
}

function dangersOf({ bucket, before, change: { policy, objectLock } }: Edit): string[] {
  const dangers: string[] = []
  if (typeof policy === 'string' && isPublicPolicy(policy, bucket)) {
    dangers.push('This policy is public: anyone who reaches the S3 gateway gets this access, without a key.')
  }
  if (objectLock && before.objectLock === undefined) {
    dangers.push('Object lock and versioning can never be turned off again in this bucket.')
  }
  if (objectLock?.defaultRetention?.mode === 'COMPLIANCE') {
    dangers.push(
      'In compliance mode nobody, not even an administrator, can delete a new version or shorten its retention. Its space stays in use until then.',
    )
  }
  return dangers
}

/** Returns the error if it has one of the codes. */
function tolerating(...codes: ErrorCode[]): (error: unknown) => StoreError {
  return (error) => {
    if (isStoreError(error) && codes.includes(error.code)) return error
    throw error
  }
}

async function reviewRules(
  store: Store,
  bucket: string,
  rules: readonly LifecycleRule[],
  limits: CallLimits,
): Promise<Pick<SettingReview, 'dangers' | 'expiry'>> {
  const expiry = await store.buckets
    .previewLifecycle(bucket, rules, limits)
    .catch(tolerating('PERMISSION_DENIED', 'INCOMPATIBLE_VERSION'))
  if (isStoreError(expiry)) return { dangers: [`What these rules would delete is unknown: ${expiry.message}.`] }
  const mayDelete = expiry.groups.length > 0 || expiry.isPartial
  return { expiry, dangers: mayDelete ? ['Deleting starts as soon as the rules are saved.'] : [] }
}

export async function reviewSetting(store: Store, input: Input, limits: CallLimits): Promise<SettingReview> {
  const edit = await editOf(store, input, limits)
  const { bucket, change } = edit
  const warnings = typeof change.policy === 'string' ? validatePolicy(change.policy, bucket) : []
  // A cluster without a dry run still checks the change when it is saved.
  await store.buckets.check(bucket, change, limits).catch(tolerating('INCOMPATIBLE_VERSION'))
  if (change.lifecycle) return { warnings, ...(await reviewRules(store, bucket, change.lifecycle, limits)) }
  return { warnings, dangers: dangersOf(edit) }
}

/** The buckets whose settings this process is saving. Two of its users must not both pass the comparison. */
const saving = new Set<string>()

export async function saveSetting(store: Store, input: Input, limits: CallLimits): Promise<void> {
  const bucket = input.userBucket()
  if (saving.has(bucket)) throw new StoreError('CONFLICT', 'someone else is saving a setting of this bucket: try again')
  saving.add(bucket)
  try {
    const { change } = await editOf(store, input, limits)
    await store.buckets.configure(bucket, change, limits)
  } finally {
    saving.delete(bucket)
  }
}

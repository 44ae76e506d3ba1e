/** Gives the bucket the settings of its source. */

import {
  firstChange,
  firstSettings,
  lostKmsKey,
  readSettings,
  type Translated,
  translateSettings,
} from '../../core/migration/settings.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { BucketConfig } from '../../model/objects/bucket-config.ts'
import type { Loss } from '../../model/replication/migration.ts'
import type { Site } from '../copy/types.ts'
import type { Source } from './source.ts'

export interface Refused {
  readonly name: string
  readonly why: string
}

export function lossOfRefused({ name, why }: Refused): Loss {
  return name === 'kms' ? lostKmsKey(why) : { what: `the setting ${name}`, why }
}

/** The settings of a bucket that holds an off-site copy are for the copy. Its expiry would delete the restored objects. */
async function lossesOfRestore(source: Source): Promise<Loss[]> {
  const losses: Loss[] = [
    {
      what: 'all bucket settings, such as the policy, expiry and default retention, and the locks of copies',
      why: 'the source holds an off-site copy, which does not have those of the original: set them again. Without --restore, its other objects keep the locks that the key may read. If applications use the source itself, start with --no-restore',
      isNotice: true,
    },
  ]
  if (source.restore === 'current') {
    losses.push({
      what: 'older versions and deleted objects, if the store keeps any',
      why: 'the key needs s3:ListBucketVersions, s3:GetObjectVersion and s3:GetObjectVersionTagging for them',
    })
  }
  const why = await source.denialOfTags()
  return why === undefined ? losses : [...losses, { what: 'tags, if there are any', why }]
}

/** Throws PERMISSION_DENIED if a setting that protects versions cannot be read, because that does not mean "none". */
export async function sourceSettings(
  source: Source,
  names: { readonly from: string; readonly to: string },
  which: 'first' | 'all',
): Promise<Translated> {
  if (source.restore !== undefined) return { config: {}, losses: which === 'all' ? await lossesOfRestore(source) : [] }
  const found = await source.settings(which === 'first' ? firstSettings : [...readSettings, 'policy'])
  for (const name of firstSettings) {
    const one = found[name]
    if (one?.state === 'denied')
      throw new StoreError('PERMISSION_DENIED', `${one.reason}, or add --restore if the source is an off-site copy`)
  }
  return translateSettings({ ...found, minio: which === 'all' ? await source.minioLimits() : undefined }, names)
}

/** Returns the bucket's settings afterwards. */
export async function applyFirst(
  { store, bucket }: Site,
  wanted: BucketConfig,
  signal: AbortSignal,
): Promise<BucketConfig> {
  const { config } = await store.buckets.get(bucket, { signal })
  const change = firstChange(wanted, config)
  return Object.keys(change).length === 0 ? config : (await store.buckets.configure(bucket, change, { signal })).config
}

/**
 * One at a time, so that a refused setting holds up no other. Returns those that were refused. With `limitsOrigins`,
 * MinIO compatibility allows no origin by itself afterwards.
 */
export async function applyEach(
  { store, bucket }: Site,
  wanted: BucketConfig,
  signal: AbortSignal,
  limitsOrigins = false,
): Promise<Refused[]> {
  const refused: Refused[] = []
  // Only turning the setting on decides about the origins.
  if (limitsOrigins && (await store.buckets.get(bucket, { signal })).allowsAllOrigins)
    await store.buckets.configure(bucket, { minioCompatible: null }, { signal })
  const options = { signal, keepOrigins: limitsOrigins }
  const block = wanted.publicAccessBlock
  if (block !== undefined && wanted.policy !== undefined) {
    // A public policy must never be in force without the block, but the whole block would refuse it.
    await store.buckets.configure(bucket, { publicAccessBlock: { ...block, blockPublicPolicy: false } }, { signal })
  }
  // If a setting fails, the migration goes on, and a default retention would lock what it copies.
  const order = [
    'encryption',
    'kms',
    'bucketKey',
    'ownership',
    'minioCompatible',
    'policy',
    'publicAccessBlock',
    'cors',
    'tags',
    'objectLock',
    'versioning',
    'lifecycle',
  ] as const
  for (const name of order.filter((one) => wanted[one] !== undefined)) {
    await store.buckets.configure(bucket, { [name]: wanted[name] }, options).catch((thrown: unknown) => {
      const { code, message } = asStoreError(thrown, 'configure the bucket')
      if (!['INVALID_ARGUMENT', 'CONDITION_FAILED', 'INCOMPATIBLE_VERSION'].includes(code)) throw thrown
      refused.push({ name, why: message })
    })
  }
  return refused
}

/** Keeps a destination able to store the source's versions, and to serve the source's applications. */

import { isStoreError } from '../../model/errors.ts'
import type { Site } from '../copy/types.ts'

const strength = [undefined, 'Suspended', 'Enabled'] as const

/**
 * Raises the destination's versioning to the source's. It never lowers it.
 *
 * A new rule also turns on `minioCompatible` if the source has it. Afterwards that setting follows the source only in a
 * destination without writers of its own. Two primaries would undo each other's changes.
 */
export async function alignSettings(
  source: Site,
  destination: Site,
  rule: 'new' | { readonly twoWay: boolean; readonly prefix: string; readonly direction: 'in' | 'out' },
  signal: AbortSignal,
): Promise<void> {
  const {
    store: { buckets },
    bucket,
  } = destination
  const [{ config: wanted, allowsAllOrigins }, { config: present }] = await Promise.all([
    source.store.buckets.get(source.bucket, { signal }),
    buckets.get(bucket, { signal }),
  ])
  const { versioning, minioCompatible } = wanted
  if (versioning !== undefined && strength.indexOf(versioning) > strength.indexOf(present.versioning)) {
    await buckets.configure(bucket, { versioning }, { signal })
  }
  const follows = rule === 'new' ? minioCompatible === true : !rule.twoWay && rule.prefix === ''
  if (!follows || minioCompatible === present.minioCompatible) return
  // After a failover, the source may lack the setting only because it had refused it.
  if (rule !== 'new' && rule.direction === 'in' && !minioCompatible) return
  const options = { signal, keepOrigins: !allowsAllOrigins || wanted.cors !== undefined }
  await buckets.configure(bucket, { minioCompatible: minioCompatible ?? null }, options).catch((error: unknown) => {
    // The destination may run an older release. Copies do not depend on the setting, so they must go on.
    if (!isStoreError(error) || error.retryable || signal.aborted) throw error
  })
}

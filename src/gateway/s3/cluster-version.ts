/** Refuses what a cluster that may still have nodes of an older release must not store. */

import { S3Error, type S3ErrorCode } from '../../core/s3/errors.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { S3Call } from './call.ts'

/** A cluster's version is never lowered, so it is read again only while it is too low. */
const versions = new WeakMap<Store, number>()

export async function hasVersion(
  { store, signal }: Pick<S3Call, 'store' | 'signal'>,
  needed: number,
): Promise<boolean> {
  if ((versions.get(store) ?? 0) >= needed) return true
  const { clusterVersion } = await store.admin.status({ signal })
  versions.set(store, clusterVersion)
  return clusterVersion >= needed
}

export async function requireVersion(
  call: Pick<S3Call, 'store' | 'signal'>,
  needed: number,
  feature: string,
  code: S3ErrorCode = 'NotImplemented',
): Promise<void> {
  if (await hasVersion(call, needed)) return
  throw new S3Error(code, `${feature} needs cluster version ${needed}: update all nodes, then run \`holdfast upgrade\``)
}

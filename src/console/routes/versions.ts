/** The versions of an object, and the bucket settings that are switched on and off. */

import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { VersionsPage } from '../protocol.ts'
import type { Input } from './input.ts'

const versionsMax = 100

/** The key sorts before all longer keys that begin with it, so its versions come first. */
export async function listVersions(store: Store, input: Input, limits: CallLimits): Promise<VersionsPage> {
  const [bucket, key, after] = [input.text('bucket'), input.text('key'), input.optional('after')]
  const from = after === '' ? {} : { after: key, afterVersionId: after }
  const page = await store.listVersions(bucket, { ...limits, prefix: key, limit: versionsMax + 1, ...from })
  const versions = page.entries.filter((entry) => entry.key === key)
  return { versions: versions.slice(0, versionsMax), more: versions.length > versionsMax }
}

export function restoreVersion(store: Store, input: Input, limits: CallLimits): Promise<unknown> {
  const name = { bucket: input.userBucket(), key: input.text('key') }
  return store.copy({ ...name, versionId: input.text('versionId') }, name, limits)
}

export function setVersioning(store: Store, input: Input, limits: CallLimits): Promise<unknown> {
  const versioning = input.oneOf('state', ['on', 'suspended']) === 'on' ? 'Enabled' : 'Suspended'
  return store.buckets.configure(input.text('bucket'), { versioning }, limits)
}

export function setEncryption(store: Store, input: Input, limits: CallLimits): Promise<unknown> {
  const encryption = input.oneOf('state', ['on', 'off']) === 'on' ? 'cluster' : null
  return store.buckets.configure(input.text('bucket'), { encryption }, limits)
}

export function setMinioCompatible(store: Store, input: Input, limits: CallLimits): Promise<unknown> {
  const minioCompatible = input.oneOf('state', ['on', 'off']) === 'on' || null
  return store.buckets.configure(input.text('bucket'), { minioCompatible }, limits)
}

/** The variants of the cloud services that the simulated S3 store can play. */

import type { MemoryBucket } from '../../src/sim/s3/bucket.ts'
import { b2, b2VersionId } from '../../src/sim/s3/profiles/b2.ts'
import { gcs, gcsVersionId } from '../../src/sim/s3/profiles/gcs.ts'
import type { Profile } from '../../src/sim/s3/profiles/profile.ts'
import { r2 } from '../../src/sim/s3/profiles/r2.ts'
import type { MemoryS3 } from '../../src/sim/s3/store.ts'

export interface Cloud {
  readonly profile: Profile
  readonly region: string
  /** Absent for a bucket without versioning. */
  readonly versionIdOf?: MemoryBucket['versionIdOf']
}

const google = { region: 'auto', versionIdOf: gcsVersionId }
const backblaze = { region: 'us-west-004', versionIdOf: b2VersionId }

export const clouds = {
  GCS: { ...google, profile: gcs({ listing: 'legacy', unknown: 'refuse' }) },
  'GCS in its interoperable format': { ...google, profile: gcs({ listing: 'interoperable', unknown: 'ignore' }) },
  'GCS without versioning': { region: 'auto', profile: gcs({ listing: 'legacy', unknown: 'ignore' }) },
  R2: { region: 'auto', profile: r2 },
  B2: { ...backblaze, profile: b2({ refusesHeaders: true }) },
  'B2 that ignores unknown headers': { ...backblaze, profile: b2({ refusesHeaders: false }) },
} satisfies Record<string, Cloud>

export function playCloud(s3: MemoryS3, bucket: MemoryBucket, { profile, region, versionIdOf }: Cloud): void {
  s3.profile = profile
  s3.region = region
  bucket.versionIdOf = versionIdOf
  bucket.versioning = versionIdOf && 'Enabled'
}

/** Keeps a destination able to store the source's versions. */

import type { Site } from '../copy/types.ts'

const strength = [undefined, 'Suspended', 'Enabled'] as const

/** Raises the destination's versioning to the source's. It never lowers it. */
export async function alignVersioning(source: Site, destination: Site, signal: AbortSignal): Promise<void> {
  const [wanted, present] = await Promise.all(
    [source, destination].map(
      async ({ store, bucket }) => (await store.buckets.get(bucket, { signal })).config.versioning,
    ),
  )
  if (wanted === undefined || strength.indexOf(wanted) <= strength.indexOf(present)) return
  await destination.store.buckets.configure(destination.bucket, { versioning: wanted }, { signal })
}

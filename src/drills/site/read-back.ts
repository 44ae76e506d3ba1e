/** Reads the recorded writes back from one site, with the calls of an ordinary client. */

import { equalBytes } from '../../base/bytes.ts'
import { isStoreError } from '../../model/errors.ts'
import type { Site } from '../../replication/copy/types.ts'
import type { Page, VersionEntry } from '../../sdk/api/object-types.ts'
import { contentOf } from '../content.ts'
import { inParallel } from '../load.ts'
import { nameOf, type Reading } from './judge.ts'
import type { Write } from './write-load.ts'

async function allVersions({ store, bucket }: Site, signal: AbortSignal): Promise<Map<string, VersionEntry>> {
  const versions = new Map<string, VersionEntry>()
  let next: Page<VersionEntry>['next']
  do {
    const page = await store.listVersions(bucket, { after: next?.after, afterVersionId: next?.id, signal })
    for (const entry of page.entries) versions.set(nameOf(entry), entry)
    next = page.next
  } while (next !== undefined)
  return versions
}

async function hasContent({ store, bucket }: Site, write: Write, signal: AbortSignal): Promise<boolean> {
  try {
    const object = await store.get(bucket, write.key, { versionId: write.versionId, signal })
    return equalBytes(await object.bytes(), contentOf(write.seed, write.bytes))
  } catch (error) {
    if (isStoreError(error) && (error.code === 'NOT_FOUND' || error.code === 'DATA_LOST')) return false
    throw error
  }
}

export async function readBack(site: Site, writes: readonly Write[], signal: AbortSignal): Promise<Reading> {
  const versions = await allVersions(site, signal)
  const absent = writes.filter((write) => !versions.has(nameOf(write)))
  const damaged: Write[] = []
  await inParallel(writes, async (write) => {
    const entry = versions.get(nameOf(write))
    if (entry === undefined) return
    const isIntact = write.kind === 'delete' ? entry.isDeleteMarker : await hasContent(site, write, signal)
    if (!isIntact) damaged.push(write)
  })
  return { versions, absent, damaged }
}

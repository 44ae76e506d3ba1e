/** Compares a migrated bucket with the memory of its source. It shares no code with the migration. */

import { equalBytes } from '../../base/bytes.ts'
import type { Store, StoredVersion } from '../../sdk/api/types.ts'
import type { VersionEntry } from '../../sdk/api/object-types.ts'
import type { MemoryBucket, MemoryVersion } from '../s3/bucket.ts'

export async function versionsIn(store: Store, bucket: string): Promise<VersionEntry[]> {
  const all: VersionEntry[] = []
  for (let from = {}; ;) {
    const { entries, next } = await store.listVersions(bucket, from)
    all.push(...entries)
    if (next === undefined) return all
    from = { after: next.after, afterVersionId: next.id }
  }
}

function listed({ key, versionId, modifiedMs, isDeleteMarker }: MemoryVersion | VersionEntry, etag: string): string {
  return `${key} ${versionId} ${modifiedMs} ${isDeleteMarker ? 'marker' : etag}`
}

function checkVersion(wanted: MemoryVersion, { head }: StoredVersion, bytes: Uint8Array): void {
  const { headers } = wanted
  const pairs = {
    'content type': [headers['content-type'] ?? 'binary/octet-stream', head.contentType],
    metadata: [headers['x-amz-meta-note'], head.metadata['note']],
    'cache control': [headers['cache-control'], head.headers?.['cache-control']],
    encryption: [true, head.encryption !== undefined || headers['x-amz-server-side-encryption'] === undefined],
    tags: [wanted.tags ?? {}, head.tags ?? {}],
    retention: [wanted.retention, head.retention],
    'legal hold': [wanted.legalHold === true, head.legalHold === true],
    parts: [wanted.partSizes?.length, head.parts || undefined],
    bytes: [true, equalBytes(wanted.bytes, bytes)],
  }
  for (const [what, values] of Object.entries(pairs)) {
    const [there, here] = values.map((value) => JSON.stringify(value))
    if (there !== here) throw new Error(`${wanted.key} ${wanted.versionId} differs in ${what}: ${here}, not ${there}`)
  }
}

/** Throws at the first difference. */
export async function checkEqual(source: MemoryBucket, store: Store, bucket: string): Promise<void> {
  const there = source.versions().map((version) => listed(version, version.etag))
  const here = (await versionsIn(store, bucket)).map((version) => listed(version, version.s3Etag))
  for (let at = 0; at < Math.max(there.length, here.length); at++) {
    if (there[at] !== here[at]) throw new Error(`version ${at} is ${here[at]}, and at the source ${there[at]}`)
  }
  for (const version of source.versions().filter(({ isDeleteMarker }) => !isDeleteMarker)) {
    const copy = await store.get(bucket, version.key, { versionId: version.versionId })
    checkVersion(version, copy, await copy.bytes())
  }
}

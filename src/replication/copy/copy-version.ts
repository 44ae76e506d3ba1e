/** Copies one version or delete marker from the source of a link to its destination. */

import { emptyBytes } from '../../base/bytes.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { nullVersionId } from '../../model/objects/attributes.ts'
import type {
  Imported,
  ImportedPart,
  ImportOptions,
  ReplicaVersion,
  SourceObject,
  SourceVersion,
  VersionName,
} from '../../sdk/api/replication/replica-types.ts'
import { isSameContent } from './compare.ts'
import type { Copied, CopyOptions, Link } from './types.ts'
import { downloadClaimLimits } from '../../model/objects/claim-limits.ts'

/** Up to this size, sending an object twice costs less than asking the destination before each copy. */
const smallBytes = 256 * 1024
/** Reads of a null version that is replaced while it is copied. */
const readsMax = 4

/**
 * Reads the version as the source has it now, and imports it. It rejects with INVALID_ARGUMENT and the reason
 * `key-required` for an object under a customer key, and with CHANGED if the source replaces it during every attempt.
 */
export async function copyVersion(link: Link, name: VersionName, options: CopyOptions = {}): Promise<Copied> {
  const { source, signal } = link
  for (let reads = 1; ; reads++) {
    const found = await source.store.replica.read(source.bucket, name, { signal })
    if (found === undefined || (found.version.isDeleteMarker && options.skipMarkers === true))
      return { outcome: 'gone' }
    try {
      const { outcome, latest } = await importVersion(link, found, options)
      return { outcome, latest, version: found.version }
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'CHANGED' || reads >= readsMax) throw error
    }
  }
}

async function importVersion(
  link: Link,
  { version, object, isUnversioned }: SourceVersion,
  options: CopyOptions,
): Promise<Imported> {
  const { session, destination, signal } = link
  const limits: ImportOptions = { signal, replace: options.replace, isUnversioned }
  if (object === undefined) {
    if (options.updateOnly !== true) return session.putMarker(version, limits)
    const there = await destination.store.replica.version(destination.bucket, version, { signal })
    return { outcome: there?.sequence === version.sequence ? 'present' : 'absent' }
  }
  const merged = version.updated > 0 ? await link.merge?.(object.attributes) : undefined
  if (merged !== undefined) return merged
  if (options.updateOnly === true) return session.update(object.attributes, limits)
  if (options.isRetry === true && options.replace === 'never') await checkNoConflict(link, version)
  const content = object.content()
  const hasParts = (version.parts ?? 0) > 0
  if (!hasParts && version.size <= smallBytes && content.chunks <= 1) {
    if (version.size === 0) return session.put(object.attributes, emptyBytes, limits)
    await link.onContent(version.size)
    return session.put(object.attributes, await content.bytes().catch(unreadable), limits)
  }
  const known = await withoutContent(link, object, limits)
  if (known !== undefined) return known
  if (hasParts) return session.putParts(object.attributes, countedParts(link, object), limits)
  // The native etag depends on the chunks' sizes. That of an encrypted object differs in any case.
  const chunkSizes = version.isEncrypted ? undefined : await object.chunkSizes()
  return session.put(
    object.attributes,
    () => counted(link, content.stream({ lend: true, idleMs: downloadClaimLimits.serverIdleMs })),
    {
      ...limits,
      chunkSizes,
    },
  )
}

/** Throws what the import of a version that may replace nothing would get. */
async function checkNoConflict({ destination, signal }: Link, version: ReplicaVersion): Promise<void> {
  const there = await destination.store.replica.version(destination.bucket, version, { signal })
  if (there === undefined || there.isDeleteMarker) return
  if (there.sequence === version.sequence && there.s3Etag === version.s3Etag) return
  const found = `${quote(`${destination.bucket}/${version.key}`)} has another version ${there.versionId}`
  throw new StoreError('CONFLICT', `${found}: remove it, or repair it with "holdfast replication verify BUCKET"`)
}

/** The result of the import, if the destination does not need the object's bytes. */
async function withoutContent(link: Link, object: SourceObject, limits: ImportOptions): Promise<Imported | undefined> {
  const { session, destination, signal } = link
  const { version } = object.attributes
  const there = await destination.store.replica.version(destination.bucket, version, { signal })
  if (there === undefined) return undefined
  if (isSameContent(version, there)) {
    const updated = await session.update(object.attributes, limits)
    return updated.outcome === 'absent' ? undefined : updated
  }
  const isOutdated = version.versionId === nullVersionId && there.sequence > version.sequence
  return isOutdated && !session.stranded && (limits.replace ?? 'older') === 'older'
    ? { outcome: 'superseded' }
    : undefined
}

async function* countedParts(link: Link, object: SourceObject): AsyncGenerator<ImportedPart, void, void> {
  for await (const { stream, ...part } of object.parts()) {
    yield { ...part, body: () => counted(link, stream({ lend: true })) }
  }
}

async function* counted(link: Link, pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, void> {
  try {
    for await (const piece of pieces) {
      await link.onContent(piece.length)
      yield piece
    }
  } catch (error) {
    unreadable(error)
  }
}

/** Chunks on a node that is down concern only their object. No import was committed, so the outcome is definite. */
function unreadable(error: unknown): never {
  if (!isStoreError(error) || (error.code !== 'UNAVAILABLE' && error.code !== 'TIMEOUT')) throw error
  throw new StoreError('DATA_LOST', `the source cannot be read now: ${error.message}`, { cause: error })
}

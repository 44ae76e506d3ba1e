/** Imports one version of the source, without its lock. */

import { concatBytes } from '../../../base/bytes.ts'
import { partsOfEtag } from '../../../core/migration/etags.ts'
import type { SourceEntry, VersionFacts } from '../../../core/migration/versions.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import { isVersionId, nullVersionId } from '../../../model/objects/attributes.ts'
import { stampsOf } from '../../../model/replication/stamps.ts'
import type {
  ImportedObject,
  ImportedPart,
  ImportOptions,
  ImportSession,
  ReplicaVersion,
} from '../../../sdk/api/replication/replica-types.ts'
import type { Missing } from './compare.ts'
import { Reading, type ReadingParts } from './reading.ts'

export interface CopyParts extends ReadingParts {
  readonly session: ImportSession
  /** The bucket has default encryption. */
  readonly encryptsAll: boolean
  readonly signal: AbortSignal
}

/** Up to this size, one GET brings the attributes and the bytes, and the put shares its commit with others. */
const smallBytes = 512 * 1024

function versionOf({ entry, sequence }: Missing, isEncrypted: boolean): ReplicaVersion {
  const { key, versionId, isDeleteMarker, size, s3Etag, modifiedMs } = entry
  const own = { sequence, updated: 0, etag: '', isEncrypted, isForeign: true }
  return { key, versionId, isDeleteMarker, size, s3Etag, modifiedMs, ...own }
}

/** With the copy's own stamps, the removal lifts a hold or a GOVERNANCE retention that an earlier proof applied. */
export async function removeCopy({ session, signal }: CopyParts, copy: ReplicaVersion) {
  const { key, versionId, sequence, isForeign } = copy
  await session.remove({ key, versionId, sequence, isForeign, stamps: stampsOf(copy) }, { signal })
}

/** An import keeps the place of a version that it knows, so one that moves or changes must go first. */
async function makeRoom(parts: CopyParts, { entry, outdated }: Missing): Promise<void> {
  const isOverwrite = entry.versionId === nullVersionId && entry.modifiedMs !== outdated?.modifiedMs
  if (outdated !== undefined && !isOverwrite) await removeCopy(parts, outdated)
}

function objectOf({ encryptsAll }: CopyParts, step: Missing, facts: VersionFacts): ImportedObject {
  const { contentType, metadata, headers, tags, checksum, isEncrypted, kms } = facts
  const version = { ...versionOf(step, isEncrypted || encryptsAll), kms }
  return { version, contentType, metadata, headers, tags, checksum }
}

function optionsOf({ signal }: CopyParts): ImportOptions {
  return { signal, replace: 'always', keepsAge: true }
}

async function copySmall(parts: CopyParts, step: Missing, reading: Reading): Promise<void> {
  const { source, session } = parts
  const opened = await source.open(step.entry)
  const pieces: Uint8Array[] = []
  reading.stated = opened.head.checksum
  for await (const bytes of reading.stream(reading.whole, opened)) pieces.push(bytes)
  const facts = await source.facts(step.entry, opened.head)
  await reading.check(opened.head)
  await makeRoom(parts, step)
  await session.put(objectOf(parts, step, facts), concatBytes(pieces), optionsOf(parts))
}

/** Each body is requested only when the SDK has the memory for it, so no connection waits with an open response. */
async function copyLarge(parts: CopyParts, step: Missing, reading: Reading): Promise<void> {
  const { source, session } = parts
  const { entry } = step
  const head = await source.head(entry)
  const facts = await source.facts(entry, head)
  reading.stated = head.checksum
  const pieces = await reading.parts()
  const object = objectOf(parts, step, facts)
  const check = (): Promise<void> => reading.check(head)
  await makeRoom(parts, step)
  if (pieces !== undefined && partsOfEtag(entry.s3Etag) > 0) {
    const imported = pieces.map((piece): ImportedPart => ({ ...piece, body: () => reading.stream(piece) }))
    await session.putParts(object, imported, { ...optionsOf(parts), beforeCommit: check })
    return
  }
  // An off-site copy may have parts although its original had none.
  const all = pieces ?? [reading.whole]
  async function* body(): AsyncGenerator<Uint8Array, void, void> {
    for (const piece of all) yield* reading.stream(piece)
    await check()
  }
  await session.put(object, body, optionsOf(parts))
}

/** Throws INVALID_ARGUMENT for a version that must not arrive under another name. */
export function checkEntry({ key, versionId, isDeleteMarker, s3Etag }: SourceEntry): void {
  if (key === '') throw new StoreError('INVALID_ARGUMENT', 'its key is the prefix itself, so it has no name here')
  if (!isVersionId(versionId)) {
    throw new StoreError('INVALID_ARGUMENT', 'its version id cannot be kept: an id has 16 to 120 plain characters')
  }
  if (!isDeleteMarker && s3Etag === '') throw new StoreError('INVALID_ARGUMENT', 'the source lists it without an ETag')
}

/** Resolves to true if a second read had to confirm the bytes. */
export async function copyVersion(parts: CopyParts, step: Missing): Promise<boolean> {
  const { entry } = step
  checkEntry(entry)
  if (entry.isDeleteMarker) {
    await makeRoom(parts, step)
    await parts.session.putMarker(versionOf(step, false), optionsOf(parts))
    return false
  }
  const reading = new Reading(parts, entry)
  const isSmall = entry.size <= smallBytes && partsOfEtag(entry.remote.etag) === 0
  await (isSmall ? copySmall : copyLarge)(parts, step, reading).catch((error: unknown) => {
    throw reading.failure ?? asStoreError(error, 'copy the version')
  })
  return reading.wasReread
}

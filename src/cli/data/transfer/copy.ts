/** The steps of a transfer: upload a file, read an object, copy an object between clusters, remove a file. */

import { lstat, rmdir, unlink } from 'node:fs/promises'
import { dirname } from 'node:path'
import { merged } from '../../../base/merged.ts'
import { StoreError } from '../../../model/errors.ts'
import { limits } from '../../../model/limits.ts'
import { quote } from '../../../model/names.ts'
import { nativeS3Etag } from '../../../model/objects/attributes.ts'
import type { Conditions, PutOptions, PutResult, Store, StoredObject, StoredVersion } from '../../../sdk/api/types.ts'
import { fileError, type Source } from '../local/files.ts'
import type { Progress } from '../../progress.ts'
import { type Attributes, attributesOfObject, withAttributes } from '../local/attributes.ts'
import { stampOf } from './entries.ts'
import { encodeName, joinPath, quotePath } from '../local/names.ts'

export interface ObjectName {
  readonly bucket: string
  readonly key: string
}

/** Where and how an object is stored. */
export interface Destination extends ObjectName {
  readonly store: Store
  readonly options: PutOptions
  readonly progress: Progress
}

/** Turns the running total of one put into increments of a progress line. */
export function progressOf(progress: Progress): (bytes: number) => void {
  let before = 0
  return (bytes) => {
    progress.add(bytes - before)
    before = bytes
  }
}

/** Stores a file with its mode and modification time. */
export function upload(file: Source, to: Destination, warn: (text: string) => void): Promise<PutResult> {
  const { metadata, isComplete } = withAttributes(to.options.metadata ?? {}, file.attributes)
  if (!isComplete) warn('--metadata leaves no room for the mode or the modification time, so they are not stored')
  const onProgress = progressOf(to.progress)
  return to.store.put(to.bucket, to.key, file.body, merged(to.options, { metadata, size: file.size, onProgress }))
}

export async function* readObject(object: StoredObject, progress: Progress): AsyncGenerator<Uint8Array, void, void> {
  for await (const piece of object.stream({ lend: true })) {
    yield piece
    progress.add(piece.length)
  }
}

/** The attributes of a downloaded file. An object without a stored time gives the time at which it was written. */
export function attributesToRestore(object: StoredObject): Attributes {
  const { mode, modifiedMs = object.modifiedMs } = attributesOfObject(object.metadata)
  return { mode, modifiedMs }
}

/**
 * True if the etag is what `contentTag` gives for the same bytes. That of an encrypted object covers its cipher text. An
 * object with parts or with its own S3 ETag may have been cut into uneven chunks.
 */
export function hasContentEtag({ head }: StoredVersion): boolean {
  return (head.encryption ?? head.parts) === undefined && head.s3Etag === nativeS3Etag(head.etag, head.size)
}

/** Copies an object to another cluster, with its content type and metadata. */
export async function relay(object: StoredVersion, to: Destination): Promise<PutResult> {
  const { contentType, size, modifiedMs } = object
  const hasTime = attributesOfObject(object.metadata).modifiedMs !== undefined
  const { metadata } = withAttributes(object.metadata, hasTime ? {} : { modifiedMs })
  const options = { ...to.options, size, contentType, metadata, onProgress: progressOf(to.progress) }
  const result = await to.store.put(to.bucket, to.key, () => object.stream(), options)
  if (!hasContentEtag(object) || result.encryption !== undefined) return result
  // Objects that were cut into chunks of another size have other etags.
  if (result.etag === object.etag || object.chunks !== Math.ceil(size / limits.chunkBytesDefault)) return result
  throw new StoreError('CORRUPT', `copy ${quote(object.key)}: the copy differs from the source: run the command again`)
}

/** For a dry run: throws CONDITION_FAILED if the real run would. */
export async function checkConditions(
  store: Store,
  { bucket, key }: ObjectName,
  { ifAbsent, ifMatch, signal }: Conditions & Pick<PutOptions, 'signal'>,
): Promise<void> {
  if (ifAbsent !== true && ifMatch === undefined) return
  const found = await store.get(bucket, key, { signal }).catch(ignoreNotFound)
  const names = found === undefined ? [] : [found.etag, `${found.version}`, `v${found.version}`]
  if (ifAbsent === true && found !== undefined) {
    throw new StoreError('CONDITION_FAILED', `${quote(`${bucket}/${key}`)} exists, and --if-absent was given`)
  }
  if (ifMatch !== undefined && !names.includes(String(ifMatch).toLowerCase())) {
    throw new StoreError('CONDITION_FAILED', `${quote(`${bucket}/${key}`)} does not match --if-match ${ifMatch}`)
  }
}

export function ignoreNotFound(error: unknown): undefined {
  if ((error as StoreError).code !== 'NOT_FOUND') throw error
}

/** Removes a file that is still as `stamp` describes it. Throws CHANGED or IO. */
export async function removeFile(path: string, stamp: string): Promise<void> {
  try {
    if (stampOf(await lstat(encodeName(path))) !== stamp) {
      throw new StoreError('CHANGED', `${quotePath(path)} changed while the command ran, so it is not removed`)
    }
    await unlink(encodeName(path))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw fileError(error, `remove ${quotePath(path)}`)
  }
}

/** Removes the directory `path` and its parents below `root` as long as they are empty. Returns the first that stays. */
export async function removeEmptyDirectories(path: string, root: string): Promise<string> {
  let at = path
  for (; at.length > joinPath(root, 'x').length - 1; at = dirname(at)) {
    try {
      await rmdir(encodeName(at))
    } catch (error) {
      const { code = '' } = error as NodeJS.ErrnoException
      if (['ENOTEMPTY', 'EEXIST', 'EBUSY'].includes(code)) break
      if (code !== 'ENOENT') throw fileError(error, `remove the directory ${quotePath(at)}`)
    }
  }
  return at
}

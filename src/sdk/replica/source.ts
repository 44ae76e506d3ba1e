/**
 * Opens a version for a copy. One reply gives its sequence, its attributes and its manifest, and every later read names
 * that manifest. All of them therefore describe one version, even if a null version is replaced meanwhile.
 */

import { emptyBytes } from '../../base/bytes.ts'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import { nullVersionId } from '../../model/objects/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { ReplicaVersion, SourceObject, SourceVersion, VersionName } from '../api/replication/replica-types.ts'
import type { CallLimits, StoredVersion } from '../api/types.ts'
import { checksumOf, headOf } from '../attributes/from-wire.ts'
import { present } from '../call/required-fields.ts'
import type { Call } from '../call/trace.ts'
import { cryptoOf } from '../encryption/keys.ts'
import { type ObjectDeps, openedOf } from '../objects.ts'
import { OpenedVersion } from '../read/opened-version.ts'
import { runCall } from './calls.ts'
import { checkVersionName, withStamps } from './entries.ts'

interface Wanted {
  readonly bucket: string
  readonly name: VersionName
  readonly options: CallLimits
  /** Looks the version up without opening it. */
  find(): Promise<ReplicaVersion | undefined>
}

export async function openSource(deps: ObjectDeps, wanted: Wanted, call: Call): Promise<SourceVersion | undefined> {
  const { bucket, name } = wanted
  checkVersionName(bucket, name)
  const { key, versionId } = name
  const request = { bucket, key, versionId, withChunks: true, canDecrypt: true, forCopy: true }
  for (;;) {
    try {
      return sourceOf(deps, wanted, await deps.upload.meta.call('openObject', request, call), call)
    } catch (error) {
      const reason = isStoreError(error) && error.code === 'NOT_FOUND' ? error.details.reason : undefined
      if (reason === 'no-key' || reason === 'no-version') return undefined
      if (reason !== 'delete-marker') throw error
    }
    const version = await wanted.find()
    if (version === undefined) return undefined
    if (version.isDeleteMarker) return { version }
    // A put replaced the null marker between the two calls.
  }
}

/** Undefined if the key has no current object. */
export async function openCurrent(
  deps: ObjectDeps,
  bucket: string,
  key: string,
  options: CallLimits,
  call: Call,
): Promise<SourceObject | undefined> {
  checkVersionName(bucket, { key, versionId: nullVersionId })
  try {
    const request = { bucket, key, withChunks: true, canDecrypt: true, forCopy: true }
    const reply = await deps.upload.meta.call('openObject', request, call)
    const name = { key, versionId: reply.object?.versionId || nullVersionId }
    return sourceOf(deps, { bucket, name, options }, reply, call).object
  } catch (error) {
    const reason = isStoreError(error) && error.code === 'NOT_FOUND' ? error.details.reason : undefined
    if (reason === 'no-key' || reason === 'delete-marker') return undefined
    throw error
  }
}

function sourceOf(
  deps: ObjectDeps,
  wanted: Omit<Wanted, 'find'>,
  reply: holdfast.v1.OpenObjectReply,
  call: Call,
): SourceVersion {
  const { bucket, name, options } = wanted
  const { env, meta } = deps.upload
  const { key, versionId } = name
  const entry = present(reply.object, 'object')
  const head = headOf(entry, bucket)
  const { size, etag, s3Etag, modifiedMs, parts = 0, encryption } = head
  const version: ReplicaVersion = {
    key,
    versionId,
    sequence: entry.sequence,
    updated: entry.updated,
    isDeleteMarker: false,
    size,
    etag,
    s3Etag,
    isEncrypted: encryption !== undefined,
    ...(head.kms && { kms: head.kms }),
    modifiedMs,
    parts,
    ...withStamps(entry.stamps),
    ...(entry.isForeign && { isForeign: true }),
  }
  const { contentType, metadata, headers, tags, retention, legalHold, checksum } = head
  const { manifest, pages, chunkBytes } = reply
  const content = (): StoredVersion => {
    if (encryption === 'customer') throw unreadable(bucket, key)
    let opened = openedOf(deps.download, bucket, reply)
    const dataKey = entry.attributes?.encryption?.data
    if (dataKey) opened = { ...opened, manifest: { ...opened.manifest, key: { cipher: cryptoOf(env), dataKey, size } } }
    const { signal, timeoutMs } = options
    return new OpenedVersion({ deps: deps.download, trace: call.trace, opened, signal, timeoutMs }, undefined)
  }
  const object: SourceObject = {
    attributes: { version, contentType, metadata, headers, tags, retention, legalHold, checksum },
    content,
    async chunkSizes() {
      if (pages > 1 && chunkBytes > 0) return [chunkBytes]
      const sizes = (reply.first?.chunks ?? []).map(({ length }) => length)
      for (let page = 1; page < pages; page++) {
        const { chunks } = await runCall(deps, options, 'stat', { bucket, key }, (paging) =>
          meta.call('manifestPage', { manifest, page }, paging),
        )
        for (const { length } of chunks) sizes.push(length)
      }
      return sizes
    },
    async *parts() {
      const whole = content()
      for (let after = 0; after < parts;) {
        const page = await runCall(deps, options, 'list parts', { bucket, key }, (paging) =>
          meta.call('manifestParts', { manifest, after }, paging),
        )
        for (const part of page.parts) {
          const bytes = part.size === 0 ? undefined : whole.range(part.offset, part.offset + part.size - 1)
          const stream = bytes?.stream ?? nothing
          yield { size: part.size, s3Etag: part.s3Etag, checksum: checksumOf(part), stream }
        }
        after = present(page.parts.at(-1), 'parts').number
      }
    },
  }
  return { version, object, isUnversioned: entry.versionId === '' }
}

async function* nothing(): AsyncGenerator<Uint8Array, void, void> {
  yield emptyBytes
}

function unreadable(bucket: string, key: string): StoreError {
  const why = 'it is encrypted with a customer key, which the cluster does not have'
  const advice = 'store it with the encryption of the cluster, or copy it with a client that has the key'
  return new StoreError('INVALID_ARGUMENT', `object ${quote(`${bucket}/${key}`)} cannot be copied: ${why}: ${advice}`, {
    details: { reason: 'key-required' },
  })
}

/** Reads one part of an open upload. It is opened like an object, with the name of the part in the request. */

import { isStoreError, StoreError } from '../../model/errors.ts'
import { invalidPart } from '../../model/objects/uploads.ts'
import type { PartEntry, PutPartOptions, UploadName } from '../api/upload-types.ts'
import { checkRecord } from '../call/shapes.ts'
import type { Call } from '../call/trace.ts'
import { cryptoOf, dataKeyOf } from '../encryption/keys.ts'
import { type ObjectDeps, openedOf } from '../objects.ts'
import { OpenedVersion } from '../read/opened-version.ts'
import { checkPartNumber } from './checks.ts'

export async function readPart(
  { upload: { env, meta }, download }: ObjectDeps,
  { bucket, key, uploadId }: UploadName,
  part: Pick<PartEntry, 'number' | 's3Etag'>,
  { customerKey, signal, timeoutMs }: Pick<PutPartOptions, 'customerKey' | 'signal' | 'timeoutMs'>,
  call: Call,
): Promise<AsyncIterable<Uint8Array>> {
  checkRecord(part, 'the part')
  const { number, s3Etag } = part
  checkPartNumber(number)
  const request = { bucket, key, part: { uploadId, number }, withChunks: true, canDecrypt: true }
  // An older meta node looks for the key's object instead.
  const reply = await meta.call('openObject', request, call).catch((error: unknown) => {
    const reason = isStoreError(error) ? error.details.reason : undefined
    if (reason !== 'no-key' && reason !== 'delete-marker') throw error
    return undefined
  })
  if (reply?.isPart !== true) {
    throw new StoreError('INCOMPATIBLE_VERSION', 'the meta node is too old to read an open upload: update all nodes')
  }
  let opened = openedOf(download, bucket, reply)
  const { attributes, size } = opened.entry
  if (attributes?.s3Etag !== s3Etag) throw invalidPart(number)
  const dataKey = dataKeyOf(env, attributes.encryption, customerKey, 'the upload')
  if (dataKey) opened = { ...opened, manifest: { ...opened.manifest, key: { cipher: cryptoOf(env), dataKey, size } } }
  return new OpenedVersion({ deps: download, trace: call.trace, opened, signal, timeoutMs }, undefined).stream()
}

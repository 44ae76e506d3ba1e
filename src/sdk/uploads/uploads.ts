/** `store.uploads`: multipart uploads. The client keeps no state of an upload, so any other client can continue it. */

import { toHex } from '../../base/bytes.ts'
import { checksumField } from '../../wire/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { CallLimits } from '../api/types.ts'
import type { CreateUploadOptions, UploadEntry, UploadName, Uploads } from '../api/upload-types.ts'
import { checkAttributes, checkDigests } from '../attributes/check.ts'
import { wireAttributes } from '../attributes/to-wire.ts'
import { present } from '../call/required-fields.ts'
import type { Call, OperationName, Subject } from '../call/trace.ts'
import { checkBucket, checkFilledText, checkMetadata, checkObjectName, checkText } from '../call/validate.ts'
import { cipherOf, type CipherPut } from '../encryption/cipher-text.ts'
import { type ChosenEncryption, namesKmsKey, newDataKey, wireEncryption } from '../encryption/keys.ts'
import { listMs, type ObjectDeps } from '../objects.ts'
import { pageRequest } from '../versions.ts'
import { requiresEncryption } from '../write/preflight.ts'
import type { UploadDeps } from '../write/upload.ts'
import { checkedPage, checkedUpload } from './checks.ts'
import { complete } from './complete.ts'
import { partOf, uploadOf } from './entries.ts'
import { putPart } from './put-part.ts'
import { readPart } from './read-part.ts'

/** Untyped callers may pass an upload of any shape. It is checked inside the operation. */
function subjectOf(upload: UploadName | undefined): Subject {
  return { bucket: String(upload?.bucket), key: String(upload?.key) }
}

export function createUploads(objectDeps: ObjectDeps): Uploads {
  const { traces, upload: deps } = objectDeps
  const { env, meta } = deps
  const run = <T>(options: CallLimits, name: OperationName, subject: Subject, work: (call: Call) => Promise<T>) =>
    traces.within(env.clock, options, name, subject, async (call) => {
      await deps.version.requireS3(call.trace.doing, call)
      return work(call)
    })
  return {
    create: (bucket, key, options = {}) =>
      run(options, 'create upload', { bucket, key }, (call) => createUpload(deps, { bucket, key }, options, call)),
    get: (upload, options = {}) =>
      run(options, 'get upload', subjectOf(upload), async (call) => {
        const entry = await meta.call('getUpload', checkedUpload(upload), call)
        return uploadOf(upload.bucket, entry)
      }),
    // Not through `run`, because the body must be closed whatever fails.
    putPart: (upload, number, body, options = {}) =>
      traces.within(env.clock, options, 'put part', subjectOf(upload), (call) =>
        putPart(objectDeps, { upload, number, body }, options, call),
      ),
    readPart: (upload, part, options = {}) =>
      run(options, 'get', subjectOf(upload), (call) =>
        readPart(objectDeps, checkedUpload(upload), part, options, call),
      ),
    parts: (upload, options = {}) =>
      run(options, 'list parts', subjectOf(upload), async (call) => {
        const page = await meta.call('listParts', { upload: checkedUpload(upload), ...checkedPage(options) }, call)
        const entry = uploadOf(upload.bucket, present(page.upload, 'upload'))
        return { upload: entry, parts: page.parts.map(partOf), hasMore: page.hasMore }
      }),
    complete: (upload, parts, options = {}) =>
      run(options, 'complete upload', subjectOf(upload), (call) =>
        complete(deps, checkedUpload(upload), parts, options, call),
      ),
    abort: (upload, options = {}) =>
      run(options, 'abort upload', subjectOf(upload), async (call) => {
        await meta.call('abortUpload', checkedUpload(upload), call)
      }),
    list: (bucket, options = {}) =>
      run(options, 'list uploads', { bucket }, async (call) => {
        const { afterUploadId = '' } = options
        checkBucket(bucket)
        checkText(afterUploadId, 'afterUploadId')
        const request = { ...pageRequest(bucket, options), afterUploadId }
        const page = await meta.call('listUploads', request, { ...call, attemptMs: listMs })
        const next = page.next === '' ? undefined : { after: page.next, id: page.nextUploadId || undefined }
        return { entries: page.uploads.map((entry) => uploadOf(bucket, entry)), prefixes: [...page.prefixes], next }
      }),
    partsOf: (bucket, key, options = {}) =>
      run(options, 'list parts', { bucket, key }, async (call) => {
        checkObjectName(bucket, key)
        checkFilledText(options.versionId, 'the version id')
        const wanted = checkedPage(options)
        const request = { bucket, key, versionId: options.versionId ?? '', canDecrypt: true }
        const { object, manifest } = await meta.call('openObject', request, call)
        if (!object?.attributes?.parts) return { parts: [], hasMore: false }
        const { parts, hasMore } = await meta.call('manifestParts', { manifest, ...wanted }, call)
        return { parts: parts.map((part) => ({ ...partOf(part), offset: part.offset })), hasMore }
      }),
  }
}

/** `target.imported` makes it the upload of an import. */
export async function createUpload(
  { env, meta, version }: UploadDeps,
  target: Pick<UploadName, 'bucket' | 'key'> & Pick<holdfast.v1.CreateUploadRequest.$Properties, 'imported'>,
  options: CreateUploadOptions & CipherPut,
  call: Call,
): Promise<UploadEntry> {
  const { bucket, key } = target
  const { contentType = '', metadata, checksum } = options
  checkObjectName(bucket, key)
  checkText(contentType, 'the content type')
  checkMetadata(metadata ?? {})
  checkAttributes(options)
  checkDigests({ checksum: checksum && { ...checksum, value: '' } })
  if (!target.imported && namesKmsKey(options.encryption)) await version.requireKms(call)
  const described = {
    ...target,
    contentType,
    metadata: { ...metadata },
    ...(checksum && { [checksumField(checksum)]: checksum }),
  }
  const send = async (encryption: ChosenEncryption | undefined): Promise<UploadEntry> => {
    const wire = cipherOf(options) ?? (encryption && wireEncryption(env, encryption, newDataKey(env)))
    const attributes = wireAttributes(options, {}, wire)
    const commitId = toHex(env.entropy.bytes(16))
    return uploadOf(bucket, await meta.call('createUpload', { ...described, commitId, attributes }, call))
  }
  try {
    return await send(options.encryption)
  } catch (error) {
    if (!requiresEncryption(error)) throw error
    return send('default')
  }
}

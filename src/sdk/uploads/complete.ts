/** Completes a multipart upload. The stored parts are read first only if the caller wants to see them or checks a key. */

import { isStoreError, StoreError, withOutcome } from '../../model/errors.ts'
import { invalidPart, partsOutOfOrder, uploadLimits } from '../../model/objects/uploads.ts'
import { checksumField } from '../../wire/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Digests } from '../api/object-types.ts'
import type { WriteResult } from '../api/types.ts'
import type { CompleteOptions, PartEntry, UploadName } from '../api/upload-types.ts'
import { checkDigests } from '../attributes/check.ts'
import { checksumOf, factsOf } from '../attributes/from-wire.ts'
import { present } from '../call/required-fields.ts'
import { checkRecord } from '../call/shapes.ts'
import type { Call } from '../call/trace.ts'
import { checkText, checkWholeNumber, conditionOf, wireClient } from '../call/validate.ts'
import { dataKeyOf } from '../encryption/keys.ts'
import { objectOf } from '../entries.ts'
import type { UploadDeps } from '../write/upload.ts'
import { checkPartNumber, checkWithin } from './checks.ts'
import { partOf, uploadOf } from './entries.ts'

type Listed = readonly Pick<PartEntry, 'number' | 's3Etag'>[]

interface Stored {
  readonly upload: holdfast.v1.UploadEntry
  readonly parts: ReadonlyMap<number, PartEntry>
}

function checkedList(parts: Listed): Listed {
  if (!Array.isArray(parts as unknown)) throw new StoreError('INVALID_ARGUMENT', 'parts is not a list')
  checkWithin(parts.length, 'the number of parts', uploadLimits.partsMax)
  return parts.map((part, i) => {
    checkRecord(part, 'a part')
    checkPartNumber(part.number)
    checkText(part.s3Etag, 'the ETag of a part')
    if (part.number <= (parts[i - 1]?.number ?? 0)) throw partsOutOfOrder()
    return { number: part.number, s3Etag: part.s3Etag }
  })
}

/** Undefined if the upload is not open. */
async function storedParts({ meta }: UploadDeps, upload: UploadName, call: Call): Promise<Stored | undefined> {
  const parts = new Map<number, PartEntry>()
  try {
    for (let after = 0; ;) {
      const page = await meta.call('listParts', { upload, after }, call)
      for (const part of page.parts) parts.set(part.number, partOf(part))
      if (!page.hasMore) return { upload: present(page.upload, 'upload'), parts }
      after = present(page.parts.at(-1), 'parts').number
    }
  } catch (error) {
    if (!isStoreError(error)) throw error
    if (error.details.reason === 'no-upload') return undefined
    throw withOutcome(error, 'definite')
  }
}

async function digestsOf(
  deps: UploadDeps,
  name: UploadName,
  listed: Listed,
  { digests, customerKey }: CompleteOptions,
  call: Call,
): Promise<Digests> {
  if (digests === undefined && customerKey === undefined) return {}
  const stored = await storedParts(deps, name, call)
  // An upload never opens again. Meta will repeat its earlier answer or refuse, and needs no digests for either.
  if (stored === undefined) return {}
  if (customerKey !== undefined) dataKeyOf(deps.env, stored.upload.attributes?.encryption, customerKey, 'the upload')
  const parts = listed.map(({ number, s3Etag }) => {
    const part = stored.parts.get(number)
    if (part?.s3Etag !== s3Etag) throw invalidPart(number)
    return part
  })
  try {
    const computed = (await digests?.(parts, uploadOf(name.bucket, stored.upload))) ?? {}
    checkDigests(computed)
    return computed
  } catch (error) {
    if (isStoreError(error)) throw error
    const reason = error instanceof Error ? error.message : String(error)
    throw new StoreError('INVALID_ARGUMENT', `${call.trace.doing}: digests refused the parts: ${reason}`, {
      cause: error,
    })
  }
}

export async function complete(
  deps: UploadDeps,
  upload: UploadName,
  parts: Listed,
  options: CompleteOptions,
  call: Call,
): Promise<WriteResult & Digests> {
  const { partBytesMin = 0 } = options
  const listed = checkedList(parts)
  const condition = conditionOf(options)
  checkWholeNumber(partBytesMin, 'partBytesMin')
  const { s3Etag = '', checksum } = await digestsOf(deps, upload, listed, options, call)
  const request = {
    upload,
    parts: [...listed],
    partBytesMin,
    s3Etag,
    ...(checksum && { [checksumField(checksum)]: checksum }),
    ...condition,
  }
  const entry = await deps.meta.call('completeUpload', { ...request, ...wireClient(options) }, call)
  return { ...objectOf(entry, upload.bucket), ...factsOf(entry), checksum: checksumOf(entry.attributes) }
}

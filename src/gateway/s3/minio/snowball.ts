/**
 * A snowball upload: a put whose body is a tar archive. Each entry becomes an object, and the archive is not stored.
 *
 * Invariants: each entry is authorized and stored as a PutObject of its own. The answer is 200 only if the body was
 * verified and every entry is stored, unless the client asked to skip invalid ones.
 */

import { posix } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import mime from 'mime'
import { utf8Length } from '../../../base/bytes.ts'
import { S3Error } from '../../../core/s3/errors.ts'
import { textOfHeader } from '../../../core/s3/objects/header-text.ts'
import { rawText } from '../../../core/s3/request/uri.ts'
import { keyBytesMax } from '../../../model/names.ts'
import type { S3Call, S3Response } from '../call.ts'
import { putObject } from '../objects/put.ts'
import { checksumHeaders, quoted } from '../objects/shared/response-headers.ts'
import { asS3Error } from '../store-errors.ts'
import { type ArchiveEntry, entriesOf } from './archive.ts'
import { isSet, notImplemented } from './refusals.ts'

/** Entries up to this size are read into memory, so that several are stored at once. */
const smallBytesMax = 128 * 1024
const putsAtOnce = 32
/** Bounds the work for an archive that stores nothing, whose sender may have no right at all. */
const skippedMiBMax = 32

/** The headers of the request that apply to each entry. As in MinIO, its metadata and tags do not. */
const sharedHeader =
  /^(referer|user-agent|if-(none-)?match|x-amz-(acl|content-sha256|storage-class|(grant-|object-lock-|server-side-encryption).*))$/
/** The PAX records in which minio-go sends the headers of one entry. */
const headerRecord =
  /^minio\.metadata\.(cache-control|content-(?:type|disposition|encoding|language)|expires|x-amz-(?:tagging|storage-class|meta-.*))$/s

function optionOf(call: S3Call, name: string): string | undefined {
  return call.headers[`x-amz-meta-minio-snowball-${name}`]
}

/** Undefined for an entry that is skipped. */
function keyOf(call: S3Call, { name }: ArchiveEntry): string | undefined {
  const path = posix.normalize(`./${name}`)
  if (path === '.' || path === './' || (path.endsWith('/') && isSet(optionOf(call, 'ignore-dirs')))) return undefined
  const prefix = posix.normalize(`./${textOfHeader(optionOf(call, 'prefix') ?? '')}/`)
  return prefix === './' ? path : prefix + path
}

async function putEntry(call: S3Call, key: string, { size, records, content }: ArchiveEntry): Promise<void> {
  if (utf8Length(key) > keyBytesMax) throw new S3Error('KeyTooLongError', 'Your key is too long.')
  // The reader replaces bytes that are not UTF-8, so two such names could become one key.
  if (key.split('/').includes('..') || key.includes('\ufffd'))
    throw new S3Error('InvalidArgument', 'The name of an entry must be UTF-8, and must stay inside the archive.')
  if (records['minio.versionId']) throw notImplemented('a chosen version id', '"holdfast migrate" keeps version ids')
  const headers = Object.fromEntries(Object.entries(call.headers).filter(([name]) => sharedHeader.test(name)))
  headers['content-type'] = mime.getType(posix.extname(key)) ?? 'application/octet-stream'
  for (const [record, value] of Object.entries(records)) {
    const name = headerRecord.exec(record.toLowerCase())?.[1]
    if (name !== undefined) headers[name] = rawText(value)
  }
  await putObject(await call.renewed({ key, headers, size, content }))
}

export async function extractArchive(call: S3Call): Promise<S3Response> {
  const running = new Map<string, Promise<unknown>>()
  let failure: { readonly error: unknown } | undefined
  let skippedBytes = 0
  let isStreaming = false
  const count = (bytes: number): void => {
    if (!isStreaming) skippedBytes += bytes
    if (skippedBytes > skippedMiBMax * 1024 * 1024)
      throw new S3Error('BadRequest', `The archive has over ${skippedMiBMax} MiB in a row without an entry to store.`)
  }
  const stored = (): void => void (skippedBytes = 0)
  const put = (key: string, entry: ArchiveEntry): Promise<void> =>
    putEntry(call, key, entry).then(stored, (error: unknown) => {
      const { status, code, message } = asS3Error(error)
      if (status === 400 && code !== 'QuotaExceeded' && isSet(optionOf(call, 'ignore-errors'))) return
      const Key = key.slice(0, keyBytesMax)
      failure ??= { error: status >= 500 ? error : new S3Error(code, `Entry ${Key}: ${message}`, { fields: { Key } }) }
    })
  try {
    for await (const entry of entriesOf(call.payload, count)) {
      const key = keyOf(call, entry)
      if (key === undefined) continue
      // Of two entries with one name, the later one must win.
      await running.get(key)
      if (running.size >= putsAtOnce) await Promise.race(running.values())
      if (entry.size > smallBytesMax) {
        isStreaming = true
        await put(key, entry)
        isStreaming = false
      } else {
        const content = Readable.from([await buffer(entry.content)])
        running.set(
          key,
          put(key, { ...entry, content }).then(() => running.delete(key)),
        )
      }
      if (failure !== undefined) break
    }
  } finally {
    await Promise.all(running.values())
  }
  if (failure !== undefined) throw failure.error
  const { md5, checksum } = call.payload.digests()
  return { headers: { etag: quoted(md5), ...checksumHeaders(checksum) } }
}

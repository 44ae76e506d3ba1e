/**
 * Stores one file of an export as the object or the volume that it was.
 *
 * Invariant: without `isForced`, nothing in the cluster is replaced, and no file is stored that differs from its line.
 * Applications may already write to the new cluster, and their data is newer than the export.
 */

import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { shellWord } from '../../../base/shell-word.ts'
import { StoreError } from '../../../model/errors.ts'
import type { ObjectHead } from '../../../sdk/api/object-types.ts'
import type { PutOptions } from '../../../sdk/api/types.ts'
import type { Run } from '../../context.ts'
import type { Progress } from '../../progress.ts'
import { importImage } from '../../volumes/import-image.ts'
import { fileError, type Source } from '../local/files.ts'
import { quotePath, showPath } from '../local/names.ts'
import { withSource } from '../local/small-files.ts'
import { ignoreNotFound, progressOf } from '../transfer/copy.ts'
import type { FileLine } from './list.ts'

export interface Upload {
  readonly run: Run
  readonly root: string
  readonly options: Pick<PutOptions, 'replicas' | 'write'>
  readonly progress: Progress
  readonly isForced: boolean
  readonly dryRun: boolean
}

export type Outcome = 'copied' | 'same'

const readBytes = 4 * 2 ** 20

/** The file of one line. A folder marker has none. */
class ExportedFile {
  readonly path: string
  readonly size: number
  readonly #isFolder: boolean

  private constructor(path: string, size: number, isFolder: boolean) {
    this.path = path
    this.size = size
    this.#isFolder = isFolder
  }

  /** Throws IO. */
  static async open(root: string, { file }: FileLine): Promise<ExportedFile> {
    const path = join(root, file)
    if (file.endsWith('/')) return new ExportedFile(path, 0, true)
    try {
      const stats = await stat(path)
      if (!stats.isFile()) throw new Error('it is not a regular file')
      return new ExportedFile(path, stats.size, false)
    } catch (error) {
      throw fileError(error, `read ${quotePath(path)}`)
    }
  }

  read<T>(signal: AbortSignal, use: (source: Source) => Promise<T>): Promise<T> {
    return this.#isFolder ? use({ size: 0, attributes: {}, body: '' }) : withSource(this, signal, use)
  }

  async contentTag({ store }: Run, signal: AbortSignal): Promise<string> {
    return (await this.read(signal, ({ body }) => store.contentTag(body, { signal }))).etag
  }

  md5(signal: AbortSignal): Promise<string> {
    return this.read(signal, async ({ body }) => {
      const hash = createHash('md5')
      if (typeof body === 'string' || body instanceof Uint8Array) hash.update(body)
      else for await (const piece of this.pieces(signal)) hash.update(piece)
      return hash.digest('hex')
    })
  }

  async *pieces(signal: AbortSignal): AsyncGenerator<Buffer, void, void> {
    try {
      for await (const piece of createReadStream(this.path, { highWaterMark: Math.min(readBytes, this.size + 1) })) {
        signal.throwIfAborted()
        yield piece as Buffer
      }
    } catch (error) {
      throw fileError(error, `read ${quotePath(this.path)}`)
    }
  }
}

/** The line of a multipart upload or of an encrypted object may have no checksum. Its size alone decides then. */
async function matchesLine(run: Run, file: ExportedFile, line: FileLine, signal: AbortSignal): Promise<boolean> {
  if (file.size !== line.size) return false
  if (line.contentTag !== undefined) return (await file.contentTag(run, signal)) === line.contentTag
  if (!/^[0-9a-f]{32}$/.test(line.etag ?? '') || (await file.md5(signal)) === line.etag) return true
  // A migration keeps the ETags of another store, which need not be an MD5.
  return (await file.contentTag(run, signal)) === line.content
}

function changedFile({ path }: ExportedFile): StoreError {
  const problem = `${quotePath(path)} has changed since the export`
  return new StoreError('CORRUPT', `${problem}: export it again, or give --yes to store it as it is`)
}

function unlessEmpty(pairs: FileLine['tags']): FileLine['tags'] {
  return Object.keys(pairs ?? {}).length === 0 ? undefined : pairs
}

function hasAttributes(head: ObjectHead, line: FileLine): boolean {
  const pairs = ['metadata', 'tags', 'headers'] as const
  return (
    head.contentType === (line.contentType || 'application/octet-stream') &&
    (line.encryption === undefined || head.encryption !== undefined) &&
    pairs.every((name) => isDeepStrictEqual({ ...head[name] }, { ...line[name] }))
  )
}

async function hasBytes(
  { run, root }: Upload,
  head: ObjectHead,
  line: FileLine,
  signal: AbortSignal,
): Promise<boolean> {
  if (head.s3Etag === line.etag && head.size === line.size) return true
  const file = await ExportedFile.open(root, line)
  if (file.size !== head.size) return false
  const tag = await file.contentTag(run, signal)
  if (tag === head.etag) return true
  const object = await run.store.get(line.bucket, line.key, { signal })
  return tag === (await run.store.contentTag(() => object.stream({ lend: true }), { signal })).etag
}

export async function storeObject(upload: Upload, line: FileLine, signal: AbortSignal): Promise<Outcome> {
  const { run, progress, isForced } = upload
  const { bucket, key, contentType, metadata, tags, headers, etag } = line
  const head = await run.store.head(bucket, key, { signal }).catch(ignoreNotFound)
  if (head !== undefined && hasAttributes(head, line) && (await hasBytes(upload, head, line, signal))) return 'same'
  if (head !== undefined && !isForced)
    throw new StoreError('CONDITION_FAILED', 'the cluster has another version, which stays: give --yes to replace it')
  const file = await ExportedFile.open(upload.root, line)
  const isIntact = await matchesLine(run, file, line, signal)
  if (!isIntact && !isForced) throw changedFile(file)
  if (upload.dryRun) return 'copied'
  // Applications keep ETags. One that the cluster derived from the stored bytes is derived again.
  const s3Etag = isIntact && etag?.startsWith(line.content) === false ? etag : undefined
  progress.grow(file.size)
  await file.read(signal, ({ body, size }) =>
    run.store.put(bucket, key, body, {
      ...upload.options,
      ...(head === undefined ? { ifAbsent: true } : { ifMatch: head.version }),
      signal,
      size,
      contentType,
      metadata,
      tags: unlessEmpty(tags),
      headers: unlessEmpty(headers),
      encryption: line.encryption === undefined ? undefined : 'cluster',
      digests: s3Etag === undefined ? undefined : () => ({ s3Etag }),
      onProgress: progressOf(progress),
    }),
  )
  return 'copied'
}

async function volumeHasBytes({ store }: Run, name: string, file: ExportedFile, signal: AbortSignal): Promise<boolean> {
  const volume = await store.volumes.open(name, { signal, mode: 'read-only' })
  try {
    if (volume.size !== file.size) return false
    let offset = 0
    for await (const piece of file.pieces(signal)) {
      if (!piece.equals(await volume.read(offset, piece.length, { signal }))) return false
      offset += piece.length
    }
    return true
  } finally {
    await volume.close()
  }
}

/** Even `isForced` replaces no volume, because a machine may run on it. */
export async function storeVolume(upload: Upload, line: FileLine, signal: AbortSignal): Promise<Outcome> {
  const { run } = upload
  const file = await ExportedFile.open(upload.root, line)
  const advice = `"holdfast volume import ${showPath(shellWord(file.path))} NAME" makes a new volume of it`
  if (line.key.includes('@')) throw new StoreError('CONDITION_FAILED', `a snapshot cannot be stored again: ${advice}`)
  const found = await run.store.volumes.info(line.key, { signal }).catch(ignoreNotFound)
  if (found !== undefined) {
    if (found.state === 'ready' && (await volumeHasBytes(run, line.key, file, signal))) return 'same'
    throw new StoreError('CONDITION_FAILED', `the cluster has another volume of that name, which stays: ${advice}`)
  }
  if (file.size !== line.size && !upload.isForced) throw changedFile(file)
  if (!upload.dryRun) await importImage(run, file.path, line.key, { ...upload.options, size: undefined })
  return 'copied'
}

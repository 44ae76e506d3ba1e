/** Reads the files and directories of a tar archive, plain or in gzip, as it arrives. */

import { pipeline, Readable } from 'node:stream'
import { createGunzip } from 'node:zlib'
import { extract } from 'tar-stream'
import { S3Error } from '../../../core/s3/errors.ts'
import type { Payload } from '../call.ts'
import { notImplemented } from './refusals.ts'

export interface ArchiveEntry {
  /** That of a directory ends in a slash. */
  readonly name: string
  readonly size: number
  /** Its PAX records. */
  readonly records: Readonly<Record<string, string>>
  /** Readable until the next entry is requested. */
  readonly content: AsyncIterable<Uint8Array>
}

/** An archive up to this size is verified whole, before its first entry is returned. */
const readAheadBytes = 8 * 1024 * 1024

/** By their first bytes. */
const otherCompressions = { '28b52ffd': 'Zstandard', '04224d18': 'LZ4', ff060000: 'S2 or Snappy', '425a68': 'bzip2' }

/** Stopping a loop over the result does not close `pieces`. */
function restOf(pieces: AsyncIterator<Uint8Array>): AsyncIterable<Uint8Array> {
  return { [Symbol.asyncIterator]: () => ({ next: () => pieces.next() }) }
}

async function* readAhead(payload: Payload): AsyncGenerator<Uint8Array, void, void> {
  let start: Buffer | undefined = Buffer.allocUnsafe(Math.min(payload.size ?? readAheadBytes, readAheadBytes))
  let length = 0
  for await (const piece of payload.stream()) {
    if (start !== undefined && length + piece.length <= start.length) {
      start.set(piece, length)
      length += piece.length
      continue
    }
    if (start !== undefined) yield start.subarray(0, length)
    start = undefined
    yield piece
  }
  if (start !== undefined) yield start.subarray(0, length)
}

async function* decompressed(payload: Payload): AsyncGenerator<Uint8Array, void, void> {
  const pieces = readAhead(payload)
  try {
    const start = (await pieces.next()).value ?? new Uint8Array()
    const isTar = Buffer.from(start.subarray(257, 262)).toString() === 'ustar'
    const magic = isTar ? '' : Buffer.from(start.subarray(0, 4)).toString('hex')
    for (const [bytes, name] of Object.entries(otherCompressions)) {
      if (magic.startsWith(bytes)) throw notImplemented(`archives in ${name}`, 'Use gzip or no compression')
    }
    if (!magic.startsWith('1f8b')) {
      yield start
      return yield* pieces
    }
    const gunzip = createGunzip({ chunkSize: 64 * 1024 })
    gunzip.write(start)
    // A failure destroys `gunzip`, and so reaches its reader.
    yield* pipeline(restOf(pieces), gunzip, () => undefined)
    // gzip ignores padding after its end, but the body is verified only when all of it was read.
    await skip(pieces)
  } finally {
    await pieces.return()
  }
}

async function skip(pieces: AsyncIterator<Uint8Array>): Promise<void> {
  while ((await pieces.next()).done !== true);
}

function archiveError(error: unknown): unknown {
  if (error instanceof S3Error || !(error instanceof Error)) return error
  return new S3Error('BadRequest', `The body is not a complete tar archive: ${error.message}`)
}

async function* counted(pieces: AsyncIterable<Uint8Array>, count: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  for await (const piece of pieces) {
    count(piece.length)
    yield piece
  }
}

/**
 * Links and devices are skipped. `count` is told of all decompressed bytes. Throws BadRequest, NotImplemented, or an
 * error of the payload or of `count`.
 */
export async function* entriesOf(
  payload: Payload,
  count: (bytes: number) => void,
): AsyncGenerator<ArchiveEntry, void, void> {
  const tar = extract()
  const source = Readable.from(counted(decompressed(payload), count), { objectMode: false })
  let failure: Error | undefined
  tar.on('error', (error: Error) => (failure ??= error))
  source.on('error', (error) => tar.destroy((failure ??= error))).on('end', () => tar.end(undefined))
  source.on('data', (piece: Buffer) => tar.write(piece) || source.pause())
  tar.on('drain', () => source.resume())
  async function* contentOf(pieces: AsyncIterable<Uint8Array> | []): AsyncGenerator<Uint8Array, void, void> {
    try {
      yield* pieces
    } catch (error) {
      throw archiveError(failure ?? error)
    }
  }
  try {
    for await (const entry of tar) {
      const { name, type, pax } = entry.header
      const records = (pax ?? {}) as ArchiveEntry['records']
      if (!type || Object.keys(records).some((one) => one.startsWith('GNU.sparse.')))
        throw notImplemented('sparse or incremental tar entries', 'Make a plain archive')
      const size = type === 'directory' ? 0 : entry.header.size
      const pieces = contentOf(size === 0 ? [] : (entry as AsyncIterable<Uint8Array>))
      if (type === 'directory' || type === 'file' || type === 'contiguous-file')
        yield { name: type === 'directory' ? `${name}/` : name, size, records, content: restOf(pieces) }
      await skip(pieces)
    }
    if (failure !== undefined) throw failure
  } catch (error) {
    throw archiveError(error)
  } finally {
    source.destroy()
  }
}

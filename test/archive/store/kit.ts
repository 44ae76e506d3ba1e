/** Builds small points directly, without a cluster. */

import { randomBytes } from 'node:crypto'
import { Readable } from 'node:stream'
import type { Archive, ArchiveEnv, Batches, Point, Table, WriteOptions } from '../../../src/archive/types.ts'
import { encodeLocation, encodePack } from '../../../src/core/archive/records.ts'
import { blockSumsOf, chunkRoot, type Sum } from '../../../src/core/chunk/sums.ts'
import type { PageChunk } from '../../../src/core/meta/schema/records.ts'
import { zlibCompressor } from '../../../src/drivers/archive/compressor.ts'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { masterKeyCheck } from '../../../src/model/access/key-ring.ts'
import type { KvEntry } from '../../../src/ports/kv.ts'
import type { MemoryArchiveFiles } from '../../../src/sim/archive/fakes.ts'
import { silentMetrics, silentLog } from '../../support/fakes/sinks.ts'
import { collected, s3Env } from '../../support/peers/client.ts'

export const env: ArchiveEnv = {
  ...s3Env,
  hasher: await createXxHasher(),
  log: silentLog,
  metrics: silentMetrics,
  compressor: zlibCompressor,
}
export const masterKey: Uint8Array = new Uint8Array(32).fill(1)
const sum: Sum = (bytes, out, at) => env.hasher.sumInto(bytes, out, at)

interface Chunk extends PageChunk {
  readonly bytes: Uint8Array
}

export function chunkOf(id: number, content: number | string): Chunk {
  const bytes = typeof content === 'number' ? randomBytes(content) : Buffer.from(content)
  return { id, bytes, length: bytes.length, root: chunkRoot(sum, bytes.length, blockSumsOf(sum, bytes)) }
}

export function batches<Item>(items: readonly Item[], size = 100): Batches<Item> {
  return Readable.from(
    Array.from({ length: Math.ceil(items.length / size) }, (_, at) => items.slice(at * size, (at + 1) * size)),
  )
}

export function sorted(pairs: Iterable<[string, string]>): [string, string][] {
  return [...pairs].toSorted(([a], [b]) => (a < b ? -1 : 1))
}

export function recordsOf(pairs: Iterable<[string, string]>): Batches<KvEntry> {
  return batches(sorted(pairs).map(([key, value]) => ({ key: Buffer.from(key), value: Buffer.from(value) })))
}

export async function pairsOf(table: Table, range?: Parameters<Table['scan']>[0]): Promise<string[][]> {
  return (await collected(table.scan(range)))
    .flat()
    .map(({ key, value }) => [key, value].map((one) => Buffer.from(one).toString()))
}

export function writing(key: Uint8Array = masterKey, lockedUntilMs = 0): WriteOptions {
  return { keyCheck: masterKeyCheck(env.crypto, key), lockedUntilMs, beforeSend: () => Promise.resolve() }
}

/** Its id is `p` and the sequence number. The chunks must be sorted by id. */
export async function addPoint(
  archive: Archive,
  sequence: number,
  chunks: readonly Chunk[],
  options: WriteOptions = writing(),
): Promise<Point> {
  const writer = archive.writer(options)
  const pack = await writer.pack(chunks.map((chunk) => chunk.bytes))
  let end = 0
  const locations = chunks.map((chunk) => {
    end += chunk.length
    return encodeLocation({ ...chunk, pack, offset: end - chunk.length })
  })
  const base = await writer.table(
    [],
    recordsOf([
      ['removed', 'value'],
      ['secret-name', 'secret-value'],
    ]),
  )
  const position = {
    clusterId: 'secret-cluster',
    incarnation: 2,
    version: 5,
    index: 300,
    term: 4,
    timeMs: sequence * 1000,
  }
  const point: Point = {
    id: `p${sequence}`,
    sequence,
    state: 'partial',
    image: {
      ...position,
      masterKeyCheck: options.keyCheck,
      objects: 6,
      chunks: chunks.length,
      bytes: end,
      excluded: ['logs'],
    },
    missingChunks: 7,
    sentBytes: 8,
    tookMs: 9,
    lockedUntilMs: options.lockedUntilMs,
    records: await writer.table(base, recordsOf([['secret-name', 'secret-value']])),
    locations: await writer.table([], batches(locations)),
    packs: await writer.table([], batches([encodePack({ pack, usedBytes: end })])),
    affected: { count: 10, names: [{ bucket: 'secret-bucket', key: 'secret-key', versionId: 'v' }] },
  }
  await writer.point(point)
  return point
}

/** For each chunk: `ok`, `wrong`, or the code of its error. */
export async function outcomes(
  archive: Archive,
  points: readonly Point[],
  chunks: readonly Chunk[],
): Promise<string[]> {
  return (await collected(archive.readChunks(points, batches(chunks, 1000)))).flat().map((read, at) => {
    if ('error' in read) return read.error.code
    return Buffer.compare(read.bytes, (chunks[at] as Chunk).bytes) === 0 ? 'ok' : 'wrong'
  })
}

export function damage(files: MemoryArchiveFiles, name: string, at = 30): void {
  const bytes = files.stored.get(name)?.bytes as Uint8Array
  bytes[at] = (bytes[at] as number) ^ 1
}

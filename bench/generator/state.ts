/** Writes the metadata of generated objects. Each key range is written in order, so that LevelDB hardly compacts. */

import { decode, encode, type Schema } from '../../src/base/schema.ts'
import type { Sum } from '../../src/core/chunk/sums.ts'
import { keys } from '../../src/core/meta/schema/keys.ts'
import {
  type AppliedRecord,
  appliedRecord,
  bucketRecord,
  type ChunkRecord,
  chunkRecord,
  clusterRecord,
  diskChunkRecord,
  manifestRecord,
  objectRecord,
  pageRecord,
  type ReplicaRecord,
  userMetadataOf,
} from '../../src/core/meta/schema/records.ts'
import { summarizeChunk } from '../../src/core/meta/summaries/summarize.ts'
import { readApplied } from '../../src/core/meta/view.ts'
import { leaseSpan } from '../../src/model/ids.ts'
import type { Kv } from '../../src/ports/kv.ts'
import {
  bucket,
  diskOf,
  generatedChunks,
  generatedKey,
  objectBytes,
  type Plan,
  type PlannedDisk,
  scatter,
} from './plan.ts'
import { HeldSummaries } from './summaries.ts'
import { batchOperations, Writer } from './writer.ts'

/** The state skips this many entries, so that it is ahead of every member's log. */
const skippedEntries = 1000
const id = Buffer.alloc(16)

export function recordOf<T>(kv: Kv, key: Uint8Array, schema: Schema<T>): T {
  const value = kv.getSync(key)
  if (value === undefined) throw new Error(`the state lacks the record ${Buffer.from(key).toString('hex')}`)
  return decode(schema, value)
}

/** The ids rise with the number, and cover the key space as random ones do. */
function commitIdOf({ objects }: Plan, number: number): string {
  id.writeUInt32BE(Math.floor((number / objects) * 2 ** 32))
  for (let at = 4; at < id.length; at += 4) id.writeUInt32BE(scatter(number, -at), at)
  return id.toString('hex')
}

interface Placement {
  readonly replicas: readonly ReplicaRecord[]
  /** The value of each disk's entry for the chunk. */
  readonly diskEntry: Uint8Array
}

function placementsOf(plan: Plan): (number: number) => Placement {
  const known: Placement[] = []
  const compute = (disks: readonly PlannedDisk[]): Placement => {
    const replicas = disks.map(({ disk, generation }): ReplicaRecord => ({ disk, generation, state: 'current' }))
    return { replicas, diskEntry: encode(diskChunkRecord, { copies: replicas.length, replicas }) }
  }
  const base = plan.machines.flat().length + 1
  return (number) => {
    const disks = plan.machines.map((_, machine) => diskOf(plan, machine, number))
    return (known[disks.reduce((key, { disk }) => key * base + disk, 0)] ??= compute(disks))
  }
}

async function writeRecords(kv: Kv, plan: Plan, sum: Sum): Promise<void> {
  const writer = new Writer(kv)
  const each = async (write: (number: number) => void): Promise<void> => {
    for (let number = 0; number < plan.objects; number++) {
      write(number)
      if (number % batchOperations === 0) await writer.flush()
    }
    await writer.flush()
    await kv.flush()
  }
  const { firstChunk, machines } = plan
  const { index: version, timeMs } = readApplied(kv)
  const [chunkOf, copies, size] = [generatedChunks(sum), machines.length, objectBytes]
  const [summaries, placementOf] = [new HeldSummaries(kv), placementsOf(plan)]
  await each((number) => {
    const chunk: ChunkRecord = {
      length: size,
      root: chunkOf(number).root,
      copies,
      references: 1,
      pinned: false,
      commitId: commitIdOf(plan, number),
      committedMs: timeMs,
      garbageMs: 0,
      replicas: placementOf(number).replicas,
    }
    writer.put(keys.chunk(firstChunk + number), chunkRecord, chunk)
    summarizeChunk(summaries, firstChunk + number, undefined, chunk)
  })
  summaries.writeTo(writer)
  await writer.flush()
  await kv.flush()
  for (const [machine, disks] of machines.entries()) {
    for (const { disk } of disks) {
      await each((number) => {
        if (diskOf(plan, machine, number).disk !== disk) return
        writer.putValue(keys.diskChunk(disk, firstChunk + number), placementOf(number).diskEntry)
      })
    }
  }
  const unused = { lease: 0, trashedMs: 0, chunkBytes: 0, losses: 0, counts: 0 }
  const manifest = encode(manifestRecord, {
    ...unused,
    state: 'committed',
    references: 1,
    pages: 1,
    chunks: 1,
    size,
    durable: copies,
  })
  await each((number) => writer.putValue(keys.manifest(commitIdOf(plan, number)), manifest))
  const [inBucket, metadata] = [recordOf(kv, keys.bucket(bucket), bucketRecord).number, userMetadataOf([])]
  await each((number) => {
    const commitId = commitIdOf(plan, number)
    writer.put(keys.object(inBucket, generatedKey(number)), objectRecord, {
      manifest: commitId,
      size,
      etag: chunkOf(number).root,
      version,
      modifiedMs: timeMs,
      contentType: 'application/octet-stream',
      metadata,
      chunks: 1,
      commitId,
    })
  })
  await each((number) => {
    const page = [{ id: firstChunk + number, length: size, root: chunkOf(number).root }]
    writer.put(keys.page(commitIdOf(plan, number), 0), pageRecord, page)
  })
}

/** Resolves to the position at which the members' logs must begin. */
export async function writeState(kv: Kv, plan: Plan, sum: Sum): Promise<AppliedRecord> {
  await writeRecords(kv, plan, sum)
  const grown = <T extends { objects: number; bytes: number }>(totals: T): T => ({
    ...totals,
    objects: totals.objects + plan.objects,
    bytes: totals.bytes + plan.objects * objectBytes,
  })
  const before = readApplied(kv)
  const applied = { ...grown(before), index: before.index + skippedEntries, chunks: before.chunks + plan.objects }
  const nextChunk = Math.ceil((plan.firstChunk + plan.objects) / leaseSpan) * leaseSpan
  const writer = new Writer(kv)
  writer.put(keys.bucket(bucket), bucketRecord, grown(recordOf(kv, keys.bucket(bucket), bucketRecord)))
  writer.put(keys.cluster(), clusterRecord, { ...recordOf(kv, keys.cluster(), clusterRecord), nextChunk })
  writer.put(keys.applied(), appliedRecord, applied)
  await writer.flush()
  await kv.flush()
  return applied
}

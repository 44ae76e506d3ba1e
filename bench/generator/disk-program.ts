/** Writes the generated chunks of every disk, with its index and a clean checkpoint. The argument is the plan as JSON. */

import { DigestTree } from '../../src/core/chunk/digest-tree.ts'
import {
  decodeCheckpoint,
  digestChange,
  digestStateChange,
  encodeCheckpoint,
  encodeChunkRecord,
  encodeExtentRecord,
} from '../../src/core/chunk/index-record.ts'
import { indexKeys } from '../../src/core/chunk/keyspace.ts'
import { encodeRecord, type Location } from '../../src/core/chunk/record.ts'
import { encodeScrubCursor } from '../../src/core/chunk/scrub.ts'
import { listExtents } from '../../src/drivers/fs/extent-names.ts'
import { createLevelFactory } from '../../src/drivers/leveldb/kv.ts'
import { createXxHasher } from '../../src/drivers/system/hasher.ts'
import { leaseSpan } from '../../src/model/ids.ts'
import { ExtentWriter } from './extents.ts'
import { diskOf, generatedChunks, objectBytes as length, type Plan, type PlannedDisk } from './plan.ts'
import { orderedWrites, Writer } from './writer.ts'

const groupChunks = 1024
const plan = JSON.parse(process.argv[2] ?? '') as Plan
const { sumInto: sum } = await createXxHasher()
const chunkOf = generatedChunks(sum)

/** The numbers of the disk's objects, one group of the log at a time. */
function* groupsOf(machine: number, disk: PlannedDisk): Generator<number[]> {
  const group: number[] = []
  for (let number = 0; number < plan.objects; number++) {
    if (diskOf(plan, machine, number) === disk && group.push(number) === groupChunks) yield group.splice(0)
  }
  if (group.length > 0) yield group
}

/** Without it, the first scrub pass would run during the measurements. */
function finishedScrub(): Uint8Array {
  const times = { pass: 1, startedMs: Date.now(), finishedMs: Date.now() }
  return encodeScrubCursor(
    { ...times, running: false, hurried: false, extent: 0, until: 0, scannedBytes: 0, totalBytes: 0 },
    sum,
  )
}

async function fill(machine: number, disk: PlannedDisk): Promise<void> {
  const kv = await createLevelFactory(disk.path, orderedWrites).open('index')
  const saved = decodeCheckpoint(kv.getSync(indexKeys.checkpoint()) ?? new Uint8Array(), sum)
  if (saved?.clean !== true || saved.chunks > 0) throw new Error(`${disk.path} has chunks, or was not stopped cleanly`)
  const log = new ExtentWriter(disk, saved, Math.max(saved.extent, ...(await listExtents(disk.path))) + 1, sum)
  const index = new Writer(kv)
  const tree = new DigestTree()
  let chunks = 0
  for (const group of groupsOf(machine, disk)) {
    const puts = group.map((number) => {
      const { content, root, blockSums } = chunkOf(number)
      const id = plan.firstChunk + number
      const lease = id - (id % leaseSpan)
      const body = encodeRecord({ kind: 'put', id, length, lease, root, blockSums, frees: [] })
      return { id, lease, root, blockSums, body, content }
    })
    const locations = log.append(puts)
    for (const [at, { id, lease, root, blockSums, content }] of puts.entries()) {
      const record = { length, lease, root, blockSums, location: locations[at] as Location, inline: content }
      index.putValue(indexKeys.chunk(id), encodeChunkRecord(id, record, sum))
      tree.add(id)
    }
    chunks += puts.length
    await index.flushIfFull()
  }
  log.close()
  for (const [extent, bytes] of log.liveBytes)
    index.putValue(indexKeys.extent(extent), encodeExtentRecord(extent, bytes, sum))
  const checkpoint = { ...log.end, chain: log.chain, chunks, clean: true }
  const spans = tree
    .entries()
    .map(({ level, span, digest }) => digestChange(indexKeys.digest(level, span), digest, sum))
  await kv.batch([...spans, digestStateChange(checkpoint, { isBuilt: true, nextLeaf: 0 }, sum)], { sync: false })
  index.putValue(indexKeys.checkpoint(), encodeCheckpoint(checkpoint, sum))
  index.putValue(indexKeys.scrubCursor(), finishedScrub())
  await index.flush()
  await kv.flush()
  await kv.close()
}

for (const [machine, disks] of plan.machines.entries()) for (const disk of disks) await fill(machine, disk)

/** Writes one sorted run. Encoding, compressing and sending overlap. */

import { assert } from '../../base/assert.ts'
import { compareBytes } from '../../base/bytes.ts'
import { ByteWriter, encode } from '../../base/schema.ts'
import {
  type Block,
  blockBytesMax,
  runIndex,
  type Segment,
  segmentIndex,
  writeEntry,
} from '../../core/archive/table-format.ts'
import type { Compressor } from '../../ports/archive/compressor.ts'
import type { KvEntry } from '../../ports/kv.ts'
import { readAhead } from '../store/read-ahead.ts'
import type { Batches, FileRef } from '../types.ts'

const blockBytes = 64 * 1024
/** 400 million records of 30 compressed bytes make an index of 3,000 segments. */
const segmentBytes = 4 * 2 ** 20
const segmentBlocksMax = 512

interface Piece {
  readonly lastKey: Uint8Array
  readonly bytes: Uint8Array
}

type WriteFile = (plain: readonly Uint8Array[]) => Promise<FileRef>

async function* cutBlocks(entries: Batches<KvEntry>): AsyncGenerator<Piece> {
  const writer = new ByteWriter()
  const cut = (key: Uint8Array): Piece => {
    assert(writer.length <= blockBytesMax, 'a record fits a block')
    const bytes = writer.finish()
    writer.truncate(0)
    // A view would keep the whole batch of the key in memory.
    return { lastKey: Uint8Array.from(key), bytes }
  }
  let lastKey: Uint8Array | undefined
  for await (const batch of entries) {
    for (const entry of batch) {
      assert(lastKey === undefined || compareBytes(lastKey, entry.key) < 0, "a table's keys ascend")
      lastKey = entry.key
      writeEntry(writer, entry)
      if (writer.length >= blockBytes) yield cut(lastKey)
    }
  }
  if (lastKey !== undefined && writer.length > 0) yield cut(lastKey)
}

async function* cutSegments(blocks: AsyncIterable<Piece>): AsyncGenerator<Piece[]> {
  const segment: Piece[] = []
  let bytes = 0
  for await (const block of blocks) {
    segment.push(block)
    bytes += block.bytes.length
    if (bytes < segmentBytes && segment.length < segmentBlocksMax) continue
    bytes = 0
    yield segment.splice(0)
  }
  if (segment.length > 0) yield segment
}

async function writeSegment(pieces: readonly Piece[], write: WriteFile): Promise<Segment> {
  const blocks: Block[] = []
  let offset = 0
  for (const { lastKey, bytes } of pieces) {
    blocks.push({ lastKey, offset, length: bytes.length })
    offset += bytes.length
  }
  const file = await write([...pieces.map((piece) => piece.bytes), encode(segmentIndex, blocks)])
  return { lastKey: (pieces.at(-1) as Piece).lastKey, file, indexOffset: offset }
}

/** Resolves to the run's index, or to none if there are no entries. */
export async function writeRun(
  compressor: Compressor,
  entries: Batches<KvEntry>,
  write: WriteFile,
): Promise<FileRef[]> {
  const blocks = readAhead(cutBlocks(entries), 4, async ({ lastKey, bytes }) => ({
    lastKey,
    bytes: await compressor.compress(bytes),
  }))
  const segments: Segment[] = []
  for await (const segment of readAhead(cutSegments(blocks), 2, (pieces) => writeSegment(pieces, write))) {
    segments.push(segment)
  }
  return segments.length === 0 ? [] : [await write([encode(runIndex, segments)])]
}

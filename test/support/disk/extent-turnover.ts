/**
 * Steps of the crash tests that make the engine fill, empty, compact and recycle extents, and the checks that follow.
 */

import { expect } from 'chai'
import { toHex } from '../../../src/base/bytes.ts'
import { contentOf, type DiskRun, quarantinesIn } from './lifecycle.ts'

/** Just too large for the index, so that a chunk is a head and five sectors of payload. */
export const large = 17_000
/** Ids that no procedure uses; each disk gets only a few. */
const firstId = 910_000

/** Fills the active extent with large chunks, starting at `id`. Returns the next id. */
export async function fill(life: DiskRun, id: number, count: number, length = large): Promise<number> {
  for (let i = 0; i < count; i++) await life.put(id + i, length)
  return id + count
}

export const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i)

/** Advances the clock so that the engine recycles empty extents. */
export async function recycle(life: DiskRun): Promise<void> {
  await life.advance(1100)
}

/** The nonce that seeds the checksums of an extent. */
export function nonceOf(life: DiskRun, extent: number): string {
  return toHex(life.journal.live.read(extent, 48, 16))
}

/** Lets compaction finish. */
export async function compact(life: DiskRun): Promise<void> {
  for (let i = 0; i < 3; i++) await life.advance(5100)
}

export function holesIn(life: DiskRun, extent: number): number {
  return life.journal.live.inodeOf(extent).holes.size
}

/** Expects quarantined bytes to be unchanged and in place. */
export async function quarantineKept(life: DiskRun): Promise<void> {
  for (const { id, location } of quarantinesIn(life.journal.live)) {
    const expected = contentOf(id, large).slice()
    expected[5] = (expected[5] as number) ^ 0x40
    const found = life.journal.live.read(location.extent, location.payload, large)
    expect(Buffer.compare(found, expected), `quarantined bytes of chunk ${id} are kept`).to.equal(0)
  }
}

/** The extents that the index has chunks in, with their ids. */
async function chunksByExtent(life: DiskRun): Promise<Map<number, number[]>> {
  const chunks = new Map<number, number[]>()
  const { ids } = await life.disk.list(0, Number.MAX_SAFE_INTEGER, 100_000)
  for (const id of ids) {
    const { extent } = life.placeOf(id)
    chunks.set(extent, [...(chunks.get(extent) ?? []), id])
  }
  return chunks
}

/** Deletes all chunks of one extent. If it is the active extent, the log first rolls past it. */
export async function emptyExtent(life: DiskRun, random: () => number): Promise<void> {
  const { ids } = await life.disk.list(firstId, Number.MAX_SAFE_INTEGER, 100_000)
  let id = Math.max(firstId, ...ids) + 1
  const put = async (): Promise<number> => {
    await life.put(id, large)
    // An idle log writes the buffered records, which `placeOf` does not see.
    if (life.options.indexBufferBytes !== 0) await life.advance(1100)
    return life.placeOf(id++).extent
  }
  const extent = await put()
  for (let last = extent; last === extent;) last = await put()
  const chunks = [...(await chunksByExtent(life))].filter(([number]) => number <= extent)
  const [, victims = []] = chunks[Math.floor(random() * chunks.length)] ?? []
  await life.delete(victims)
}

/** Allows time for a checkpoint, a compaction scan of the empty extents, and another checkpoint. */
export async function recycleExtents(life: DiskRun): Promise<void> {
  for (let i = 0; i < 4; i++) await life.advance(1100)
}

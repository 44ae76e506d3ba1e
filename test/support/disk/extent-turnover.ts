/** Steps of the crash tests that make the engine fill, empty, compact and recycle extents, and what to look at behind it. */

import { expect } from 'chai'
import { toHex } from '../../../src/base/bytes.ts'
import { contentOf, type Life, quarantinesIn } from './lifecycle.ts'

/** Just too large for the index, so that a chunk is a head and five sectors of payload. */
export const large = 17_000
/** Ids that no procedure uses; each disk gets only a few. */
const firstId = 910_000

/** Fills what is left of the extent that is written with large chunks from `id` on; gives the next id. */
export async function fill(life: Life, id: number, count: number, length = large): Promise<number> {
  for (let i = 0; i < count; i++) await life.put(id + i, length)
  return id + count
}

export const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i)

/** Makes the engine recycle what is empty: its delay passes. */
export async function recycle(life: Life): Promise<void> {
  await life.advance(1100)
}

/** What seeds the checksums of an extent. */
export function nonceOf(life: Life, extent: number): string {
  return toHex(life.journal.live.read(extent, 48, 16))
}

/** Lets compaction do what there is to do. */
export async function compact(life: Life): Promise<void> {
  for (let i = 0; i < 3; i++) await life.advance(5100)
}

export function holesIn(life: Life, extent: number): number {
  return life.journal.live.inodeOf(extent).holes.size
}

/** The bytes of what is in quarantine are where they were, as they were. */
export async function quarantineKept(life: Life): Promise<void> {
  for (const { id, location } of quarantinesIn(life.journal.live)) {
    const expected = contentOf(id, large).slice()
    expected[5] = (expected[5] as number) ^ 0x40
    const found = life.journal.live.read(location.extent, location.payload, large)
    expect(Buffer.compare(found, expected), `quarantined bytes of chunk ${id} are kept`).to.equal(0)
  }
}

/** The extents that the index has chunks in, with their ids. */
async function chunksByExtent(life: Life): Promise<Map<number, number[]>> {
  const chunks = new Map<number, number[]>()
  const { ids } = await life.disk.list(0, Number.MAX_SAFE_INTEGER, 100_000)
  for (const id of ids) {
    const { extent } = life.placeOf(id)
    chunks.set(extent, [...(chunks.get(extent) ?? []), id])
  }
  return chunks
}

/** Deletes all that is in one extent, which may be the one that the log was in: it is made to leave that first. */
export async function emptyExtent(life: Life, random: () => number): Promise<void> {
  const { ids } = await life.disk.list(firstId, Number.MAX_SAFE_INTEGER, 100_000)
  let id = Math.max(firstId, ...ids) + 1
  await life.put(id, large)
  const { extent } = life.placeOf(id)
  while (life.placeOf(id).extent === extent) await life.put(++id, large)
  const chunks = [...(await chunksByExtent(life))].filter(([number]) => number <= extent)
  const [, victims = []] = chunks[Math.floor(random() * chunks.length)] ?? []
  await life.delete(victims)
}

/** Time for checkpoints, for compaction to look through what is empty, and for another checkpoint. */
export async function recycleExtents(life: Life): Promise<void> {
  for (let i = 0; i < 4; i++) await life.advance(1100)
}

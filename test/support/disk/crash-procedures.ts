/**
 * The disk engine's write procedures, for the crash driver. Each is short, so that most crash states are tried, and
 * names the rule of docs/RULES.md that it tests.
 */

import { expect } from 'chai'
import type { Procedure } from './crash-driver.ts'
import { identityProcedures } from './identity-procedures.ts'
import { compact, fill, holesIn, large, nonceOf, quarantineKept, range, recycle } from './extent-turnover.ts'

const small = 900

/** Punches holes for large deleted chunks in extents that are mostly live. */
const punching = { liveRatio: 0.3, bytesPerSecond: 64 << 20, idleMs: 1000, punchBytes: 16_384 }

const buffering = { indexBufferBytes: 8192 }

export const procedures: readonly Procedure[] = [
  ...identityProcedures,
  {
    name: 'the first chunk of a disk: an extent is made (rule 18)',
    options: buffering,
    prepare: async () => undefined,
    run: async (life) => {
      await life.put(1, small)
      await life.put(2, large)
    },
  },
  {
    name: 'extents that grow (rule 18)',
    options: { ...buffering, extentStepBytes: 32 * 1024, extentBytes: 160 * 1024 },
    prepare: (life) => life.put(1, small),
    run: async (life) => void (await fill(life, 2, 4, 40_000)),
  },
  {
    name: 'small chunks in one group (rule 6)',
    options: buffering,
    prepare: async (life) => await life.put(1, small),
    run: async (life) => {
      await Promise.all(range(2, 6).map((id) => life.put(id, 100 * id)))
      await Promise.all([life.put(6, 16_384), life.put(7, 1)])
      await life.delete([2, 6])
    },
  },
  {
    name: 'an append batch of small and large chunks (rule 7)',
    options: buffering,
    prepare: async (life) => await life.put(1, large),
    run: async (life) => {
      await Promise.all([life.put(2, large), life.put(3, small), life.put(4, large)])
      await life.put(5, large)
    },
  },
  {
    name: 'chunks that are written while they come in, and lose their place to others (rule 7)',
    options: buffering,
    prepare: async (life) => await life.put(1, small),
    run: (life) => life.putInParts(2, 20_000, () => life.put(3, small)),
  },
  {
    name: 'writes, quiet, the closing watermark, more writes (rule 7)',
    options: buffering,
    prepare: async (life) => await life.put(1, small),
    run: async (life) => {
      await life.put(2, large)
      await life.advance(1100)
      await life.put(3, small)
      await life.advance(1100)
      await life.put(4, small)
    },
  },
  {
    name: 'a chunk that looks like the log of this disk (rule 7)',
    prepare: async (life) => {
      await life.put(1, large)
      await life.putBytes(2, life.journal.live.read(1, 0, 60_000))
    },
    run: async (life) => {
      await life.putBytes(3, life.journal.live.read(1, 4096, 40_000))
      await life.put(4, small)
      await life.delete([1])
    },
  },
  {
    name: 'rot below the watermark: what was written behind it stays (rule 7)',
    prepare: async (life) => {
      await life.put(1, large)
      await life.put(2, small)
      life.rot(1)
    },
    run: async (life) => {
      await life.put(3, large)
      await life.put(4, small)
      await life.delete([2])
    },
  },
  {
    name: 'deletes, and chunks written again under the same id (rule 4)',
    options: buffering,
    prepare: async (life) => {
      await Promise.all(range(1, 5).map((id) => life.put(id, id % 2 === 0 ? large : small)))
    },
    run: async (life) => {
      await life.delete([1, 2])
      await life.put(1, large, 77)
      await Promise.all([life.delete([3]), life.put(5, small)])
      await life.put(4, small, 88, true)
      await life.delete([1, 4])
    },
  },
  {
    name: 'quarantine, then its extent is emptied of all else (rule 4)',
    prepare: async (life) => {
      await fill(life, 1, 5)
      life.rot(3)
    },
    run: async (life) => {
      expect(await life.verify(3)).to.equal('corrupt')
      await life.delete([1, 2, 4])
      await recycle(life)
      await life.put(20, large)
      await life.advance(1100)
    },
    after: quarantineKept,
  },
  {
    name: 'a quarantined chunk is replaced, and deleted (rule 4)',
    prepare: async (life) => {
      await fill(life, 1, 2)
      life.rot(1)
      await life.verify(1)
    },
    run: async (life) => {
      await life.put(1, large, 1, true)
      await life.delete([1])
      await life.put(3, small)
    },
    after: quarantineKept,
  },
  {
    name: 'a chunk comes back from quarantine, and its old extent is emptied (rules 4, 5)',
    options: { compaction: { liveRatio: 0.9, bytesPerSecond: 64 << 20, idleMs: 1000 } },
    prepare: async (life) => {
      await fill(life, 1, 5)
      life.rot(2)
      const place = life.placeOf(2)
      await life.verify(2)
      life.mend(place)
    },
    run: async (life) => {
      life.disk.startScrub()
      await life.back(2, large)
      await life.delete([1, 3, 4])
      await compact(life)
      await life.put(20, large)
      await life.close()
      life.loseIndex()
      await life.open()
    },
    after: async (life) => await life.back(2, large),
  },
  {
    name: 'the scrub renews small chunks of which one copy is bad (rule 6)',
    prepare: async (life) => {
      await Promise.all(range(1, 6).map((id) => life.put(id, small + id)))
      await life.put(6, large)
      // Until a checkpoint the index is not durable, and the log has the only safe copy.
      await life.close()
      await life.open()
    },
    run: async (life) => {
      life.rotCopy(2, 'log')
      life.rotCopy(4, 'index')
      await life.scrub()
      expect(life.disk.scrub()).to.include({ findings: 0, healed: 2 })
      await life.put(7, small)
    },
  },
  {
    name: 'the scrub finds rot, quarantines it, and its extent is emptied (rule 4)',
    prepare: async (life) => {
      await fill(life, 1, 4)
      life.rot(2)
    },
    run: async (life) => {
      await life.scrub()
      expect(life.disk.scrub().findings).to.equal(1)
      await life.put(2, large, 22, true)
      await life.delete([1, 3])
      await recycle(life)
      await life.scrub()
    },
    after: quarantineKept,
  },
  {
    name: 'an extent is sealed while what is in it is deleted and written again (rules 5, 7)',
    prepare: async (life) => {
      await fill(life, 1, 4)
    },
    run: async (life) => {
      const { extent } = life.placeOf(4)
      // The group that does not fit any more, and changes of what is behind it.
      await Promise.all([fill(life, 5, 3), life.delete([1]), life.put(2, small, 22, true)])
      expect(life.placeOf(7).extent, 'the log has left the extent').to.be.greaterThan(extent)
      await life.advance(1100)
      await life.delete([3, 4])
      await life.close()
      await life.open()
    },
  },
  {
    name: 'the log rolls into the next extent (rules 7, 18)',
    options: buffering,
    prepare: async (life) => {
      await fill(life, 1, 3)
    },
    run: async (life) => {
      await fill(life, 4, 3)
      await life.put(30, small)
    },
  },
  {
    name: 'an extent is emptied, checkpointed, recycled and written again (rule 5)',
    prepare: async (life) => {
      await fill(life, 1, 5)
    },
    run: async (life) => {
      const nonces = [1, 2].map((extent) => nonceOf(life, extent))
      await life.delete(range(1, 5))
      await recycle(life)
      await fill(life, 20, 5)
      const latest = Math.max(...life.journal.live.names.keys())
      expect(latest, 'the extent has a new number').to.be.greaterThan(2)
      expect(nonces, 'the nonces of its header').not.to.include(nonceOf(life, latest))
    },
  },
  {
    name: 'compaction moves what is left of an extent, which is recycled and written again (rule 5)',
    options: { compaction: { liveRatio: 0.9, bytesPerSecond: 64 << 20, idleMs: 1000 } },
    prepare: async (life) => {
      await life.put(1, small)
      await fill(life, 2, 5)
      await life.delete([2, 4])
    },
    run: async (life) => {
      const before = life.placeOf(3).extent
      await compact(life)
      expect(life.placeOf(3).extent, 'chunk 3 was moved').to.be.greaterThan(before)
      await fill(life, 20, 4)
    },
  },
  {
    name: 'the log leaves an extent for the room that a full disk lacks (rules 5, 7)',
    options: { compaction: { liveRatio: 0.9, bytesPerSecond: 64 << 20, idleMs: 1e9, roomBytes: 64 * 1024 } },
    prepare: async (life) => {
      // Beside the extent that is written there is room for a part of another one.
      life.journal.capacityBytes = 128 * 1024 + 40 * 1024
      await life.advance(1100)
      await fill(life, 1, 4)
      await life.put(5, small)
    },
    run: async (life) => {
      const before = life.placeOf(5).extent
      await life.delete([1, 2, 3, 4])
      await compact(life)
      expect(life.placeOf(5).extent, 'chunk 5 was moved').to.be.greaterThan(before)
      await fill(life, 20, 3)
    },
  },
  {
    name: 'chunks are deleted, replaced and put while compaction moves them (rule 5)',
    options: { ...buffering, compaction: { liveRatio: 0.9, bytesPerSecond: 64 << 20, idleMs: 1000 } },
    prepare: async (life) => {
      await life.put(1, small)
      await fill(life, 2, 5)
      await life.delete([2])
    },
    run: async (life) => {
      // Compaction starts while these hold the locks of what it is about to move.
      const work = [life.delete([3]), life.put(4, small, 44, true), life.put(30, small)]
      life.clock.advance(5100)
      await Promise.all(work)
      await life.delete([1])
      await compact(life)
    },
  },
  {
    name: 'compaction leaves what is in quarantine where it is (rules 4, 5)',
    options: { compaction: { liveRatio: 0.9, bytesPerSecond: 64 << 20, idleMs: 1000 } },
    prepare: async (life) => {
      await fill(life, 1, 5)
      life.rot(3)
      await life.delete([1])
    },
    run: async (life) => {
      await life.verify(3)
      await compact(life)
      await life.delete([2])
      await compact(life)
    },
    after: quarantineKept,
  },
  {
    name: 'deleted chunks are given back where they lie, the others stay (rule 5)',
    options: { compaction: punching },
    prepare: async (life) => {
      await life.put(1, small)
      await fill(life, 2, 10)
    },
    run: async (life) => {
      const { extent } = life.placeOf(3)
      await life.delete([2])
      await compact(life)
      expect(holesIn(life, extent), 'parts given back').to.be.greaterThan(0)
      expect(life.placeOf(3).extent, 'chunk 3 has not moved').to.equal(extent)
      await life.put(2, large, 22)
      await life.delete([7, 2])
      await compact(life)
    },
  },
  {
    name: 'an index that is lost when chunks were given back: none of them is taken for rot (rules 4, 5, 6)',
    options: { ...buffering, compaction: punching },
    prepare: async (life) => {
      await fill(life, 1, 10)
      await life.delete([2])
      await compact(life)
      // Put and delete again: once the first delete record is gone, only the hole marks the first copy as deleted.
      await life.put(2, large)
      await fill(life, 20, 5)
      await life.delete([2, 6])
    },
    run: async (life) => {
      await compact(life)
      await life.close()
      life.loseIndex()
      await life.open()
      await life.put(30, small)
      await life.delete([3])
      await compact(life)
    },
  },
  {
    name: 'checkpoints between writes (rule 5)',
    options: buffering,
    prepare: async (life) => {
      await fill(life, 1, 6)
    },
    run: async (life) => {
      const deleted = life.delete([1, 5])
      await Promise.all([deleted, life.put(30, small)])
      await life.delete([2, 3, 4])
      life.clock.advance(1100)
      await Promise.all([life.put(31, small), life.put(32, large)])
      await life.delete([31])
      await life.settle()
    },
  },
  {
    name: 'a stop in order, a start, work, a stop (rule 5)',
    options: buffering,
    prepare: async (life) => {
      await life.put(1, small)
      await life.put(2, large)
    },
    run: async (life) => {
      await life.close()
      await life.open()
      await life.put(3, small)
      await life.delete([2])
      await life.close()
    },
  },
  {
    name: 'an index that is lost is rebuilt from the log (rule 6)',
    options: buffering,
    prepare: async (life) => {
      await Promise.all(range(1, 7).map((id) => life.put(id, id % 2 === 0 ? large : small)))
      await life.delete([1, 2])
      await life.put(1, small, 91)
    },
    run: async (life) => {
      await life.close()
      life.loseIndex()
      await life.open()
      await life.put(9, small)
      await life.delete([3])
    },
  },
  {
    name: 'an extent that was missing when the index was made is back (rules 5, 6)',
    prepare: async (life) => {
      await fill(life, 1, 14)
      const { extent } = life.placeOf(8)
      await life.close()
      life.moveExtent(extent, -extent)
      life.loseIndex()
      await life.open()
      await fill(life, 20, 8)
      await life.close()
      life.moveExtent(-extent, extent)
    },
    run: async (life) => {
      await life.open()
      await life.put(30, small)
      await life.delete([8, 20])
    },
  },
  {
    name: 'the first chunk of an extent, when the one before it is empty (rules 5, 7)',
    prepare: async (life) => {
      await fill(life, 1, 8)
    },
    run: async (life) => {
      const { extent } = life.placeOf(8)
      await life.delete(range(1, 9).filter((id) => life.placeOf(id).extent === extent))
      await fill(life, 20, 4)
      expect(life.placeOf(23).extent, 'the log has left the extent').to.be.greaterThan(extent)
    },
  },
  {
    name: 'a delete and a quarantine in another extent than the chunks (rules 4, 6)',
    prepare: async (life) => {
      await fill(life, 1, 6)
      life.rot(2)
    },
    run: async (life) => {
      expect(life.placeOf(6).extent, 'the log has left the extent').to.be.greaterThan(life.placeOf(2).extent)
      await life.delete([1])
      await life.verify(2)
      await life.put(3, large, 33, true)
    },
  },
  {
    name: 'an index that is lost after compaction: what was deleted stays deleted (rules 4, 6)',
    options: { ...buffering, compaction: { liveRatio: 0.9, bytesPerSecond: 64 << 20, idleMs: 1000 } },
    prepare: async (life) => {
      await fill(life, 1, 5)
      await life.delete([1, 2])
      await life.put(30, small)
      await life.put(3, small, 33, true)
      await compact(life)
      await fill(life, 20, 4)
      await life.delete([5, 20, 30])
    },
    run: async (life) => {
      await compact(life)
      await life.close()
      life.loseIndex()
      await life.open()
      await life.put(40, small)
      await compact(life)
      await life.close()
      life.loseIndex()
      await life.open()
    },
  },
]

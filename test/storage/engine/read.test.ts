/** Reading the pieces of a chunk from an extent: concurrently within the memory budget, in non-sequential order. */

import { expect } from 'chai'
import type { ExtentFile, ExtentFiles } from '../../../src/ports/extents.ts'
import { limits } from '../../../src/model/limits.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import type { ChunkReader, DiskEngine } from '../../../src/storage/types.ts'
import { content, DiskWorld, put } from '../../support/disk/world.ts'
import { turn, turns, turnsUntil } from '../../support/turns.ts'
import { codeOf } from '../../support/outcomes.ts'

const chunkBytes = limits.chunkBytesDefault
const piecesOfChunk = chunkBytes / limits.frameBytes

/** A pending disk read, which continues when the test releases it. */
interface Asked {
  readonly offset: number
  readonly bytes: number
  readonly answer: () => void
}

/** Extents that record their reads in start order, and block them once `holds` is set. */
class SlowReads {
  readonly asked: Asked[] = []
  holds = false
  fails = false
  /** Reads that cover this offset fail, or return a wrong byte. */
  bad: { readonly at: number; readonly isUnreadable: boolean } | undefined
  /** Applies to a disk that is opened afterwards. */
  readsDirect = false

  over(files: ExtentFiles): ExtentFiles {
    return new Proxy(files, {
      get: (target, name) => {
        if (name === 'open') return async (number: number) => this.#slow(await target.open(number))
        if (name === 'create') return async (...of: [number, number]) => this.#slow(await target.create(...of))
        if (name === 'directScratch' && this.readsDirect) return (bytes: number) => new Uint8Array(bytes)
        const value: unknown = Reflect.get(target, name)
        return typeof value === 'function' ? value.bind(target) : value
      },
    })
  }

  #slow(file: ExtentFile): ExtentFile {
    const read = file.read.bind(file)
    file.read = async (into, offset) => {
      if (this.holds) await new Promise<void>((answer) => this.asked.push({ offset, bytes: into.length, answer }))
      const at = (this.bad?.at ?? -1) - offset
      const isBad = at >= 0 && at < into.length
      if (this.fails || (isBad && this.bad?.isUnreadable))
        throw Object.assign(new Error('EIO: it says so'), { code: 'EIO' })
      const count = await read(into, offset)
      if (isBad) into[at] = (into[at] as number) ^ 1
      return count
    }
    if (this.readsDirect) file.readDirect = file.read.bind(file)
    return file
  }
}

async function slowDisk({ readsDirect = false } = {}) {
  const world = new DiskWorld(1, { extentBytes: 32 << 20, arenaBytes: 16 << 20 })
  const reads = new SlowReads()
  reads.readsDirect = readsDirect
  const disk = await openDisk({ ...world.deps, extents: reads.over(world.deps.extents) }, world.options)
  return { disk, reads, clock: world.clock }
}

/** Resolves when the next extent, preallocated because of a large chunk, exists. That extent is read once. */
async function stored(disk: DiskEngine, id: number, bytes: Uint8Array): Promise<void> {
  await put(disk, id, bytes)
  await turns(40)
}

async function rest(reader: ChunkReader, room: number): Promise<Uint8Array[]> {
  const pieces: Uint8Array[] = []
  for (let piece = await reader.next(room); piece !== undefined; piece = await reader.next(room)) pieces.push(piece)
  return pieces
}

describe('reads of a chunk', () => {
  it('are never sequential, which would trigger kernel readahead past the chunk', async () => {
    const { disk, reads } = await slowDisk()
    const bytes = content(1, chunkBytes + 100_000)
    await stored(disk, 1, bytes)
    const reader = await disk.openRead(1, 0, 0)
    reads.holds = true
    const all = rest(reader, chunkBytes)
    for (let answered = 0; answered <= piecesOfChunk; answered++) {
      await turnsUntil(() => reads.asked.length > answered)
      reads.asked[answered]?.answer()
    }
    expect(Buffer.concat(await all).equals(bytes)).to.equal(true)
    const whole = reads.asked.slice(0, piecesOfChunk)
    for (const [i, { offset }] of whole.entries()) {
      const before = whole[i - 1]
      if (before !== undefined) expect(offset).to.not.equal(before.offset + before.bytes)
    }
    reader.close()
    await disk.close()
  })

  it('start in order if they bypass the page cache, so that each frame can be sent when it arrives', async () => {
    const { disk, reads } = await slowDisk({ readsDirect: true })
    await stored(disk, 1, content(1, chunkBytes))
    const reader = await disk.openRead(1, 0, 0)
    reads.holds = true
    const first = reader.next(4 * limits.frameBytes)
    await turnsUntil(() => reads.asked.length === 4)
    const offsets = reads.asked.map(({ offset }) => offset)
    expect(offsets).to.deep.equal(offsets.toSorted((a, b) => a - b))
    for (const { answer } of reads.asked) answer()
    await first
    reader.close()
    await disk.close()
  })

  it('never exceed the memory budget', async () => {
    const { disk, reads } = await slowDisk()
    await stored(disk, 1, content(1, chunkBytes))
    const reader = await disk.openRead(1, 0, 0)
    reads.holds = true
    const first = reader.next(2 * limits.frameBytes)
    await turnsUntil(() => reads.asked.length > 1)
    expect(reads.asked.map(({ bytes }) => bytes)).to.deep.equal([limits.frameBytes, limits.frameBytes])
    for (const { answer } of reads.asked) answer()
    expect((await first)?.length).to.equal(limits.frameBytes)
    await reader.next(chunkBytes)
    expect(reads.asked.length, 'what was read is given before more is read').to.equal(2)
    reader.close()
    await disk.close()
  })

  it('do not block a short read behind long ones', async () => {
    const { disk, reads } = await slowDisk()
    for (const id of [1, 2, 3]) await stored(disk, id, content(id, chunkBytes))
    await stored(disk, 4, content(4, 100_000))
    reads.holds = true
    const readers = await Promise.all([1, 2, 3, 4].map((id) => disk.openRead(id, 0, 0)))
    const all = readers.map((reader) => rest(reader, chunkBytes))
    const isShort = ({ bytes }: Asked): boolean => bytes === 100_000
    let answered = 0
    while (!reads.asked.some(isShort)) {
      await turnsUntil(() => reads.asked.length > answered)
      reads.asked[answered++]?.answer()
    }
    expect(answered).to.be.lessThan(piecesOfChunk)
    reads.holds = false
    for (const { answer } of reads.asked) answer()
    await Promise.all(all)
    for (const reader of readers) reader.close()
    await disk.close()
  })

  it('are not started once the caller has cancelled', async () => {
    const { disk, reads } = await slowDisk()
    for (const id of [1, 2]) await stored(disk, id, content(id, chunkBytes))
    reads.holds = true
    const [left, other] = await Promise.all([disk.openRead(1, 0, 0), disk.openRead(2, 0, 0)])
    left.next(chunkBytes).catch(() => undefined)
    await turnsUntil(() => reads.asked.length > 1)
    const begun = reads.asked.length
    left.close()
    const all = rest(other, chunkBytes)
    for (let answered = 0; answered < begun + piecesOfChunk; answered++) {
      await turnsUntil(() => reads.asked.length > answered)
      reads.asked[answered]?.answer()
    }
    await all
    expect(reads.asked.length).to.equal(begun + piecesOfChunk)
    other.close()
    await disk.close()
  })

  it('that all fail count as one error, and leave the disk in service', async () => {
    const { disk, reads, clock } = await slowDisk()
    await stored(disk, 1, content(1, chunkBytes))
    const reader = await disk.openRead(1, 0, 0)
    reads.fails = true
    const reading = codeOf(reader.next(chunkBytes))
    let time = 0
    const passing = async (until: Promise<unknown>): Promise<void> => {
      let over = false
      const end = (): void => void (over = true)
      until.then(end, end)
      for (; !over && time < 10_000; time += 100) {
        await turn()
        clock.advance(100)
      }
    }
    await passing(reading)
    expect(await reading).to.equal('CORRUPT')
    reader.close()
    const closing = disk.close()
    await passing(closing)
    await closing
    expect(disk.status().speed.errors).to.equal(1)
  })
})

describe('repair reads of short chunks', () => {
  const shortBytes = 300_000

  /** Chunks 1 to 12 are adjacent. */
  async function shortChunks() {
    const { disk, reads, clock } = await slowDisk({ readsDirect: true })
    for (let id = 1; id <= 12; id++) await stored(disk, id, content(id, shortBytes))
    reads.holds = true
    /** Returns the chunks that failed, and the number of chunks that each disk read covered. */
    const repair = async (ids: readonly number[]) => {
      const [failed, spans]: [number[], number[]] = [[], []]
      const pieces = new Map<number, Uint8Array | undefined>()
      for (const id of ids) {
        const reader = await disk.openRead(id, 0, 0)
        reader
          .next(chunkBytes, true)
          .finally(() => reader.close())
          .then(
            (piece) => pieces.set(id, piece),
            () => failed.push(id),
          )
        await turn()
      }
      for (; pieces.size + failed.length < ids.length; await turn()) {
        const asked = reads.asked.shift()
        if (asked === undefined) clock.advance(10)
        else spans.push(Math.round(asked.bytes / shortBytes))
        asked?.answer()
      }
      for (const [id, piece] of pieces) expect(Buffer.from(piece ?? []).equals(content(id, shortBytes))).to.equal(true)
      return { failed, spans }
    }
    return { disk, reads, repair }
  }

  it('are merged while they wait, but not across a long gap or beyond the limit', async () => {
    const { disk, repair } = await shortChunks()
    expect(await repair([1, 2, 3, 4, 9])).to.deep.equal({ failed: [], spans: [1, 1, 1, 1, 1] })
    const ids = [1, 2, 3, 5, 4, 7, 8, 9, 10, 11, 12]
    expect(await repair(ids)).to.deep.equal({ failed: [], spans: [1, 1, 1, 6, 3] })
    expect(await repair(ids), 'the disk has proved fast').to.deep.equal({ failed: [], spans: [1, 1, 1, 9] })
    await disk.close()
  })

  for (const isUnreadable of [false, true]) {
    it(`fail only for the chunk that is ${isUnreadable ? 'unreadable' : 'corrupt'}`, async () => {
      const { disk, reads, repair } = await shortChunks()
      const reader = await disk.openRead(5, 0, 0)
      reads.bad = { at: (reader.locate?.().offset ?? 0) + 100_000, isUnreadable }
      reader.close()
      expect((await repair([1, 2, 3, 4, 5, 6])).failed).to.deep.equal([5])
      expect(await disk.quarantined()).to.deep.equal([5])
      expect((await repair([1, 2, 3, 4, 6])).spans.includes(3), 'is read across').to.equal(!isUnreadable)
      reads.holds = false
      await disk.close()
    })
  }
})

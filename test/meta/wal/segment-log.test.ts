/** The raft log in segment files: verification, truncation and rejection at open, and disk space. */

import { expect } from 'chai'
import { encodeConfig } from '../../../src/core/raft/messages.ts'
import { type ClusterConfig, type Entry, entryBytes } from '../../../src/core/raft/types.ts'
import { isStoreError, StoreError } from '../../../src/model/errors.ts'
import type { ExtentFile, ExtentFiles } from '../../../src/ports/extents.ts'
import { SegmentLog } from '../../../src/meta/wal/segment-log.ts'
import { readFrameHeader, readSegmentHeader, sectorBytes, segmentHeaderBytes } from '../../../src/meta/wal/frames.ts'
import { Segments } from '../../../src/meta/wal/segments.ts'
import type { RecoveredLog } from '../../../src/meta/wal/types.ts'
import { MemoryExtents } from '../../support/fakes/memory-extents.ts'

const config: ClusterConfig = {
  members: [{ id: 'a', incarnation: '0'.repeat(32), addresses: ['a:1'], role: 'voter' }],
  outgoing: [],
}
const first: Entry = { index: 1, term: 1, type: 'config', payload: encodeConfig(config) }
const sizes = { first: 64 * 1024, max: 64 * 1024 }

function entry(index: number, term: number, size = 20): Entry {
  return { index, term, type: 'command', payload: new Uint8Array(size).fill(index) }
}

let drawn = 0
const entropy = {
  unit: () => 0.5,
  bytes: (length: number) => new Uint8Array(length).fill(++drawn),
}

async function opened(
  files: ExtentFiles,
  cacheBytes = 1 << 20,
): Promise<{ store: SegmentLog; recovered: RecoveredLog }> {
  return await SegmentLog.open(new Segments(files, entropy, sizes), cacheBytes, () => Promise.resolve())
}

async function reopened(files: ExtentFiles): Promise<RecoveredLog> {
  const { store, recovered } = await opened(files)
  await store.closeFiles()
  return recovered
}

/** A log with entries 1 to `last`, one write each, so that the watermark is `last - 1`. */
async function logOf(last: number, files = new MemoryExtents()): Promise<{ files: MemoryExtents; store: SegmentLog }> {
  const base = { index: 0, term: 0, config: { index: 0, config } }
  const start = { base, baseChain: 0, hard: { term: 1, vote: '' }, commit: 0 }
  const made = await SegmentLog.create(new Segments(files, entropy, sizes), start)
  await made.append(undefined, [first], undefined, 1)
  await made.closeFiles()
  const { store } = await opened(files)
  for (let i = 2; i <= last; i++) await store.append(undefined, [entry(i, 1)], { term: 1, vote: 'a' }, i - 1)
  return { files, store }
}

async function refusal(files: ExtentFiles): Promise<string> {
  try {
    await opened(files)
  } catch (error) {
    if (isStoreError(error)) return error.code
    throw error
  }
  return 'opened'
}

/** Offset of the frame that ends with entry `index`, in the first segment. */
function frameOf(files: MemoryExtents, index: number, kind = 'entries'): number {
  const bytes = files.files.get(1)?.current as Uint8Array
  const seed = readSegmentHeader(bytes, 1) as number
  for (let at = segmentHeaderBytes; at < bytes.length; at += sectorBytes) {
    const frame = readFrameHeader(bytes, at, seed)
    if (frame?.kind === kind && frame.last === index) return at
  }
  throw new Error(`no frame of entry ${index}`)
}

/** A copy of the files, with the bytes of the first one changed. */
async function changed(
  files: MemoryExtents,
  change: (bytes: Uint8Array) => void = () => undefined,
): Promise<MemoryExtents> {
  const copy = new MemoryExtents()
  for (const [number, { current }] of files.files) {
    await copy.create(number, current.length)
    const blocks = copy.files.get(number)
    blocks?.current.set(current)
    if (number === 1 && blocks !== undefined) change(blocks.current)
  }
  return copy
}

describe('raft log in segments', () => {
  it('recovers entries, terms, configuration, hard state and commit index', async () => {
    const { files, store } = await logOf(5)
    await store.append(undefined, [entry(6, 3), entry(7, 3)], { term: 3, vote: '' }, 5)
    const recovered = await reopened(files)
    expect(recovered).to.deep.include({ lastIndex: 7, commit: 5, cut: 0, installing: undefined })
    expect(recovered.hardState).to.deep.equal({ term: 3, vote: '' })
    expect(recovered.termRuns).to.deep.equal([
      { first: 1, term: 1 },
      { first: 6, term: 3 },
    ])
    expect(recovered.configs).to.deep.equal([{ index: 1, config }])
    expect(recovered.tail).to.have.length(7)
    expect(recovered.tail[6]).to.deep.equal(entry(7, 3))
  })

  it('returns only as much of the tail as fits in the cache, and reads the rest from the files', async () => {
    const { files, store } = await logOf(120)
    await store.closeFiles()
    const again = await opened(files, 5 * entryBytes(entry(1, 1)))
    expect(again.recovered.tail.map((item) => item.index)).to.deep.equal([116, 117, 118, 119, 120])
    const all = await again.store.read(1, 120, Number.POSITIVE_INFINITY)
    expect(all.map((item) => item.index)).to.deep.equal(Array.from({ length: 120 }, (_, i) => i + 1))
    expect(await again.store.read(5, 120, 1)).to.have.length(1)
    expect((await again.store.read(40, 120, 3 * entryBytes(entry(1, 1)))).map((item) => item.index)).to.deep.equal([
      40, 41, 42,
    ])
  })

  it('writes a truncation and the new tail as one frame, and appends later frames after it', async () => {
    const { files, store } = await logOf(8)
    await store.append(4, [entry(4, 2), entry(5, 2)], { term: 2, vote: '' }, 3)
    await store.append(undefined, [entry(6, 2)], undefined, 4)
    await store.append(6, [], { term: 3, vote: '' }, 4)
    const bytes = files.files.get(1)?.current as Uint8Array
    const seed = readSegmentHeader(bytes, 1) as number
    const before = readFrameHeader(bytes, frameOf(files, 8), seed)
    expect(readFrameHeader(bytes, before?.end ?? 0, seed)).to.include({ kind: 'entries', first: 4, last: 5, count: 2 })
    const recovered = await reopened(files)
    expect(recovered.tail.map((item) => item.term)).to.deep.equal([1, 1, 1, 2, 2])
    expect(recovered.hardState.term).to.equal(3)
  })

  it('permanently drops a torn frame beyond the watermark, even if later frames are intact', async () => {
    const { files, store } = await logOf(4)
    await store.append(undefined, [entry(5, 1), entry(6, 1), entry(7, 1)], undefined, 4)
    const torn = await changed(files, (bytes) => {
      bytes[frameOf(files, 7) + 200] = 0xff
    })
    const { store: cut, recovered } = await opened(torn)
    expect(recovered).to.include({ lastIndex: 4, cut: 3 })
    const bytes = torn.files.get(1)?.current as Uint8Array
    expect(readFrameHeader(bytes, frameOf(files, 7), readSegmentHeader(bytes, 1) as number)).to.equal(undefined)
    await cut.append(undefined, [entry(5, 1)], undefined, 4)
    await cut.closeFiles()
    expect(await reopened(torn)).to.include({ lastIndex: 5, cut: 0 })
  })

  it('detects a misdirected write at any position', async () => {
    const { files } = await logOf(12)
    const sound = [2, 3, 4, 5, 6, 7, 8, 9]
    for (const written of sound) {
      for (const hit of sound.filter((other) => other !== written)) {
        const harmed = await changed(files, (bytes) => {
          const from = frameOf(files, written)
          bytes.copyWithin(frameOf(files, hit), from, from + sectorBytes)
          bytes.fill(0, from, from + sectorBytes)
        })
        expect(await refusal(harmed), `entry ${written} in the place of entry ${hit}`).to.equal('DATA_LOST')
      }
    }
  })

  it('a crash between two frames of one append leaves no commit index beyond the last entry', async () => {
    const { files, store } = await logOf(2)
    const large = [3, 4, 5].map((index) => entry(index, 1, 700_000))
    await store.append(undefined, large, undefined, 5)
    await store.closeFiles()
    expect(await reopened(files)).to.include({ lastIndex: 5, commit: 5 })
    // Each frame is in a segment of its own; the last one was never written.
    const newest = Math.max(
      ...[...files.files].flatMap(([number, { current }]) => (current.length > 700_000 ? number : [])),
    )
    files.files.get(newest)?.current.fill(0, segmentHeaderBytes)
    const recovered = await reopened(files)
    expect(recovered).to.include({ lastIndex: 4, commit: 4 })
  })

  it('ignores what a torn segment roll left in the next segment', async () => {
    const { files, store } = await logOf(9)
    const begun = (): boolean => {
      const bytes = files.files.get(2)?.current
      const seed = bytes === undefined ? undefined : readSegmentHeader(bytes, 2)
      return seed !== undefined && readFrameHeader(bytes as Uint8Array, segmentHeaderBytes, seed) !== undefined
    }
    let last = 9
    while (!begun()) await store.append(undefined, [entry(++last, 1)], undefined, 4)
    await store.closeFiles()
    // The entry's frame was written, but the segment's first frame was not.
    files.files.get(2)?.current.fill(0, segmentHeaderBytes, segmentHeaderBytes + sectorBytes)
    const { store: cut, recovered } = await opened(files)
    expect(recovered).to.include({ lastIndex: last - 1, cut: 1 })
    for (let index = last; index <= 40; index++) await cut.append(undefined, [entry(index, 2)], undefined, 4)
    await cut.closeFiles()
    const recovered2 = await reopened(files)
    expect(recovered2.lastIndex).to.equal(40)
    expect(recovered2.tail.at(-1)?.term).to.equal(2)
  })

  it('refuses any corrupt byte at or below the watermark, or recovers the same log if the byte is unused', async () => {
    const { files, store } = await logOf(6)
    await store.note({ term: 2, vote: 'a' }, 5, true)
    await store.closeWatermark(5)
    await store.closeFiles()
    const whole = await reopened(files)
    const used = frameOf(files, 6, 'note') + sectorBytes
    const third = frameOf(files, 3)
    const kept = await changed(files)
    const outcomes = { refused: 0, same: 0 }
    for (let at = 0; at < used; at += 1) {
      // Every byte of the segment header and of one frame of each kind; a sample of the other frames and trailing
      // zeros.
      const inSector = at % sectorBytes
      const sector = at - inSector
      const chosen = [0, segmentHeaderBytes, third, used - 2 * sectorBytes].includes(sector)
      if (inSector > 150 ? at % 1997 !== 0 : !chosen && at % 41 !== 0) continue
      files.flip(1, at)
      const code = await refusal(files)
      if (code !== 'opened') files.flip(1, at)
      if (code === 'opened') {
        // Opening modifies the files, so each byte is corrupted in a fresh copy.
        const recovered = await reopened(files)
        for (const [number, { current }] of kept.files) files.files.get(number)?.current.set(current)
        expect({ ...recovered, cut: 0 }, `byte ${at}`).to.deep.equal({ ...whole, cut: 0 })
        outcomes.same++
      } else {
        expect(code, `byte ${at}`).to.be.oneOf(['DATA_LOST', 'CORRUPT'])
        outcomes.refused++
      }
    }
    expect(outcomes.refused).to.be.above(300)
    expect(outcomes.same).to.be.above(30)
  })

  it('refuses a truncated file, even if every record of its former content is gone too', async () => {
    const { files, store } = await logOf(6)
    await store.closeWatermark(6)
    await store.closeFiles()
    files.truncate(1, frameOf(files, 6) + sectorBytes)
    expect(await refusal(files)).to.equal('DATA_LOST')
    files.truncate(1, frameOf(files, 5))
    expect(await refusal(files)).to.equal('DATA_LOST')
  })

  it('refuses a log whose lost last entry is covered by the watermark written while idle', async () => {
    const { files, store } = await logOf(6)
    expect(store.watermarkBehind).to.equal(true)
    const lost = (bytes: Uint8Array): void => {
      bytes.fill(0, frameOf(files, 6), frameOf(files, 6) + sectorBytes)
    }
    expect(await refusal(await changed(files, lost))).to.equal('opened')
    await store.closeWatermark(6)
    expect(store.watermarkBehind).to.equal(false)
    expect(await refusal(await changed(files, lost))).to.equal('DATA_LOST')
  })

  it('refuses a log whose middle or first segment is gone', async () => {
    const { files, store } = await logOf(60)
    await store.closeFiles()
    expect(files.files.size).to.be.above(4)
    for (const number of [1, 2, 3]) {
      const copy = await changed(files)
      copy.files.delete(number)
      expect(await refusal(copy), `segment ${number}`).to.equal('DATA_LOST')
    }
    const headless = await changed(files)
    headless.files.get(1)?.current.fill(0, 0, segmentHeaderBytes)
    expect(await refusal(headless)).to.equal('CORRUPT')
  })

  it('rejects corruption when it reads old entries', async () => {
    const { files, store } = await logOf(20)
    files.flip(1, frameOf(files, 6) + 130)
    const error = await store.read(5, 9, 1 << 20).catch((thrown: unknown) => thrown)
    expect(isStoreError(error) && error.code).to.equal('CORRUPT')
  })

  it('recycles compacted segments with a new nonce, and ignores their old content', async () => {
    const { files, store } = await logOf(2)
    let most = 0
    const seeds = new Set<number>()
    for (let i = 3; i <= 400; i++) {
      await store.append(undefined, [entry(i, 1)], undefined, i - 1)
      if (i % 20 === 0) await store.compact(i - 5, 1, { index: 1, config })
      most = Math.max(most, files.files.size)
      for (const [number, { current }] of files.files) seeds.add(readSegmentHeader(current, number) ?? 0)
    }
    expect(most).to.be.below(10)
    expect(seeds.size).to.be.above(25)
    await store.closeFiles()
    const recovered = await reopened(files)
    expect(recovered.base).to.deep.equal({ index: 395, term: 1, config: { index: 1, config } })
    expect(recovered).to.include({ lastIndex: 400, cut: 0 })
    expect(recovered.configs).to.deep.equal([])
    expect(recovered.tail.map((item) => item.index)).to.deep.equal([396, 397, 398, 399, 400])
  })

  it('an entry larger than a segment gets one of its size', async () => {
    const { files, store } = await logOf(2)
    const large = entry(3, 1, 300_000)
    await store.append(undefined, [large, entry(4, 1), entry(5, 1, 1_100_000), entry(6, 1)], undefined, 2)
    expect((await store.read(3, 3, 1))[0]).to.deep.equal(large)
    await store.closeFiles()
    const recovered = await reopened(files)
    expect(recovered.lastIndex).to.equal(6)
  })

  it('a snapshot install replaces the log, or keeps the entries that follow the snapshot', async () => {
    const replaced = await logOf(10)
    const mark = { index: 50, term: 3, config: { index: 1, config } }
    await replaced.store.beginInstall(mark)
    expect((await reopened(await changed(replaced.files))).installing).to.deep.equal(mark)
    await replaced.store.finishInstall(mark, false)
    await replaced.store.append(undefined, [entry(51, 3)], { term: 3, vote: '' }, 50)
    await replaced.store.closeFiles()
    const after = await reopened(replaced.files)
    expect(after).to.deep.include({ base: mark, lastIndex: 51, installing: undefined })
    const kept = await logOf(10)
    await kept.store.finishInstall({ index: 7, term: 1, config: { index: 1, config } }, true)
    await kept.store.closeFiles()
    const recovered = await reopened(kept.files)
    expect(recovered.base.index).to.equal(7)
    expect(recovered.tail.map((item) => item.index)).to.deep.equal([8, 9, 10])
    const given = await logOf(10)
    await given.store.beginInstall(mark)
    await given.store.cancelInstall()
    await given.store.closeFiles()
    expect(await reopened(given.files)).to.deep.include({ lastIndex: 10, installing: undefined })
  })

  it('scenario 69: writes nothing after a failed write or sync', async () => {
    for (const fault of ['failWrite', 'failSync'] as const) {
      const { files, store } = await logOf(3)
      files.faults[fault] = true
      const failed = await store.append(undefined, [entry(4, 1)], undefined, 3).catch((error: unknown) => error)
      expect(isStoreError(failed) && failed.code).to.equal('IO')
      files.faults[fault] = false
      const later = await store.append(undefined, [entry(4, 1)], undefined, 3).catch((error: unknown) => error)
      expect(later).to.equal(failed)
    }
  })

  it('scenario 80: a full disk is fatal only once preallocated space is used up, and the error says what to do', async () => {
    const { files, store } = await logOf(3)
    await store.closeFiles()
    const { store: again } = await opened(files)
    await again.append(undefined, [entry(4, 1)], undefined, 3)
    files.othersBytes = files.capacityBytes
    let failed: unknown
    let last = 4
    while (failed === undefined && last < 200) {
      await again.append(undefined, [entry(last + 1, 1)], undefined, 3).then(
        () => last++,
        (error: unknown) => (failed = error),
      )
    }
    expect(isStoreError(failed) && failed.code).to.equal('NO_SPACE')
    expect(isStoreError(failed) && failed.message).to.contain('free some space and start the node again')
    expect(last).to.be.above(10)
    await again.closeFiles()
    files.othersBytes = 0
    expect((await reopened(files)).lastIndex).to.equal(last)
  })

  it('accepts entries without space for a full-size segment, because deletes need them to free space', async () => {
    const { files, store } = await logOf(3)
    await store.closeFiles()
    const usual = { first: 1 << 20, max: 1 << 20 }
    const { store: again } = await SegmentLog.open(new Segments(files, entropy, usual), 1 << 20, () =>
      Promise.resolve(),
    )
    const { free } = await files.space()
    files.othersBytes = free - 300 * 1024
    for (let last = 3; last < 60; last++) await again.append(undefined, [entry(last + 1, 1)], undefined, last)
    await again.closeFiles()
    expect((await reopened(files)).lastIndex).to.equal(60)
  })

  it('without preallocation, releases the space of a file that cannot be filled', async () => {
    const { files, store } = await logOf(3)
    const create = files.create.bind(files)
    const made: number[] = []
    files.create = async (number, size) => {
      made.push(number)
      const file = await create(number, size)
      file.write = () => Promise.reject(new StoreError('NO_SPACE', 'write: the filesystem is full'))
      return file
    }
    for (let last = 3; made.length === 0 && last < 40; last++)
      await store.append(undefined, [entry(last + 1, 1)], undefined, 3)
    await store.closeFiles()
    expect(made).to.have.length(1)
    expect([...files.files.keys()]).to.not.include(made[0])
  })

  it('does not release a segment while it is being read', async () => {
    const files = new MemoryExtents()
    const reads = { held: Promise.resolve() }
    const slow: ExtentFiles = Object.assign(Object.create(files) as MemoryExtents, {
      open: async (number: number): Promise<ExtentFile> => {
        const file = await files.open(number)
        const read: ExtentFile['read'] = async (into, offset) => {
          await reads.held
          return await file.read(into, offset)
        }
        return { ...file, read }
      },
    })
    const { store: made } = await logOf(60, files)
    await made.closeFiles()
    const { store } = await opened(slow)
    let go = (): void => undefined
    reads.held = new Promise((resolve) => {
      go = resolve
    })
    const reading = store.read(2, 5, 1 << 20)
    const compacted = store.compact(55, 1, { index: 1, config })
    await store.append(undefined, [entry(61, 1)], undefined, 60)
    expect(files.files.has(1), 'the segment is still there').to.equal(true)
    go()
    expect((await reading).map((item) => item.index)).to.deep.equal([2, 3, 4, 5])
    await compacted
    expect(files.files.has(1)).to.equal(false)
    expect(await store.read(2, 5, 1 << 20)).to.deep.equal([])
  })

  it('tracks its size through appends, truncation, compaction and installs', async () => {
    const { store } = await logOf(10)
    const one = entryBytes(entry(5, 1))
    const before = store.bytes
    await store.append(undefined, [entry(11, 1), entry(12, 1)], undefined, 10)
    expect(store.bytes).to.equal(before + 2 * one)
    await store.append(9, [entry(9, 2)], { term: 2, vote: '' }, 8)
    expect(store.bytes).to.equal(before - one)
    await store.compact(5, 1, { index: 1, config })
    expect(store.bytes).to.equal(4 * one)
    const mark = { index: 40, term: 2, config: { index: 1, config } }
    await store.beginInstall(mark)
    await store.finishInstall(mark, false)
    expect(store.bytes).to.equal(0)
    expect(store.lastIndex).to.equal(40)
  })
})

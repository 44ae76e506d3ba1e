/** The disk engine over the real drivers: node:fs with O_DIRECT where it works, LevelDB, XXH64, in a temporary directory. */

import { expect } from 'chai'
import { mkdtemp, open, readdir, rm, truncate } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { asStoreError } from '../../../src/model/errors.ts'
import type { Clock } from '../../../src/ports/clock.ts'
import type { ExtentFile } from '../../../src/ports/extents.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import type { DiskOptions } from '../../../src/storage/engine/types.ts'
import type { ChunkReader, DiskEngine } from '../../../src/storage/types.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { content, get, put } from '../../support/disk/world.ts'
import { realDeps } from '../../support/disk/real-engine.ts'
import { turn } from '../../support/turns.ts'
import { codeOf } from '../../support/outcomes.ts'

const MiB = 1 << 20

describe('disk engine on the real file system', () => {
  let directory = ''
  const opened: DiskEngine[] = []

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-engine-'))
  })

  afterEach(async () => {
    for (const disk of opened.splice(0)) await disk.close()
    await rm(directory, { recursive: true, force: true })
  })

  async function openHere(nodeId?: string, extra: Partial<DiskOptions> = {}, clock?: Clock): Promise<DiskEngine> {
    const deps = await realDeps(directory)
    const owner = nodeId === undefined ? {} : { nodeId }
    const options = { ...owner, path: directory, extentBytes: 32 * MiB, reserveBytes: 16 * MiB, ...extra }
    const disk = await openDisk(clock === undefined ? deps : { ...deps, clock }, options)
    opened.push(disk)
    return disk
  }

  it('stores chunks of all sizes and finds them after a stop', async () => {
    let disk = await openHere()
    const sizes = [1, 5000, 16_384, 16_385, 100_000, 4 * MiB, 8 * MiB]
    await Promise.all(sizes.map((size, i) => put(disk, i + 1, content(i, size))))
    await disk.close()
    disk = await openHere()
    expect(disk.clean).to.equal(true)
    for (const [i, size] of sizes.entries()) {
      expect(Buffer.compare(await get(disk, i + 1), content(i, size))).to.equal(0)
      expect(await disk.verify(i + 1)).to.equal('intact')
    }
    expect(disk.status()).to.include({ chunks: 7, chunkIdMax: 7 })
  })

  it('bypasses the page cache for the first read of a large chunk, and uses it for later reads', async () => {
    const deps = await realDeps(directory)
    let cachedBytes = 0
    const counting = (file: ExtentFile): ExtentFile => {
      const read = file.read.bind(file)
      file.read = (into, offset) => {
        // The header of the preallocated extent may be read at any time.
        if (offset > 0) cachedBytes += into.length
        return read(into, offset)
      }
      return file
    }
    const open = async (number: number): Promise<ExtentFile> => counting(await deps.extents.open(number))
    const options = { path: directory, extentBytes: 32 * MiB, reserveBytes: 16 * MiB }
    const disk = await openDisk({ ...deps, extents: { ...deps.extents, open } }, options)
    opened.push(disk)
    const cachedOf = async (id: number, size: number): Promise<number> => {
      cachedBytes = 0
      expect(Buffer.compare(await get(disk, id), content(id, size))).to.equal(0)
      return cachedBytes
    }
    // It ends inside a sector.
    const large = 2 * MiB + 1234
    await put(disk, 1, content(1, large))
    await put(disk, 2, content(2, 100_000))
    // Maintenance reads do not count as requests for the chunk.
    expect([await disk.missing([1]), await disk.verify(1)]).to.deep.equal([[], 'intact'])
    expect(await cachedOf(1, large)).to.equal(deps.extents.mode === 'direct' ? 0 : large)
    expect(await cachedOf(1, large)).to.equal(large)
    expect(await cachedOf(2, 100_000)).to.equal(100_000)
  })

  describe('the first read of a whole chunk', () => {
    const size = 4 * MiB
    const frames = Array.from({ length: 8 }, () => size / 8)
    const mark = Buffer.from('in the sixth frame')
    const bytes = Buffer.alloc(size, content(1, 100_003))
    mark.copy(bytes, (5 * size) / 8 + 100)

    /** A disk with chunks 1 to 5. Its direct reads take `device.ms`, and corrupt the mark when `isBad` is set. */
    async function watched() {
      const deps = await realDeps(directory)
      const clock = new ManualClock()
      const device = { ms: 0, isBad: false, reads: 0 }
      const open = async (number: number): Promise<ExtentFile> => {
        const file = await deps.extents.open(number)
        // Emulates direct I/O where the filesystem lacks it.
        const read = (file.readDirect ?? file.read).bind(file)
        const readDirect = async (into: Uint8Array, offset: number): Promise<number> => {
          device.reads++
          const count = await read(into, offset)
          const at = device.isBad ? Buffer.from(into.buffer, into.byteOffset, into.length).indexOf(mark) : -1
          if (at >= 0) into[at] = 0
          clock.advance(device.ms)
          return count
        }
        return Object.assign(file, { readDirect })
      }
      const extents = { directScratch: (bytes: number) => new Uint8Array(bytes), ...deps.extents, open }
      const options = { path: directory, extentBytes: 32 * MiB, reserveBytes: 0 }
      const disk = await openDisk({ ...deps, clock, extents }, options)
      opened.push(disk)
      for (let id = 1; id <= 5; id++) await put(disk, id, bytes)
      return { disk, device }
    }

    /** The sizes of the pieces, and the error code that ended the read. */
    async function piecesOf(reader: ChunkReader, room: number, unhurried = false): Promise<(number | string)[]> {
      const pieces: Uint8Array[] = []
      const readAll = async (): Promise<void> => {
        for (let piece = await reader.next(room, unhurried); piece; piece = await reader.next(room, unhurried)) {
          pieces.push(piece)
        }
      }
      const failure = await readAll().catch((error: unknown) => asStoreError(error, 'read').code)
      reader.close()
      const all = Buffer.concat(pieces)
      expect(Buffer.compare(all, bytes.subarray(0, all.length))).to.equal(0)
      return [...pieces.map(({ length }) => length), ...(failure === undefined ? [] : [failure])]
    }

    async function together(disk: DiskEngine, ids: readonly number[]): Promise<unknown> {
      const readers = await Promise.all(ids.map((id) => disk.openRead(id, 0, 0)))
      return Promise.all(readers.map((reader) => piecesOf(reader, size)))
    }

    it('arrives in frames from an idle or a slow disk, and in one piece from a busy, fast disk', async () => {
      const { disk, device } = await watched()
      expect(await together(disk, [1])).to.deep.equal([frames])
      device.ms = 500
      expect(await together(disk, [2, 3])).to.deep.equal([frames, [size]])
      expect(await together(disk, [4, 5])).to.deep.equal([frames, frames])
    })

    it('is one piece for a repair unless the disk is slow, and never exceeds the memory budget', async () => {
      const { disk, device } = await watched()
      await together(disk, [5])
      expect(await piecesOf(await disk.openRead(1, 0, 0), size, true)).to.deep.equal([size])
      expect(await piecesOf(await disk.openRead(2, 0, 0), size / 2, true)).to.deep.equal([...frames.slice(4), size / 2])
      device.ms = 500
      await together(disk, [3])
      expect(await piecesOf(await disk.openRead(4, 0, 0), size, true)).to.deep.equal(frames)
    })

    it('does not read ahead for a repair on a slow disk, so that other copies can proceed', async () => {
      const { disk, device } = await watched()
      device.ms = 500
      await together(disk, [5])
      device.reads = 0
      const reader = await disk.openRead(1, 0, 0)
      await reader.next(size, true)
      await reader.next(size, true)
      reader.close()
      expect(device.reads).to.equal(2)
    })

    it('returns the intact frames before a corrupt one', async () => {
      const { disk, device } = await watched()
      await together(disk, [5])
      device.isBad = true
      const pieces = await piecesOf(await disk.openRead(1, 0, 0), size, true)
      expect(pieces).to.deep.equal([...frames.slice(0, 5), 'CORRUPT'])
    })
  })

  it('rolls over extents, deletes, and reuses emptied extents', async () => {
    const disk = await openHere()
    for (let round = 0; round < 4; round++) {
      const ids = Array.from({ length: 10 }, (_, i) => round * 100 + i + 1)
      await Promise.all(ids.map((id) => put(disk, id, content(id, 4 * MiB))))
      for (const id of ids) expect(Buffer.compare(await get(disk, id), content(id, 4 * MiB))).to.equal(0)
      await disk.delete(ids)
    }
    expect(disk.status().chunks).to.equal(0)
  })

  it('compacts extents with direct I/O, and the moved chunks read back', async () => {
    const clock = new ManualClock()
    const never = Number.MAX_SAFE_INTEGER
    const compaction = { liveRatio: 0.5, bytesPerSecond: 1 << 30, idleMs: 1000 }
    const options = { extentBytes: 4 * MiB, compaction, health: { suspectMs: never, failMs: never } }
    let disk = await openHere(undefined, options, clock)
    const sizeOf = (id: number): number => (id % 4 === 0 ? 3000 : 300_000)
    const ids = Array.from({ length: 60 }, (_, i) => i + 1)
    for (const id of ids) await put(disk, id, content(id, sizeOf(id)))
    await disk.delete(ids.filter((id) => id % 3 > 0))
    while (disk.status().reclaimableBytes > disk.status().liveBytes / 10) {
      clock.advance(500)
      await turn()
    }
    await disk.close()
    disk = await openHere()
    for (const id of ids.filter((one) => one % 3 === 0)) {
      expect(Buffer.compare(await get(disk, id), content(id, sizeOf(id)))).to.equal(0)
      expect(await disk.verify(id)).to.equal('intact')
    }
  })

  it('finds a byte flipped in the file, reports it once, and accepts the repair', async () => {
    const disk = await openHere()
    await put(disk, 1, content(1, 4 * MiB))
    const findings: number[] = []
    disk.onCorrupt((id) => findings.push(id))
    const name = (await readdir(directory)).find((file) => file.startsWith('extent-'))
    const file = await open(join(directory, name ?? ''), 'r+')
    await file.write(new Uint8Array([content(1, 4 * MiB)[3_000_000] === 1 ? 2 : 1]), 0, 1, 8192 + 3_000_000)
    await file.sync()
    await file.close()
    expect(await disk.verify(1)).to.equal('corrupt')
    expect(findings).to.deep.equal([1])
    expect(await codeOf(disk.openRead(1, 0, 0))).to.equal('NOT_FOUND')
    await put(disk, 1, content(1, 4 * MiB), { replace: true })
    expect(await disk.verify(1)).to.equal('intact')
  })

  it('reports the chunks of files that were removed or truncated while it was closed, and serves none', async () => {
    let disk = await openHere()
    const ids = Array.from({ length: 20 }, (_, i) => i + 1)
    for (const id of ids) await put(disk, id, content(id, 4 * MiB))
    await disk.close()
    const names = (await readdir(directory)).filter((file) => file.startsWith('extent-')).sort()
    await rm(join(directory, names[0] ?? ''))
    await truncate(join(directory, names[1] ?? ''), 10 * MiB)
    disk = await openHere()
    const findings: number[] = []
    disk.onCorrupt((id) => findings.push(id))
    expect(findings.length).to.be.greaterThan(10)
    for (const id of ids) expect(await codeOf(get(disk, id))).to.equal(findings.includes(id) ? 'NOT_FOUND' : 'none')
  })

  it('refuses a disk of another node of the same cluster, before anything is opened', async () => {
    const first = await openHere()
    await first.adopt('a'.repeat(32), 's3')
    await first.close()
    await (await openHere('s3')).close()
    try {
      await openHere('s4')
      expect.fail('opened under another id')
    } catch (error) {
      expect((error as { code: string }).code).to.equal('WRONG_CLUSTER')
      expect((error as Error).message).to.match(/belongs to node s3, not s4: start it with --id s3/)
    }
  })

  it('refuses a directory that is in use, in one sentence', async () => {
    await openHere()
    try {
      await openHere()
      expect.fail('opened twice')
    } catch (error) {
      expect((error as { code: string }).code).to.equal('LOCKED')
      expect((error as Error).message).to.match(/in use by another process/)
    }
  })
})

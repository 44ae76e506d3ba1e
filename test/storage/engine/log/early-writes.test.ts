/** Large chunks that are written while they arrive. Early writes never corrupt a read or lose data. */

import { expect } from 'chai'
import type { ExtentFile, ExtentFiles } from '../../../../src/ports/extents.ts'
import { LogWriter } from '../../../../src/storage/engine/log/writer.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { codeOf } from '../../../support/outcomes.ts'
import { turns, turnsUntil } from '../../../support/turns.ts'

const large = 300_000
const half = 131_072

/** Extents whose next write blocks until it is released. */
class HeldWrites {
  #held: { readonly released: Promise<void>; readonly release: () => void } | undefined
  #waiting = 0

  get waiting(): number {
    return this.#waiting
  }

  holdNext(): void {
    let release = (): void => undefined
    const released = new Promise<void>((resolve) => {
      release = resolve
    })
    this.#held = { released, release }
  }

  release: () => void = () => undefined

  wrap(files: ExtentFiles): ExtentFiles {
    const held = (file: ExtentFile): ExtentFile => ({
      number: file.number,
      size: file.size,
      write: async (bytes, offset) => {
        const hold = this.#held
        this.#held = undefined
        if (hold !== undefined) {
          this.release = hold.release
          this.#waiting++
          await hold.released
          this.#waiting--
        }
        await file.write(bytes, offset)
      },
      sync: () => file.sync(),
      read: (into, offset) => file.read(into, offset),
      close: () => file.close(),
    })
    return {
      alignment: files.alignment,
      mode: files.mode,
      list: () => files.list(),
      sizeOf: (number) => files.sizeOf(number),
      create: async (number, size) => held(await files.create(number, size)),
      open: async (number) => held(await files.open(number)),
      rename: (from, to) => files.rename(from, to),
      remove: (number) => files.remove(number),
      arena: (size) => files.arena(size),
      space: () => files.space(),
    }
  }
}

/** How many chunks of 450,000 bytes there is memory for. */
function roomFor(disk: DiskEngine): number {
  const writers = Array.from({ length: 20 }, (_, i) => disk.tryBeginPut({ id: 100 + i, length: 450_000, lease: 0 }))
  for (const writer of writers) writer?.abort()
  return writers.filter((writer) => writer !== undefined).length
}

const never = new AbortController().signal

describe('disk engine, early writes of a large chunk', () => {
  it('writes part of the chunk before all of it has arrived, if nothing else is being written', async () => {
    const world = new DiskWorld(1, { earlyBytes: 8192 })
    const disk = await world.open()
    await put(disk, 1, content(1, 100))
    const before = world.faults.count('write')
    const writer = await disk.beginPut({ id: 2, length: large, lease: 0 }, never)
    writer.write(content(2, large).subarray(0, half))
    await turnsUntil(() => world.faults.count('write') > before)
    writer.write(content(2, large).subarray(half))
    await writer.commit()
    world.crash()
    const again = await world.open()
    expect(await get(again, 2)).to.deep.equal(content(2, large))
    await again.close()
  })

  it('writes the chunk in one call when no client waits for it', async () => {
    const world = new DiskWorld(1, { earlyBytes: 8192 })
    const disk = await world.open()
    await put(disk, 1, content(1, 100))
    const before = world.faults.count('write')
    const writer = await disk.beginPut({ id: 2, length: large, lease: 0, unhurried: true }, never)
    writer.write(content(2, large))
    await writer.commit()
    expect(world.faults.count('write') - before).to.equal(1)
    await disk.close()
  })

  it('yields its location to a chunk that is stored first, and is stored whole after that one', async () => {
    const world = new DiskWorld(1, { earlyBytes: 8192 })
    const disk = await world.open()
    await put(disk, 1, content(1, 100))
    const writer = await disk.beginPut({ id: 2, length: large, lease: 0 }, never)
    writer.write(content(2, large).subarray(0, half))
    await put(disk, 4, content(4, large))
    await put(disk, 3, content(3, 500))
    writer.write(content(2, large).subarray(half))
    await writer.commit()
    world.crash()
    const again = await world.open()
    for (const [id, length] of [
      [2, large],
      [3, 500],
      [4, large],
    ] as const)
      expect(await get(again, id), `chunk ${id}`).to.deep.equal(content(id, length))
    await again.close()
  })

  it('pauses for longer after a slow chunk was displaced, so that few are written twice', async () => {
    const world = new DiskWorld(1, { earlyBytes: 8192 })
    const disk = await world.open()
    const writesOf = async (id: number): Promise<number> => {
      await put(disk, id, content(id, 100))
      const before = world.faults.count('write')
      await put(disk, id + 1, content(id + 1, large))
      return world.faults.count('write') - before
    }
    await put(disk, 1, content(1, 100))
    const slow = await disk.beginPut({ id: 2, length: large, lease: 0 }, never)
    slow.write(content(2, large).subarray(0, half))
    world.clock.advance(500)
    await put(disk, 3, content(3, 100))
    slow.abort()
    world.clock.advance(5000)
    expect(await writesOf(10)).to.equal(1)
    world.clock.advance(15_000)
    expect(await writesOf(20)).to.be.above(1)
    await disk.close()
  })

  async function withHeldWrite(use: (disk: DiskEngine, held: HeldWrites, world: DiskWorld) => Promise<void>) {
    const world = new DiskWorld(1, { earlyBytes: 8192 })
    const held = new HeldWrites()
    const disk = await openDisk({ ...world.deps, extents: held.wrap(world.deps.extents) }, world.options)
    await put(disk, 1, content(1, 100))
    await use(disk, held, world)
  }

  it('never overwrites the chunk that took its location, however slow the disk is', () =>
    withHeldWrite(async (disk, held, world) => {
      const writer = await disk.beginPut({ id: 2, length: large, lease: 0 }, never)
      held.holdNext()
      writer.write(content(2, large).subarray(0, half))
      await turnsUntil(() => held.waiting === 1)
      const other = put(disk, 3, content(3, 20_000))
      await turns(50)
      held.release()
      await other
      writer.abort()
      await turnsUntil(() => held.waiting === 0)
      await turns(10)
      world.crash()
      const again = await world.open()
      expect(await get(again, 3)).to.deep.equal(content(3, 20_000))
      expect(await codeOf(again.openRead(2, 0, 0))).to.equal('NOT_FOUND')
      await again.close()
    }))

  it('keeps its buffer while the disk still reads from it', () =>
    withHeldWrite(async (disk, held) => {
      const writer = await disk.beginPut({ id: 2, length: large, lease: 0 }, never)
      held.holdNext()
      writer.write(content(2, large).subarray(0, half))
      await turnsUntil(() => held.waiting === 1)
      writer.abort()
      const before = roomFor(disk)
      held.release()
      await turnsUntil(() => held.waiting === 0)
      await turns(10)
      expect(roomFor(disk)).to.equal(before + 1)
      await disk.close()
    }))

  it('keeps the chunk in one extent, whenever the log is told to roll over', async () => {
    const { append } = LogWriter.prototype
    for (let steps = 0; steps < 8; steps++) {
      const world = new DiskWorld(1, { earlyBytes: 8192 })
      const disk = await world.open()
      await put(disk, 1, content(1, 100))
      const writer = await disk.beginPut({ id: 2, length: large, lease: 0 }, never)
      writer.write(content(2, large))
      LogWriter.prototype.append = function leaving(item) {
        const appended = append.call(this, item)
        const leave = async (): Promise<void> => {
          for (let step = 0; step < steps; step++) await Promise.resolve()
          this.requestRoll()
        }
        return leave().then(() => appended)
      }
      try {
        await writer.commit()
      } finally {
        LogWriter.prototype.append = append
      }
      expect(await get(disk, 2), `${steps} steps later`).to.deep.equal(content(2, large))
      await disk.close()
    }
  })

  it('rejects a chunk that cannot be written, and the disk accepts no more', async () => {
    const world = new DiskWorld(1, { earlyBytes: 8192 })
    const disk = await world.open()
    await put(disk, 1, content(1, 100))
    const writer = await disk.beginPut({ id: 2, length: large, lease: 0 }, never)
    world.faults.failWrite = true
    writer.write(content(2, large).subarray(0, half))
    await turns(10)
    world.faults.failWrite = false
    writer.write(content(2, large).subarray(half))
    expect(await codeOf(writer.commit())).to.equal('DISK_FAILED')
    expect(await codeOf(put(disk, 3, content(3, 100)))).to.equal('DISK_FAILED')
  })
})

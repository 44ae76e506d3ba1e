/** Used and free extent files: descriptor handling, and behaviour on a full filesystem. */

import { expect } from 'chai'
import { StoreError } from '../../../../src/model/errors.ts'
import type { ExtentFile, ExtentFiles } from '../../../../src/ports/extents.ts'
import { ExtentTable } from '../../../../src/storage/engine/log/extent-table.ts'
import { FilesystemSpace } from '../../../../src/storage/engine/space/filesystem-space.ts'
import { ManualClock } from '../../../support/fakes/manual-clock.ts'
import { MemoryExtents } from '../../../support/fakes/memory-extents.ts'
import { seeded, testHasher } from '../../../support/disk/world.ts'
import { turns } from '../../../support/turns.ts'
import { codeOf } from '../../../support/outcomes.ts'

const size = 64 * 1024

function tableOver(files: ExtentFiles): ExtentTable {
  const random = seeded(1)
  const entropy = { bytes: (length: number) => Uint8Array.from({ length }, () => random() * 256), unit: random }
  const options = { extentBytes: size, reserveBytes: 0, diskId: new Uint8Array(16) }
  const clock = new ManualClock()
  const sum = testHasher.sumInto.bind(testHasher)
  return new ExtentTable(files, options, new FilesystemSpace(files, clock), entropy, sum, clock)
}

async function settled(): Promise<void> {
  await turns(20)
}

describe('extent table', () => {
  it('closes a file once when it is recycled while others are opened', async () => {
    const memory = new MemoryExtents()
    const closes = new Map<number, number>()
    const letGo: (() => void)[] = []
    const files = memory.under(memory.faults)
    const counted = async (number: number): Promise<ExtentFile> => {
      const file = await files.open(number)
      file.close = () => {
        closes.set(number, (closes.get(number) ?? 0) + 1)
        return new Promise((resolve) => letGo.push(resolve))
      }
      return file
    }
    const table = tableOver({ ...files, open: counted })
    for (let number = 1; number <= 300; number++) {
      await memory.create(number, size)
      table.addUsed(number)
    }
    for (let number = 1; number <= 256; number++) (await table.hold(number))?.release()
    table.retire(1, () => undefined)
    await settled()
    for (let number = 257; number <= 300; number++) (await table.hold(number))?.release()
    await settled()
    for (const resolve of letGo) resolve()
    await settled()
    expect(Math.max(...closes.values())).to.equal(1)
    expect(closes.get(1)).to.equal(1)
  })

  it('skips preallocated and free files that were removed externally', async () => {
    const memory = new MemoryExtents()
    const table = tableOver(memory)
    table.prepareAhead()
    for (const number of [101, 102]) {
      await memory.create(number, size)
      table.addFree(number, size)
    }
    await settled()
    memory.files.clear()
    const held = await table.next(4096, 'chunk')
    expect(await memory.list()).to.deep.equal([held.sequence])
    await table.close()
  })

  it('hands out the preallocated extent once, even after a larger one was requested and did not fit', async () => {
    const memory = new MemoryExtents(3 * size)
    const table = tableOver(memory)
    table.prepareAhead()
    await settled()
    memory.othersBytes = memory.capacityBytes
    expect(await codeOf(table.next(2 * size, 'chunk'))).to.equal('NO_SPACE')
    const held = await table.next(4096, 'chunk')
    expect(table.freeBytes).to.equal(0)
    expect(await codeOf(table.next(4096, 'chunk'))).to.equal('NO_SPACE')
    expect(await memory.sizeOf(held.sequence)).to.equal(size)
    await table.close()
  })

  it('creates another extent when the preallocated one was truncated', async () => {
    for (const left of [0, 100]) {
      const memory = new MemoryExtents()
      const table = tableOver(memory)
      table.prepareAhead()
      await settled()
      const [ahead = 0] = memory.files.keys()
      memory.truncate(ahead, left)
      const held = await table.next(4096, 'chunk')
      expect(held.header?.size).to.equal(size)
      expect(await memory.sizeOf(held.sequence)).to.equal(size)
      await table.close()
    }
  })

  it('keeps 256 files open: the most recently used and those in use', async () => {
    const memory = new MemoryExtents()
    const open = new Set<number>()
    const files = memory.under(memory.faults)
    const counted = async (number: number): Promise<ExtentFile> => {
      open.add(number)
      return { ...(await files.open(number)), close: () => Promise.resolve(void open.delete(number)) }
    }
    const table = tableOver({ ...files, open: counted })
    for (let number = 1; number <= 300; number++) {
      await memory.create(number, size)
      table.addUsed(number)
    }
    const held = await table.hold(1)
    for (let number = 2; number <= 300; number++) {
      ;(await table.hold(number))?.release()
      ;(await table.hold(2))?.release()
    }
    await settled()
    expect([...open].sort((a, b) => a - b)).to.deep.equal([1, 2, ...Array.from({ length: 254 }, (_, i) => 47 + i)])
    held?.release()
  })

  it('leaks no file per attempt on a filesystem that reports ENOSPC only on write', async () => {
    const memory = new MemoryExtents()
    let full = true
    const wrap = (file: ExtentFile): ExtentFile => {
      const write = file.write.bind(file)
      file.write = (bytes, offset) =>
        full ? Promise.reject(new StoreError('NO_SPACE', 'the filesystem is full')) : write(bytes, offset)
      return file
    }
    const files = memory.under(memory.faults)
    const table = tableOver({
      ...files,
      open: async (number) => wrap(await files.open(number)),
      create: async (number, bytes) => wrap(await files.create(number, bytes)),
    })
    for (let i = 0; i < 10; i++) {
      const code = await table.next(4096, 'chunk').then(
        () => 'none',
        (error: StoreError) => error.code,
      )
      expect(code).to.equal('NO_SPACE')
    }
    expect((await files.list()).length).to.equal(1)
    full = false
    const held = await table.next(4096, 'chunk')
    expect(held.header?.sequence).to.equal(held.sequence)
    expect((await files.list()).length).to.equal(1)
  })

  for (const failing of ['open', 'open of what was made', 'rename', 'create', 'header'] as const) {
    it(`loses no file when the process has no descriptors left: ${failing}`, async () => {
      const memory = new MemoryExtents()
      const files = memory.under(memory.faults)
      let left = failing === 'open of what was made' ? 1 : 0
      let lacking = true
      const lack = <T>(operation: string, file: T): T => {
        if (!lacking || !failing.startsWith(operation) || left-- > 0) return file
        throw Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' })
      }
      const wrap = (file: ExtentFile): ExtentFile => ({ ...file, sync: async () => lack('header', file.sync()) })
      const table = tableOver({
        ...files,
        open: async (number) => wrap(lack('open', await files.open(number))),
        // The directory could not be synced: the file has its new name.
        rename: async (from, to) => lack('rename', await files.rename(from, to)),
        create: async (number, bytes) => wrap(lack('create', await files.create(number, bytes))),
      })
      if (failing !== 'create') {
        await memory.create(1, size)
        table.addFree(1, size)
      }
      for (let i = 0; i < (failing === 'create' ? 1 : 3); i++) {
        left = failing === 'open of what was made' ? 1 : 0
        const message = await table.next(4096, 'chunk').then(
          () => 'none',
          (error: Error) => error.message,
        )
        expect(message).to.match(/EMFILE/)
        expect(table.freeBytes).to.equal(size)
      }
      lacking = false
      const held = await table.next(4096, 'chunk')
      expect(held.header?.sequence).to.equal(held.sequence)
      expect(await files.list()).to.deep.equal([held.sequence])
    })
  }

  it('does not list a removed file as free, even if no descriptor was left to confirm the removal', async () => {
    const memory = new MemoryExtents()
    const files = memory.under(memory.faults)
    const remove = async (number: number): Promise<void> => {
      await files.remove(number)
      throw Object.assign(new Error('EMFILE: too many open files'), { code: 'EMFILE' })
    }
    const table = tableOver({ ...files, remove })
    for (let number = 1; number <= 3; number++) {
      await memory.create(number, size)
      table.addFree(number, size)
    }
    expect(await codeOf(table.trim())).to.equal('EMFILE')
    expect(table.freeBytes).to.equal(2 * size)
    for (let i = 0; i < 3; i++) await table.next(4096, 'chunk')
    await table.close()
  })

  it('leaves the files alone once it is closed, whenever its last reader is done', async () => {
    const memory = new MemoryExtents()
    const table = tableOver(memory.under(memory.faults))
    for (let number = 1; number <= 4; number++) {
      await memory.create(number, size)
      if (number === 1) table.addUsed(number)
      else table.addFree(number, size)
    }
    const held = await table.hold(1)
    table.retire(1, () => undefined)
    await table.close()
    held?.release()
    await settled()
    expect(await memory.list()).to.deep.equal([1, 2, 3, 4])
  })
})

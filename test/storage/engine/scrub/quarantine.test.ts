/** A failed read is retried once before its chunk is quarantined. */

import { expect } from 'chai'
import type { ExtentFile } from '../../../../src/ports/extents.ts'
import { openDisk } from '../../../../src/storage/engine/open.ts'
import type { DiskEngine } from '../../../../src/storage/types.ts'
import { content, DiskWorld, get, put } from '../../../support/disk/world.ts'
import { turn } from '../../../support/turns.ts'
import { codeOf } from '../../../support/outcomes.ts'

const large = 200_000

describe('a read that fails with EIO', () => {
  /** Once `times` is set, that many extent reads fail. */
  let times = 0

  async function open(): Promise<{ world: DiskWorld; disk: DiskEngine; told: number[] }> {
    times = 0
    const world = new DiskWorld()
    const { extents } = world.deps
    const stumbling = (file: ExtentFile): ExtentFile => ({
      ...file,
      number: file.number,
      size: file.size,
      write: (bytes, offset) => file.write(bytes, offset),
      sync: () => file.sync(),
      close: () => file.close(),
      read: (into, offset) => {
        if (times-- <= 0) return file.read(into, offset)
        return Promise.reject(Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' }))
      },
    })
    const files = { ...extents, open: async (number: number) => stumbling(await extents.open(number)) }
    const disk = await openDisk({ ...world.deps, extents: files }, world.options)
    const told: number[] = []
    disk.onCorrupt((id) => told.push(id))
    await put(disk, 1, content(1, large))
    return { world, disk, told }
  }

  /** Advances time until `work` settles, and returns its result. */
  async function during<T>(world: DiskWorld, work: Promise<T>): Promise<T> {
    let over = false
    const end = (): void => void (over = true)
    work.then(end, end)
    while (!over) {
      world.clock.advance(10)
      await turn()
    }
    return work
  }

  it('and succeeds on retry loses no replica, in a read or a verification', async () => {
    const { world, disk, told } = await open()
    times = 1
    expect(await during(world, get(disk, 1))).to.deep.equal(content(1, large))
    times = 1
    expect(await during(world, disk.verify(1))).to.equal('intact')
    expect(told).to.deep.equal([])
    expect(disk.status().speed.errors).to.be.greaterThan(0)
    await disk.close()
  })

  it('and keeps failing quarantines the chunk', async () => {
    const { world, disk, told } = await open()
    times = 100
    expect(await during(world, codeOf(get(disk, 1)))).to.equal('CORRUPT')
    expect(told).to.deep.equal([1])
    times = 0
    await disk.close()
  })
})

/** Closing a disk: the mark that closes its log, and a stop while LevelDB hangs. */

import { expect } from 'chai'
import { StoreError } from '../../../src/model/errors.ts'
import type { ExtentFile } from '../../../src/ports/extents.ts'
import { openDisk } from '../../../src/storage/engine/open.ts'
import { content, DiskWorld, put } from '../../support/disk/world.ts'
import { codeOf } from '../../support/outcomes.ts'

const small = content(1, 500)

describe('closing', () => {
  it('on a full filesystem, the closing mark is written once there is free space', async () => {
    const world = new DiskWorld()
    let full = false
    let written = 0
    const wrap = (file: ExtentFile): ExtentFile => ({
      ...file,
      write: (bytes, offset) => {
        if (full) return Promise.reject(new StoreError('NO_SPACE', 'ENOSPC: no space left on device'))
        written++
        return file.write(bytes, offset)
      },
    })
    const { deps } = world
    const extents = {
      ...deps.extents,
      open: async (number: number) => wrap(await deps.extents.open(number)),
      create: async (number: number, size: number) => wrap(await deps.extents.create(number, size)),
    }
    const disk = await openDisk({ ...deps, extents }, world.options)
    await put(disk, 1, small)
    full = true
    await world.pass(1500)
    full = false
    const before = written
    await world.pass(1500)
    expect(written).equal(before + 1)
    await world.pass(3000)
    expect(written).equal(before + 1)
    await disk.close()
  })

  for (const failed of [false, true]) {
    it(`a disk that is ${failed ? 'failed' : 'healthy'} closes although LevelDB hangs`, async () => {
      const world = new DiskWorld()
      const kv = {
        open: async (name: string) => ({ ...(await world.kv.open(name)), close: () => new Promise<void>(() => {}) }),
        destroy: (name: string) => world.kv.destroy(name),
      }
      const underWay = new Set<object>()
      const disk = await openDisk({ ...world.deps, kv, underWay }, world.options)
      await put(disk, 1, small)
      world.faults.failSync = failed
      expect(await codeOf(put(disk, 2, small))).equal(failed ? 'DISK_FAILED' : 'none')
      let ended = false
      const closing = disk.close().then(() => (ended = true))
      await world.pass(100_000)
      expect(ended).equal(false)
      await world.pass(30_000)
      await closing
      expect(underWay.size).equal(1)
    })
  }
})

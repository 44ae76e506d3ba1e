/** A gateway's access to the files of a storage node. */

import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { expect } from 'chai'
import { extentPathOf } from '../../../src/drivers/fs/extent-names.ts'
import { NodeLocalDisks } from '../../../src/drivers/fs/local-disks.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('local disks', () => {
  const path = temporaryDirectory()
  let clock: ManualClock
  let disks: NodeLocalDisks

  const read = (extent: number, length: number, diskId = 'a') =>
    disks.read({ diskId, extent, offset: 2, cold: false }, 1, length).then(
      (bytes) => Buffer.from(bytes).toString(),
      (error: NodeJS.ErrnoException) => error.code,
    )

  function addDisk(diskId: string, nodeId: string) {
    mkdirSync(path(diskId))
    writeFileSync(path(diskId, 'identity'), JSON.stringify({ diskId, nodeId }))
    writeFileSync(extentPathOf(path(diskId), 1, 'log'), '0123456789')
  }

  beforeEach(async () => {
    addDisk('a', 's1')
    clock = new ManualClock()
    disks = new NodeLocalDisks([path('a'), path('b')], (bytes) => JSON.parse(Buffer.from(bytes).toString()), clock)
    await until('the disk is known', () => disks.has('s1'))
  })

  afterEach(() => disks.close())

  it('read whole ranges of the given disks only', async () => {
    addDisk('c', 's1')
    expect([await read(1, 4), await read(1, 8), await read(2, 4), await read(1, 4, 'c')]).to.deep.equal([
      '3456',
      'IO',
      'ENOENT',
      'NOT_FOUND',
    ])
  })

  it('find a disk that appears after the start', async () => {
    expect(disks.has('s2')).to.equal(false)
    addDisk('b', 's2')
    clock.advance(1000)
    await until('the new disk is known', () => disks.has('s2'))
  })

  it('close an unused file, so that a deleted extent frees its space', async () => {
    await read(1, 4)
    rmSync(extentPathOf(path('a'), 1, 'log'))
    expect(await read(1, 4)).to.equal('3456')
    clock.advance(1000)
    expect(await read(1, 4)).to.equal('ENOENT')
  })

  requires('mkfifo').it('do not count as local while a read hangs', async () => {
    const fifo = extentPathOf(path('a'), 2, 'log')
    execFileSync('mkfifo', [fifo])
    const hung = read(2, 4)
    clock.advance(1000)
    const wasLocal = disks.has('s1')
    await (await open(fifo, 'w')).close()
    await hung
    expect([wasLocal, disks.has('s1')]).to.deep.equal([false, true])
  })
})

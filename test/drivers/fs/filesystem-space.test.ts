/** Block counts are multiplied by the right unit. */

import { execFileSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import { expect } from 'chai'
import { filesystemSpace } from '../../../src/drivers/fs/filesystem-space.ts'

describe('the space of a filesystem', () => {
  /** As virtiofs reports it: `bsize` is a transfer size. */
  const counts = { bsize: 1024 * 1024, blocks: 1000, bfree: 300, bavail: 200 }

  it('is counted in frsize where Node reports it', async () => {
    const space = await filesystemSpace(tmpdir(), async () => ({ ...counts, frsize: 512 }))
    expect(space).to.deep.equal({ free: 200 * 512, total: 900 * 512 })
  })

  it('is counted in frsize where Node reports only bsize', async () => {
    const frsize = Number(execFileSync('stat', ['-f', '-c', '%S', tmpdir()], { encoding: 'utf8' }))
    const space = await filesystemSpace(tmpdir(), async () => counts)
    expect(space).to.deep.equal({ free: 200 * frsize, total: 900 * frsize })
  })
})

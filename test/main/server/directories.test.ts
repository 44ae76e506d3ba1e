/** The checks of the data directory and the disks of `holdfast server`. */

import { mkdirSync, symlinkSync } from 'node:fs'
import { expect } from 'chai'
import { createDisksEnv } from '../../../src/main/node/disks/disk-paths.ts'
import { missingMount } from '../../../src/main/node/disks/mounts.ts'
import { inspectDisks } from '../../../src/server/start/inspect-disks.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('the directories of holdfast server', () => {
  const path = temporaryDirectory()

  it('refuses disks that overlap, and a data directory in a disk', async () => {
    mkdirSync(path('a'))
    symlinkSync(path('a'), path('link'))
    const env = await createDisksEnv()
    const failureOf = (dir: string, ...disks: string[]): Promise<unknown> =>
      inspectDisks(env, { dir, disks }).catch((error: Error) => error.message)
    expect(await failureOf(path('data'), path('a'), path('link'))).to.include('overlap')
    expect(await failureOf(path('link', 'data'), path('a'))).to.include('is in the disk')
  })

  it('finds a filesystem of fstab that is not mounted', async () => {
    const fstab = '# /disks/x\nUUID=1 / ext4\nUUID=2 /disks/a/ xfs\nUUID=3 /disks/my\\040b xfs\n/swap none swap\n'
    const mounts = '/dev/a / ext4\n/dev/b /disks/a xfs\n'
    const missing = (at: string, mounted = mounts): Promise<unknown> =>
      missingMount(at, fstab, mounted, async (same) => same)
    expect(await missing('/disks/my b/holdfast')).to.equal('/disks/my b')
    expect(await missing('/disks/a', '/dev/a / ext4\n/dev/c /disks xfs\n')).to.equal('/disks/a')
    for (const at of ['/disks/a/holdfast', '/disks/my bb', '/disks/x']) expect(await missing(at)).to.equal(undefined)
  })
})

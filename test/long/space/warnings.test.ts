/** Warnings of low space on a real server, whose filesystems another program fills. */

import { execFileSync } from 'node:child_process'
import { mkdirSync, rmSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { loopFilesystems, mountLoopFilesystem } from '../../support/disk/loop-filesystem.ts'
import { requires } from '../../support/requires.ts'
import { untilFinding } from '../../support/server/findings.ts'
import { contentOf, expectStored, testMachines } from '../../support/server/machines.ts'

describe('holdfast server: low space', () => {
  const machine = testMachines()

  requires(...loopFilesystems).it('warns of data and metadata space while puts still work', async () => {
    const alpha = machine('alpha')
    const paths = [machine.path('alpha'), machine.path('drive')]
    for (const path of paths) mkdirSync(path)
    const mounted = paths.map((path) => mountLoopFilesystem(path, 'xfs', '60G'))
    try {
      await alpha.start(['--init', '--disk', machine.path('drive/disk')], {
        HOLDFAST_SPACE_WARNING: '5GiB',
        HOLDFAST_BUCKETS: 'photos',
      })
      await alpha.untilHealthy(1)
      for (const path of paths) {
        const { bavail, bsize } = statfsSync(path)
        execFileSync('fallocate', ['-l', String(bavail * bsize - 2.5 * 2 ** 30), join(path, 'other')])
      }
      expect(await untilFinding(alpha, 'SPACE_LOW')).to.match(/alpha:.*drive.* free of 60 GiB/)
      expect(await untilFinding(alpha, 'META_FILLING_UP')).to.match(/machine alpha has 2.\d GiB free of 60 GiB/)
      expect((await alpha.s3('PUT', '/photos/a0', contentOf('a0'))).status).to.equal(200)
      for (const path of paths) rmSync(join(path, 'other'))
      await alpha.untilHealthy(1)
      await expectStored(alpha, 'photos', ['a0'])
    } finally {
      await alpha.stop()
      for (const filesystem of mounted) await filesystem.remove()
    }
  })
})

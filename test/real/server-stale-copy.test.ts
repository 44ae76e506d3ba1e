/** One server whose system disk was reverted, with no journal or backup to catch up from. The tests run in order. */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { backupFolderName } from '../../src/server/backups/names.ts'
import { followAdvice } from '../support/server/advice.ts'
import { expectStored, testMachines } from '../support/server/machines.ts'
import { copyAside, putPhotos, untilHeld } from '../support/server/stale-copies.ts'

describe('holdfast server on an old copy of its data directory', () => {
  const machine = testMachines()
  let keys: string[]
  let putNewestBack: () => void

  it('deletes nothing, and names the disk', async () => {
    const a = machine('a')
    await a.start(['--init'])
    await a.stop()
    const revert = copyAside(a.dir)
    await a.start()
    keys = await putPhotos(a, 'new', 20)
    await a.stop()
    putNewestBack = copyAside(a.dir)
    revert()
    rmSync(join(a.disk, backupFolderName), { recursive: true })
    await a.start()
    await untilHeld(a, { kind: 'disk' }, 20)
    const evidence = `disk ${a.disk} of machine a shows changes up to 20`
    const { stdout } = await a.cli('status')
    expect(stdout).to.include(evidence)
    expect((await a.cli('doctor')).stdout).to.include(evidence)
    expect(await followAdvice(a, stdout, { only: 'deletes' })).to.include(evidence)
    expect((await a.cli('deletes resume')).stderr)
      .to.include(evidence)
      .and.include('gives up those changes')
  })

  it('has every object once the newest directory is back, and gives up the other history on request', async () => {
    const a = machine('a')
    await a.stop()
    putNewestBack()
    await a.start()
    await expectStored(a, 'photos', keys)
    await untilHeld(a, { kind: 'disk' })
    expect(await a.ok('deletes resume --yes')).to.include('Given up:')
    await a.untilHealthy(1)
    await a.ok('fsck --deep')
  })
})

/** test/long/disks/server-damaged-files.test.ts damages every other kind of file. */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { damagesOf, filesOf, oneOfEachKind } from '../support/disk/file-damage.ts'
import { expectOnlyLost, startFilled } from '../support/server/damaged-disk.ts'
import { testMachines } from '../support/server/machines.ts'

describe('real processes: the only disk of a killed server', () => {
  const machine = testMachines()

  it('loses nothing to flipped bits in its last group headers, a log cleaner and a lost identity file', async () => {
    const one = machine('one')
    await startFilled(one)
    await one.kill()
    const flips = oneOfEachKind(damagesOf(one.disk, 1)).filter(({ kind }) => kind.endsWith('group header'))
    expect(flips).to.have.length(2)
    for (const flip of flips) await flip.apply(one.disk)
    for (const file of filesOf(one.disk)) if (/\.log$|^identity$/.test(file)) rmSync(join(one.disk, file))
    await one.start()
    await expectOnlyLost(one, [])
  })
})

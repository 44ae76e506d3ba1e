/** One server whose data directory is reverted to a copy of cluster version 4 (docs/RULES.md, history rule 1). */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { backupFolderName } from '../../../src/server/backups/names.ts'
import { raiseVersion, untilBackedUp } from '../../compatibility/servers.ts'
import { cliPath, until } from '../../support/processes.ts'
import { release040 } from '../../support/released.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { expectStored, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { copyAside, putPhotos, untilHeld } from '../../support/server/stale-copies.ts'

describe('long: an old copy of cluster version 4', () => {
  const machine = testMachines()

  async function startCopied(one: TestMachine): Promise<() => void> {
    one.build = (await release040()).cli
    await one.start(['--init', '--backup-interval', '1s'])
    await one.stop()
    const revert = copyAside(one.dir)
    one.build = cliPath
    await one.start()
    return revert
  }

  it('names the newer backup, whose command brings the objects back', async () => {
    const a = machine('a')
    const revert = await startCopied(a)
    const keys = await putPhotos(a, 'new', 20)
    await untilBackedUp(a)
    await a.stop()
    revert()
    await a.start()
    await untilHeld(a, { kind: 'backup' }, 20)
    await followAdvice(a, await a.ok('deletes status'), { only: '--restore' })
    await a.start()
    await expectStored(a, 'photos', keys)
    await a.stop()
  })

  it('is held by the mark of an upgraded disk, and not again after the resume', async () => {
    const b = machine('b')
    const revert = await startCopied(b)
    await raiseVersion(b)
    await putPhotos(b, 'new', 20)
    await b.stop()
    revert()
    rmSync(join(b.disk, backupFolderName), { recursive: true })
    await b.start()
    await untilHeld(b, { kind: 'disk' }, 20)
    await until('deletes resume', () => b.ok('deletes resume --yes'))
    await b.stop()
    await b.start()
    await b.untilHealthy(1)
  })
})

/** A disk of 0.4.0 gets its digests after the upgrade, and then restarts without a full report. The tests run in order. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { raiseVersion } from '../../compatibility/servers.ts'
import { cliPath, until } from '../../support/processes.ts'
import { release040 } from '../../support/released.ts'
import { testMachines } from '../../support/server/machines.ts'
import { fill } from '../../support/server/restarts.ts'

describe('the digests of a server from 0.4.0', () => {
  const machine = testMachines()

  /** Starts the server, and resolves to what the leader logs about its first comparison. */
  async function start(): Promise<unknown> {
    const one = machine('one')
    const logs = join(one.dir, 'logs')
    const reports = (): string[] =>
      readdirSync(logs)
        .flatMap((name) => readFileSync(join(logs, name), 'utf8').split('\n'))
        .filter((line) => line.includes('"disk reconciled"'))
    const before = reports()
    await one.start()
    await one.untilHealthy(1)
    return until('the comparison is logged', () => JSON.parse(reports().find((line) => !before.includes(line)) ?? ''))
  }

  it('are not used before the upgrade', async () => {
    const one = machine('one')
    one.build = (await release040()).cli
    await one.start(['--init'])
    await fill(one, 2000)
    await one.kill()
    one.build = cliPath
    expect(await start()).to.include({ full: true, listed: 0 })
  })

  it('are built despite a kill right after the upgrade, and serve a clean restart', async () => {
    const one = machine('one')
    await raiseVersion(one)
    await one.kill()
    await one.start()
    await until('a restart needs no full report', async () => {
      await one.untilHealthy(1)
      await one.stop()
      return expect(await start()).to.include({ full: false, listed: 0 })
    })
  })

  it('serve a restart after puts, scattered deletes and a kill', async () => {
    const one = machine('one')
    await one.withStore(async (store) => {
      for (let i = 0; i < 2000; i += 40) {
        await store.delete('filled', `key-${i}`)
        await store.put('filled', `new-${i}`, 'more text')
      }
    })
    await one.kill()
    expect(await start()).to.include({ full: false, listed: 0 })
    await one.ok('fsck --deep')
  })
})

/** A real cluster on one machine restarts with a wrong clock, and the operator uses `holdfast clock`. */

import { expect } from 'chai'
import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ClockStatus } from '../../../src/main/index.ts'
import { TestCluster } from '../../support/cluster.ts'
import { faketimeEnv, faketimeLibrary } from '../../support/history/nemesis.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const dayMs = 86_400_000

requires({ faketime: faketimeLibrary !== undefined }).describe('a machine with a wrong clock', () => {
  let directory: string
  let cluster: TestCluster
  const setClock = (offset: string): void => {
    writeFileSync(join(directory, 'next'), `${offset}\n`)
    renameSync(join(directory, 'next'), join(directory, 'clock'))
  }
  const clocks = (): Promise<ClockStatus> => cluster.json(['clock', 'status'])

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'holdfast-clock-'))
    setClock('+0')
    const env = faketimeEnv(faketimeLibrary ?? '', join(directory, 'clock'))
    cluster = await TestCluster.start({ meta: 1, storage: 1, disks: 3, env })
  })

  after(async () => {
    await cluster.stop()
    rmSync(directory, { recursive: true })
  })

  it('keeps objects and locks until the operator confirms the time', async () => {
    const store = await cluster.connect()
    const lifecycle = [{ id: 'old', enabled: true, filter: {}, expireDays: 90 }]
    await store.buckets.create('vault', { config: { versioning: 'Enabled', objectLock: {} } })
    await store.buckets.configure('vault', { lifecycle })
    const retention = { mode: 'COMPLIANCE', untilMs: Date.now() + 30 * dayMs } as const
    const { versionId } = await store.put('vault', 'a', 'kept', { retention })
    await store.close()
    const remove = ['rm', 'vault/a', '--version-id', String(versionId)]

    await cluster.kill('m1')
    setClock('+365d')
    cluster.startNode('m1')
    await cluster.untilUp()
    expect((await cluster.run(['status'])).stdout).to.include('holdfast clock confirm')
    expect((await cluster.run(remove)).stderr).to.include('under a retention')
    expect((await cluster.run(['clock', 'confirm'])).stderr).to.include('add --yes')

    setClock('+0')
    await until('the hold has ended', async () => (await clocks()).problem === null)
    expect((await clocks()).timeMs).to.be.closeTo(Date.now(), 60_000)
    expect(await cluster.ok(['cat', 'vault/a'])).to.equal('kept')

    setClock('+365d')
    await until('all clocks agree', async () => (await cluster.run(['clock', 'confirm', '--yes'])).code === 0)
    await until('the object has expired', async () => (await cluster.run(['stat', 'vault/a'])).code !== 0)
    await cluster.ok(remove)
  })
})

/** A `holdfast server` machine whose data directory is on a drive that hangs, fills up or fails (docs/RULES.md, rule 30). */

import { execFileSync } from 'node:child_process'
import { rmSync, statfsSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { ballastName } from '../../../src/server/disks/directory-ballast.ts'
import { type LoopFilesystem, loopFilesystems, mountLoopFilesystem } from '../../support/disk/loop-filesystem.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { contentOf, expectStored, type TestMachine, testMachines } from '../../support/server/machines.ts'

describe('holdfast server: the drive of a meta member', () => {
  let drive: LoopFilesystem
  requires(...loopFilesystems)
  afterEach(() => drive?.thaw())
  after(async () => {
    await machine('a').stop()
    await drive?.remove()
  })
  const machine = testMachines()
  const keys: string[] = []

  const statusAt = (one: TestMachine) => one.withStore((store) => store.admin.status({ timeoutMs: 5000 }))
  const readiness = async ({ host, port }: TestMachine): Promise<number> =>
    (await fetch(`http://${host}:${port + 1000}/readyz`, { signal: AbortSignal.timeout(5000) })).status
  const untilNamed = (at: TestMachine, text: RegExp) =>
    until('the member is named', async () => {
      const status = await statusAt(at)
      expect(status.codes.map(({ summary }) => summary).join('\n')).to.match(text)
      expect(status.tolerance?.machines).to.equal(0)
      return status
    })
  const hangs = /on machine a cannot append to its log, because the drive of its data directory hangs/

  async function put(through: TestMachine): Promise<void> {
    const key = `key-${keys.length}`
    expect((await through.s3('PUT', `/pets/${key}`, contentOf(key))).status).to.equal(200)
    keys.push(key)
    await expectStored(through, 'pets', keys)
  }

  it('reports the only member while its drive hangs right after a write', async () => {
    const a = machine('a')
    drive = mountLoopFilesystem(a.dir, 'xfs', '2G')
    await a.start(['--init'])
    await a.s3('PUT', '/pets')
    await put(a)
    drive.freeze()
    await untilNamed(a, hangs)
    expect((await a.cli('status')).stdout).to.match(hangs)
    expect(await readiness(a)).to.equal(503)
    drive.thaw()
    await a.untilHealthy(1)
    await put(a)
  })

  it('moves leadership off an idle leader whose drive hangs', async () => {
    const [a, b, c] = [machine('a'), machine('b'), machine('c')]
    for (const one of [b, c]) await one.start(a.joinFlags())
    await a.untilHealthy(3)
    drive.freeze()
    await until('another machine leads', async () => {
      const { meta } = await untilNamed(b, hangs)
      return meta.find(({ role }) => role === 'leader')?.machine !== 'a'
    })
    await put(b)
    drive.thaw()
    await b.untilHealthy(3)
  })

  it('refuses the maintenance of another machine from the moment that the drive of a follower hangs', async () => {
    const [a, b] = [machine('a'), machine('b')]
    drive.freeze()
    const refused = await b.cli('machine maintain c')
    expect(refused.stderr).to.match(/the cluster would stop.* on machine a does not count/)
    await untilNamed(b, hangs)
    expect(await readiness(a)).to.equal(503)
    await put(b)
    drive.thaw()
    await b.untilHealthy(3)
    expect(await readiness(a)).to.equal(200)
    await b.ok('machine maintain c')
    await b.ok('machine activate c')
  })

  it('does not count a member until its full drive has space again', async () => {
    const b = machine('b')
    const filler = join(drive.path, 'filler')
    writeFileSync(filler, '')
    try {
      // The member can append for as long as the server releases ballast, so the filler takes that space too.
      await until('the ballast is down to the part for the next start', () => {
        const ballastBytes = statSync(join(drive.path, ballastName)).size
        const { bavail, bsize } = statfsSync(drive.path)
        const moreBytes = bavail * bsize - 500_000
        if (moreBytes > 0) execFileSync('fallocate', ['-o', `${statSync(filler).size}`, '-l', `${moreBytes}`, filler])
        return ballastBytes <= 8 * 2 ** 20
      })
      await untilNamed(b, /on machine a .*(is full|has space)/)
      expect((await b.cli('machine maintain c')).stderr).to.include('the cluster would stop')
    } finally {
      rmSync(filler)
      // The next test shuts the filesystem down, which would undo a delete that is not yet in its journal.
      execFileSync('sync', ['--file-system', drive.path])
    }
    await b.untilHealthy(3)
    await put(b)
  })

  it('does not count a member whose filesystem has failed, until it is mounted and restarted', async () => {
    const [a, b] = [machine('a'), machine('b')]
    drive.shutDown()
    await untilNamed(b, /on machine a .*the drive of its data directory/)
    expect((await b.cli('machine maintain c')).stderr).to.include('the cluster would stop')
    await put(b)
    await a.stop()
    drive.unmount()
    drive.mount()
    await a.start()
    await b.untilHealthy(3)
    await put(a)
  })
})

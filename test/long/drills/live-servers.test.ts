/** Live drills on three machines of `holdfast server` with default settings (docs/operating/drills.md, "Safety"). */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { serverScenarios } from '../../../src/drills/live/server-scenarios.ts'
import { readAdminKey, securityFiles } from '../../../src/main/local/security-files.ts'
import { aBrowser, checkPage } from '../../support/browser.ts'
import { ConsoleUser } from '../../support/console-user.ts'
import { type Running, spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { passDrill, quickDrill, untilDrillable } from '../../support/server/drills.ts'
import { childrenOf, contentOf, expectStored, isAlive, testMachines } from '../../support/server/machines.ts'

function isPaused(pid: number): boolean {
  return readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') T ')
}

describe('live drills on servers', function () {
  this.timeout(300_000)
  const machine = testMachines()
  const storagePid = (name: string): number => machine(name).file.storage[0]!.pid

  /** Resolves when the drill has paused the storage node of machine a. */
  async function pauseA(): Promise<Running> {
    await untilDrillable(machine('a'))
    const drill = spawnCli(`drill pause-node ${quickDrill} --seed 0 --dir ${machine('a').dir}`.split(' '))
    await until('the node is paused', () => isPaused(storagePid('a')))
    return drill
  }

  before(async () => {
    const a = machine('a')
    await a.start(['--init', '--zone', 'a'], { HOLDFAST_BUCKETS: 'photos' })
    for (const name of ['b', 'c']) await machine(name).start([...a.joinFlags(), '--zone', name])
    await a.untilHealthy(3)
    expect((await a.s3('PUT', '/photos/k0', contentOf('k0'))).status).to.equal(200)
  })

  afterEach(async () => {
    await machine('a').untilHealthy(3)
    await expectStored(machine('a'), 'photos', ['k0'])
  })

  for (const { name } of serverScenarios) {
    it(`passes ${name}`, async () => {
      const { timeline, volume } = await passDrill(machine('a'), name)
      expect(timeline[3]?.atMs, JSON.stringify(timeline)).to.be.above(0)
      if (!name.startsWith('lose-machine')) return
      expect(volume?.flushes).to.be.above(1)
      expect(volume?.verifiedSectors).to.be.above(16_000)
      expect(await machine('a').ok('volume ls')).to.include('no volumes')
    })
  }

  it('refuses a second drill, and stops the first on request', async () => {
    const drill = await pauseA()
    expect(await machine('b').ok('status --json')).to.include('DRILL_RUNNING')
    const second = await machine('b').cli(`drill kill-meta-leader ${quickDrill}`)
    expect(second.code, second.stderr).to.equal(4)
    expect(await followAdvice(machine('b'), second.stderr)).to.include('stopped pause-node')
    expect(isPaused(storagePid('a'))).to.equal(false)
    const { code, stderr } = await drill.ended
    expect(code, stderr).to.equal(1)
    expect(stderr).to.include('the cluster has ended the drill')
    expect(await machine('a').ok('ls')).not.to.include('holdfast-drill-')
  })

  it('refuses a fault that it cannot afford, whatever the client has checked', async () => {
    await untilDrillable(machine('a'))
    await machine('a').withStore(async ({ admin }) => {
      const session = await admin.drills.begin('by-hand')
      const pause = (storage: string[], meta: string[] = []): Promise<string> =>
        session.inject('pause', { storage, meta }).then(() => 'done', String)
      expect(await pause([], ['a', 'b'])).to.include('not a majority')
      expect(await pause(['a', 'b'])).to.include('too few')
      expect(await pause(['nobody'])).to.include('no "holdfast server" runs')
      expect(await pause(['a'])).to.equal('done')
      expect(await pause(['b'])).to.match(/has not ended yet|degraded/)
      await admin.drills.stop()
      expect(await pause(['b'])).to.include('has ended the drill')
    })
  })

  it('ends a fault by itself when the drill and the other machines have died', async () => {
    const drill = await pauseA()
    drill.child.kill('SIGKILL')
    await Promise.all([machine('b').kill(), machine('c').kill()])
    await until('the node resumes', () => !isPaused(storagePid('a')), 40_000)
    await Promise.all([machine('b').start(), machine('c').start()])
    expect(await machine('a').ok('ls')).to.include('holdfast-drill-')
    await passDrill(machine('a'), 'kill-gateway')
  })

  it('leaves no paused process when the supervisor is killed', async () => {
    const drill = await pauseA()
    const children = childrenOf(machine('a').running.pid)
    machine('a').running.child.kill('SIGKILL')
    await until('its children have ended', () => !children.some(isAlive))
    await machine('a').start()
    await machine('a').ok('drill stop')
    await drill.ended
  })

  requires(aBrowser).it('runs a drill from the console of the machine that it hits', async () => {
    const { meta } = await untilDrillable(machine('a'))
    const leader = machine(meta.find(({ role }) => role === 'leader')!.id)
    const { accessKeyId, secretAccessKey } = readAdminKey(securityFiles(leader.dir).adminKey)!
    const user = new ConsoleUser()
    await user.open()
    try {
      await user.visit(`https://${leader.host}:${leader.port + 90}/#/drills`)
      await user.page.locator('[name=accessKeyId]').fill(accessKeyId)
      await user.page.locator('[type=password]').fill(secretAccessKey)
      await user.press('Log in')
      await checkPage(user.page, 'Live drills')
      await user.press('Run live: Lose a machine silently')
      await user.submit()
      await user.sees(`meta node ${leader.name}, gateway ${leader.name}`)
      await user.submit()
      user.page.setDefaultTimeout(240_000)
      await user.sees('Save the report')
      await user.sees('The last one, lose-machine-silently,')
      await checkPage(user.page, 'Live drills')
      expect(
        await user.page.evaluate(
          `fetch('/api/drill/report').then((one) => one.json()).then((one) => one.verified.lost)`,
        ),
      ).to.eql([])
    } finally {
      await user.opened.browser.close()
    }
  })
})

/** Servers whose clocks were wrong at their first start or at a later one. */

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { cliPath, spawnCli, until } from '../../support/processes.ts'
import { release040 } from '../../support/released.ts'
import { requires } from '../../support/requires.ts'
import { needsFaketime, setClock, untilServing } from '../../support/server/clocks.ts'
import { type TestMachine, testMachines, untilReady } from '../../support/server/machines.ts'

const single = ['--init', '--single']

function caOf({ dir }: TestMachine): string {
  return readFileSync(join(dir, 'security/certs/ca.pem'), 'utf8')
}

requires(needsFaketime).describe('long: a single server whose clock was wrong', () => {
  const machine = testMachines()
  const clock = (offset: string): Record<string, string> => setClock(machine.path('clock'), offset)

  for (const offset of ['+20y', '-20y']) {
    it(`keeps its CA file after an --init at ${offset}, and follows a correction while it runs`, async () => {
      const [one, keys] = [machine(`init${offset.replace('+', '')}`), []]
      await one.start(single, clock(offset))
      const ca = caOf(one)
      clock('+0')
      await untilServing(one, keys)
      await one.stop()
      await one.startAsUnit()
      await untilServing(one, keys)
      await one.ok(offset === '+20y' ? 'clock correct' : 'clock confirm --yes')
      await untilServing(one, keys)
      expect(caOf(one)).to.equal(ca)
      await one.stop()
    })

    it(`renews a CA that release 0.4.0 made at ${offset}`, async () => {
      const one = machine(`old${offset.replace('+', '')}`)
      one.build = (await release040()).cli
      await one.start(single, clock(offset))
      await one.stop()
      await one.startAsUnit()
      await untilServing(one, [])
      await one.ok('ls photos')
      await one.stop()
    })
  }

  it('serves clients with the first CA file after restarts outside the period of that CA', async () => {
    const [one, keys] = [machine('restarted'), []]
    one.build = (await release040()).cli
    await one.start(single, clock('+0'))
    one.build = cliPath
    writeFileSync(machine.path('first-ca.pem'), caOf(one))
    for (const offset of ['+20y', '-20y']) {
      await one.stop()
      await one.start(single, clock(offset))
      await one.stop()
      await one.startAsUnit()
      await untilServing(one, keys)
      await one.ok(`ls photos --ca ${machine.path('first-ca.pem')}`)
    }
    await one.stop()
  })

  it('is restored while cluster time is ahead, and then starts with a clock from before the restore', async () => {
    const [one, keys] = [machine('restored'), []]
    await one.start(single, clock('+400d'))
    await one.stop()
    await one.startAsUnit()
    await untilServing(one, keys)
    await one.stop()
    rmSync(join(one.dir, 'meta'), { recursive: true })
    const { code, stderr } = await one.spawn(['--restore']).ended
    expect(code, stderr).to.equal(0)
    await one.start(single, clock('-2d'))
    await one.stop()
    await one.startAsUnit()
    await untilServing(one, keys)
  })
})

for (const isOld of [false, true]) {
  const maker = isOld ? 'release 0.4.0' : 'this build'
  requires(needsFaketime).describe(`long: machines that ${maker} set up 400 days ahead`, () => {
    const machine = testMachines()
    const clock = (offset: string): Record<string, string> => setClock(machine.path('clock'), offset)
    const keys: string[] = []

    it(`serve after a correction ${isOld ? 'and a restart' : 'while they run'}, also one that is no member`, async () => {
      const [a, all, env] = [machine('a'), ['a', 'b', 'c', 'd'].map(machine), clock('+400d')]
      const build = isOld ? (await release040()).cli : cliPath
      for (const one of all) {
        one.build = build
        await one.start(one === a ? ['--init'] : a.joinFlags(), env)
      }
      expect((await spawnCli(['ls', '--dir', a.dir], { env }).ended).stdout).to.include('photos')
      if (isOld) {
        await Promise.all(all.map((one) => one.stop()))
        await Promise.all(all.map((one) => one.startAsUnit()))
      } else clock('+0')
      for (const one of all) await untilServing(one, keys)
    })

    it('take back a member that was restarted 5 years ahead', async () => {
      const b = machine('b')
      await b.stop()
      const running = b.adopt(spawnCli(['server', '--data', b.dir], { env: setClock(machine.path('b-clock'), '+5y') }))
      await until('it misses the others', () => running.output().includes('no leader answers'))
      setClock(machine.path('b-clock'), '+0')
      await untilReady(running)
      await untilServing(b, keys)
    })

    it('admit a machine with the first token', async () => {
      await machine('e').start(machine('a').joinFlags())
      await untilServing(machine('e'), keys)
    })
  })
}

requires(needsFaketime).describe('long: the only machine, whose cluster time stays ahead', () => {
  const machine = testMachines()

  it('admits a machine whose clock is right', async () => {
    const [a, b] = [machine('a'), machine('b')]
    await a.start(['--init'], setClock(machine.path('clock'), '+2h'))
    await a.stop()
    await a.startAsUnit()
    await b.start(a.joinFlags())
    await untilServing(b, [])
  })
})

/** Damage to the files in DIR/security of a real server. test/server/enrollment flips more bits. */

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { spawnCli } from '../../support/processes.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { damageFile, damages, filesBelow, putMore } from '../../support/server/file-damage.ts'
import { expectStored, type TestMachine, testMachines } from '../../support/server/machines.ts'

const presets = { HOLDFAST_BUCKETS: 'photos' }

async function expectWorking(machine: TestMachine, keys: string[]): Promise<void> {
  await putMore(machine, keys, 1)
  await expectStored(machine, 'photos', keys)
  await machine.withStore((store) => store.admin.status())
}

async function removeAll(machine: TestMachine, pattern: RegExp): Promise<void> {
  await machine.stop()
  const dir = join(machine.dir, 'security')
  for (const name of filesBelow(dir)) if (pattern.test(name)) rmSync(join(dir, name))
}

async function refusalOf({ dir }: TestMachine): Promise<string> {
  return (await spawnCli(['server', '--data', dir]).ended).stderr
}

function repairsEachFile(machine: () => TestMachine, keys: string[]): void {
  for (const how of damages) {
    it(`starts with any one file ${how}`, async () => {
      const dir = join(machine().dir, 'security')
      const names = filesBelow(dir).sort()
      for (const name of names) {
        await machine().stop()
        damageFile(join(dir, name), how, 0.5)
        await machine().startAsUnit()
        await expectWorking(machine(), keys)
      }
      expect(filesBelow(dir)).to.include.members(names)
    })
  }
}

describe('long: a single server with damage in its security directory', () => {
  const machine = testMachines()
  const keys: string[] = []
  before(() => machine('one').start(['--init', '--single'], presets))
  repairsEachFile(() => machine('one'), keys)

  it('exports and rebuilds the current master key after a rotation, and not the retired one', async () => {
    const [one, path] = [machine('one'), join(machine('one').dir, 'security/master.key')]
    await one.ok(`master-key rotate ${machine.path('new.key')}`)
    await one.ok('master-key retire')
    await one.stop()
    await one.startAsUnit()
    const key = readFileSync(machine.path('new.key'), 'utf8')
    writeFileSync(path, `${key.startsWith('0') ? '1' : '0'}${key.slice(1)}`)
    expect(await one.ok('master-key export')).to.equal(key)
    await one.stop()
    await one.startAsUnit()
    expect(readFileSync(path, 'utf8')).to.equal(key)
    expect(readdirSync(one.disk, { recursive: true }).join()).not.to.include('master.key')
    await expectWorking(one, keys)
  })

  it('takes the exported master key when all copies are lost', async () => {
    const one = machine('one')
    await removeAll(one, /^master/)
    await followAdvice(one, await refusalOf(one), { fill: { FILE: machine.path('new.key') } })
    await expectWorking(one, keys)
  })

  it('enrolls again when all copies of its record are lost', async () => {
    const one = machine('one')
    await removeAll(one, /^machine\.copy/)
    damageFile(join(one.dir, 'security/machine.json'), 'emptied')
    await followAdvice(one, await refusalOf(one), { only: '--restore' })
    await one.stop()
    await one.startAsUnit()
    await expectWorking(one, keys)
  })
})

describe('long: one of three machines with damage in its security directory', () => {
  const machine = testMachines()
  const keys: string[] = []
  before(async () => {
    await machine('a').start(['--init'], presets)
    for (const name of ['b', 'c']) await machine(name).start(machine('a').joinFlags())
    await machine('a').untilHealthy(3)
  })
  afterEach(() => machine('a').untilHealthy(3))
  repairsEachFile(() => machine('c'), keys)

  it('gets the master key from the leader when all copies are lost', async () => {
    await removeAll(machine('c'), /^master/)
    await machine('c').startAsUnit()
    await expectWorking(machine('c'), keys)
  })

  it('joins again when all copies of its machine key are lost', async () => {
    const [a, c] = [machine('a'), machine('c')]
    await removeAll(c, /^(machine|certs.*)\.key$/)
    const fill = { HOST: `${a.host}:${a.port}`, FILE: join(a.dir, 'join-token') }
    await followAdvice(c, await refusalOf(c), { only: '--join', fill })
    await expectWorking(c, keys)
  })
})

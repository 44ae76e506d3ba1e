/** Damage to the files in DIR/security of a real server. test/server/enrollment flips more bits. */

import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { spawnCli, until } from '../../support/processes.ts'
import { adviceIn, followAdvice } from '../../support/server/advice.ts'
import { damageFile, damages, filesBelow, putMore } from '../../support/server/file-damage.ts'
import { expectStored, type TestMachine, testMachines, untilReady } from '../../support/server/machines.ts'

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

async function refusalOf(machine: TestMachine): Promise<string> {
  const running = machine.adopt(spawnCli(['server', '--data', machine.dir]))
  await until('the start is refused', () => running.child.exitCode !== null)
  return (await running.ended).stderr
}

function repairsEachFile(machine: () => TestMachine, keys: string[]): void {
  // Listed before any damage. A flipped master key can look like a key, so it is kept in a file that nothing needs.
  let names: string[]
  before(() => (names = filesBelow(join(machine().dir, 'security')).sort()))
  for (const how of damages) {
    it(`starts with any one file ${how}`, async () => {
      const dir = join(machine().dir, 'security')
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

describe('long: a server whose data directory is rolled back', () => {
  const machine = testMachines()

  async function rollBack(one: TestMachine, keys: string[], change: () => Promise<unknown>): Promise<void> {
    await one.stop()
    cpSync(one.dir, `${one.dir}.old`, { recursive: true })
    await change()
    await putMore(one, keys, 11)
    await one.stop()
    rmSync(one.dir, { recursive: true })
    cpSync(`${one.dir}.old`, one.dir, { recursive: true })
    one.adopt(spawnCli(['server', '--data', one.dir]))
  }

  it('asks for the master key of a later rotation', async () => {
    const [one, keys, file] = [machine('rotated'), [], machine.path('new.key')]
    await one.start(['--init', '--single'], presets)
    await rollBack(one, keys, () => one.start().then(() => one.ok(`master-key rotate ${file}`)))
    await untilReady(one.running)
    const advice = await until(
      'status names the journal',
      async () => adviceIn((await one.cli('status')).stdout, { only: '--restore' })[0],
    )
    expect(await followAdvice(one, `"${advice}"`).catch(String)).to.include('--master-key-file')
    await followAdvice(one, `"${advice} --master-key-file ${file}"`)
    await one.startAsUnit()
    await expectWorking(one, keys)
  })

  it('returns to the address from before a move', async () => {
    const [one, keys] = [machine('moved'), []]
    await one.start(['--init'], presets)
    await rollBack(one, keys, () => one.start(['--listen', machine('elsewhere').host]))
    await until('it has moved', () => one.running.output().includes('has moved') && one.file.s3 !== undefined)
    await expectWorking(one, keys)
  })
})

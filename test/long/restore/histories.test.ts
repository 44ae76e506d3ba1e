/** Restores in a cluster whose machines differ in what they remember. Each test begins with the same stopped cluster. */

import { cpSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { httpOf, isLive } from '../../../src/main/local/node-http.ts'
import { runCli, until } from '../../support/processes.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { putMore } from '../../support/server/file-damage.ts'
import { untilJournaled } from '../../support/server/journal.ts'
import { type TestMachine, testMachines, untilReady } from '../../support/server/machines.ts'
import {
  advisedWords,
  leaveOneBehind,
  loseMeta,
  newerHistory,
  succeeds,
  untilMembers,
  untilStored,
} from '../../support/server/restore.ts'

describe('long: restores while one machine is behind', () => {
  const machine = testMachines()
  let a: TestMachine, b: TestMachine, c: TestMachine
  let keys: string[]

  before(async () => {
    ;[a, b, c] = [machine('a'), machine('b'), machine('c')]
    keys = await leaveOneBehind(a, b, c)
    for (const { name } of [a, b, c]) cpSync(machine.path(name), machine.path(`${name}.copy`), { recursive: true })
  })

  beforeEach(async () => {
    await Promise.all([a, b, c].map((one) => one.stop()))
    for (const one of [a, b, c]) {
      one.erase()
      cpSync(machine.path(`${one.name}.copy`), machine.path(one.name), { recursive: true })
    }
  })

  async function expectWhole(): Promise<void> {
    for (const one of [a, b, c]) await untilStored(one, keys)
    await untilMembers(a, 3)
    await until('the held deletes are released', async () => (await a.cli('deletes resume --yes')).code === 0)
    await a.untilHealthy(3)
    await a.ok('fsck --deep')
  }

  /** Starts all machines without their metadata, and runs on c what it advises. */
  async function refusalOfC(): Promise<string> {
    loseMeta(a, b, c)
    for (const one of [a, b, c]) one.launch()
    for (const { host, port } of [a, b, c])
      await until('its storage node listens', () => isLive(httpOf(`${host}:${port + 10}`)))
    const { code, stderr } = await runCli(advisedWords(c.running.output(), '--restore'))
    expect(stderr).to.match(/machine [ab] have newer metadata/)
    expect([code === 0, existsSync(join(c.dir, 'meta'))]).to.eql([false, false])
    return stderr
  }

  it('refuses on that machine, and advises the one with the newest journal (history rule 9)', async () => {
    await succeeds(runCli(advisedWords(await refusalOfC(), '--restore --data')))
    await expectWhole()
  })

  it('takes the older backup if it is named (history rule 9)', async () => {
    await succeeds(runCli(advisedWords(await refusalOfC(), '--backup')))
    await untilStored(a, keys.slice(0, 2))
    expect((await a.s3('GET', `/photos/${keys.at(-1)}`)).status).to.equal(404)
  })

  it('moves to the newer history although a majority of the first restore starts before it', async () => {
    loseMeta(a, b)
    rmSync(c.dir, { recursive: true })
    await succeeds(c.spawn(['--restore', '--master-key-file', join(a.dir, 'security/master.key')]).ended)
    await Promise.all([a.start(), b.start(), c.start([])])
    await untilMembers(c, 3)
    const { name, words } = await newerHistory(c)
    await Promise.all([a, b, c].map((one) => one.stop()))
    await succeeds(runCli(words))
    await Promise.all([a, b, c].filter((one) => one.name !== name).map((one) => one.start()))
    await machine(name).start()
    await until('the first restore is named', async () =>
      (await a.cli('deletes status')).stdout.includes('did not choose'),
    )
    await expectWhole()
  })

  it('names the journal of a machine that does not become a member', async () => {
    loseMeta(a, b, c)
    await succeeds(c.spawn(['--restore']).ended)
    await Promise.all([a.start(), c.start()])
    const { name, words } = await newerHistory(c)
    expect(name).to.equal('a')
    await succeeds(runCli(words))
    await untilStored(a, keys)
    await until('the status advises no move back', async () => {
      const { stdout } = await a.cli('status')
      return stdout.includes('did not choose') && !stdout.includes('server --restore')
    })
  })

  it('stops a machine whose meta directory is newer than the restore, and continues from that', async () => {
    loseMeta(a, c)
    await succeeds(c.spawn(['--restore']).ended)
    await c.start()
    await followAdvice(b, (await b.launch().ended).stderr, { only: '--restore' })
    await Promise.all([b.start([]), a.start()])
    await expectWhole()
  })

  it('lets that machine follow the restore instead, and still names its changes', async () => {
    loseMeta(a, c)
    await succeeds(c.spawn(['--restore']).ended)
    await c.start()
    await followAdvice(b, (await b.launch().ended).stderr, { only: 'mv ' })
    await b.start()
    expect((await newerHistory(c)).name).to.equal('b')
  })

  it('moves a running majority that was rolled back to the history of the third machine', async () => {
    await Promise.all([a, b, c].map((one) => one.start()))
    const later = [...keys]
    await putMore(a, later, 5)
    await untilJournaled(c)
    await Promise.all([a, b, c].map((one) => one.stop()))
    for (const { name, dir, disk } of [a, b]) {
      for (const path of [dir, join(disk, 'meta-backups')]) rmSync(path, { recursive: true })
      cpSync(machine.path(`${name}.copy/data`), dir, { recursive: true })
    }
    await Promise.all([a.start(), b.start()])
    await c.start()
    await succeeds(runCli((await newerHistory(a)).words))
    await untilStored(a, later)
  })

  it('refuses to restore a backup of the history that is running', async () => {
    await Promise.all([a, b, c].map((one) => one.start()))
    await a.ok(`backup ${machine.path('manual.hfb')}`)
    const { stderr } = await runCli(['server', '--restore', '--backup', machine.path('manual.hfb'), '--data', b.dir])
    expect(stderr).to.include('is running')
    await a.untilHealthy(3)
  })

  it('restores from one surviving directory, and an older directory follows without being moved by hand', async () => {
    loseMeta(b)
    rmSync(join(a.disk, 'meta-backups'), { recursive: true })
    await succeeds(a.spawn(['--restore']).ended)
    await Promise.all([a, b, c].map((one) => untilReady(one.launch())))
    await expectWhole()
    expect((await runCli(['server', '--restore', '--data', a.dir])).stderr).to.include('needs no restore')
  })
})

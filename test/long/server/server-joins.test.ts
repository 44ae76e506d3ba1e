/** `holdfast server` with concurrent joins, kills during its set-up, and certificates that expire. */

import { X509Certificate } from 'node:crypto'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { faketimeEnv, faketimeLibrary } from '../../support/history/nemesis.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { expectStored, s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'

/** Starts the machine once for each path, and kills it as soon as that path exists. */
async function killAtEach(machine: TestMachine, flags: readonly string[], paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    const { child } = machine.launch(flags)
    while (!existsSync(join(machine.dir, path))) {
      expect(child.exitCode, machine.running.output()).to.equal(null)
      await new Promise((resolve) => setTimeout(resolve, 1))
    }
    await machine.kill()
  }
}

describe('long: holdfast server during its set-up', () => {
  const machine = testMachines()

  it('finishes an --init that was killed at each step', async () => {
    const steps = ['server.json', 'security/master.key', 'meta', 'join-token', 'security/machine.json', 'cluster.json']
    await killAtEach(machine('a'), ['--init'], steps)
    await machine('a').start()
    await machine('a').untilHealthy(1)
  })

  it('finishes a join that was killed at each step, with a token for one use (server rule 5)', async () => {
    const [a, b] = [machine('a'), machine('b')]
    writeFileSync(machine.path('once'), await a.ok('token create --uses 1'))
    const steps = ['security', 'security/certs', 'security/machine.json', 'cluster.json', 'meta']
    await killAtEach(b, a.joinFlags(machine.path('once')), steps)
    await b.start()
    await a.untilHealthy(2)
  })

  it('admits five machines at once, and gives the master key only to members (server rule 4)', async () => {
    const a = machine('a')
    writeFileSync(machine.path('storage'), await a.ok('token create --role storage'))
    const [servers, stores] = [['c', 'd'].map(machine), ['e', 'f', 'g'].map(machine)]
    await Promise.all([
      ...servers.map((one) => one.start(a.joinFlags())),
      ...stores.map((one) => one.start(a.joinFlags(machine.path('storage')))),
    ])
    await a.untilHealthy(3, 7)
    const has = (path: string) => (one: TestMachine) => existsSync(join(one.dir, 'security', path))
    expect(servers.filter(has('master.key'))).to.have.length(1)
    expect([...stores.filter(has('master.key')), ...stores.filter(has('admin-key.json'))]).to.eql([])
    expect(stores.map(({ file }) => file.s3)).to.eql([undefined, undefined, undefined])
  })

  requires({ faketime: faketimeLibrary !== undefined }).it('refuses a machine whose clock is wrong', async () => {
    for (const offset of ['-2h', '+2h']) {
      writeFileSync(machine.path('clock'), `${offset}\n`)
      const env = faketimeEnv(faketimeLibrary ?? '', machine.path('clock'))
      expect(await machine('h').refusal(machine('a').joinFlags(), env)).to.include('clock')
    }
  })

  it('refuses an advertised address that does not lead to the machine (server rule 11)', async () => {
    const { host } = machine('absent')
    expect(await machine('h').refusal([...machine('a').joinFlags(), '--advertise', host])).to.include(host)
  })

  it('refuses a disk or a data directory of another cluster', async () => {
    const [a, other, g] = [machine('a'), machine('other'), machine('g')]
    await other.start(['--init', '--single'])
    await other.s3('PUT', '/photos')
    const keys = await s3Load(other, 'photos').stop()
    await Promise.all([other.stop(), g.stop()])
    expect(await machine('h').refusal([...a.joinFlags(), '--disk', other.disk])).to.match(/(another|different) cluster/)
    const foreignDisk = await g.refusal(['--disk', g.disk, other.disk])
    expect(foreignDisk).to.include(`${other.disk} belongs to another cluster`)
    await followAdvice(g, foreignDisk)
    const foreignToken = await other.refusal(a.joinFlags())
    expect(foreignToken).to.include('another cluster than the token')
    await followAdvice(other, foreignToken)
    await expectStored(other, 'photos', keys)
    await other.stop()
  })

  it('admits a machine that follows the advice for a used token and for a taken name', async () => {
    const [a, h] = [machine('a'), machine('h')]
    await a.s3('PUT', '/photos')
    const keys = await s3Load(a, 'photos').stop()
    const flags = [...a.joinFlags(machine.path('once')), '--machine', 'b']
    const created = await followAdvice(a, await h.refusal(flags))
    writeFileSync(machine.path('once'), /HF1\S+/.exec(created)![0])
    const [, flag] = /give another (--[a-z-]+)/.exec(await h.refusal(flags))!
    await h.start([...flags, flag!, 'h'])
    await expectStored(h, 'photos', keys)
  })
})

describe('long: holdfast server with short certificates', () => {
  const machine = testMachines()
  const names = ['a', 'b', 'c', 'd']
  const expiryOf = (name: string): number => {
    const pem = readFileSync(join(machine(name).dir, `security/certs/storage-${name}.pem`))
    return Date.parse(new X509Certificate(pem).validTo)
  }
  let keys: string[]

  it('renews them under load, without a restart or a failed request (server rule 7)', async () => {
    const a = machine('a')
    await a.start(['--init', '--certificate-lifetime', '30s'])
    for (const name of names.slice(1)) await machine(name).start(a.joinFlags())
    await a.s3('PUT', '/photos')
    const load = s3Load(machine('d'), 'photos')
    const lastMs = Math.max(...names.map(expiryOf))
    await until('all first certificates have expired', () => Date.now() > lastMs + 3000)
    keys = await load.stop()
    for (const name of names) {
      expect(expiryOf(name)).to.be.above(Date.now())
      expect(machine(name).running.output()).not.to.include('is restarted')
    }
  })

  it('starts after a full stop that outlasted them (server rule 8)', async () => {
    await Promise.all(names.map((name) => machine(name).stop()))
    const lastMs = Math.max(...names.map(expiryOf))
    await until('all certificates have expired', () => Date.now() > lastMs + 5000)
    await Promise.all(names.map((name) => machine(name).start()))
    await expectStored(machine('d'), 'photos', keys.slice(-10))
  })
})

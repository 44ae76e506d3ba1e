/** A cluster of `holdfast server` that loses machines and meta directories. The tests run in order. */

import { cpSync, existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { until } from '../../support/processes.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { expectStored, s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { untilStored } from '../../support/server/restore.ts'

describe('long: holdfast server after losses', () => {
  const machine = testMachines()
  const often = ['--backup-interval', '3s']
  const keys: string[] = []
  const all = (): TestMachine[] => ['a', 'b', 'c'].map(machine)

  async function joinFlags(to: TestMachine): Promise<string[]> {
    writeFileSync(machine.path('token'), await to.ok('token create'))
    return [...to.joinFlags(machine.path('token')), ...often]
  }

  before(async () => {
    const [a, b, c] = all() as [TestMachine, TestMachine, TestMachine]
    await a.start(['--init', ...often])
    await Promise.all([b, c].map((one) => one.start([...a.joinFlags(), ...often])))
    await a.untilHealthy(3)
    await a.s3('PUT', '/photos')
    keys.push(...(await s3Load(a, 'photos').stop()))
  })

  it('shows a dead machine as one line and one incident, and replaces it with one remove and one join', async () => {
    const [a, b] = [machine('a'), machine('b')]
    await a.kill()
    const { stdout } = await until('the machine is down', async () => {
      const ended = await b.cli('status')
      return ended.stdout.includes('MACHINE_DOWN') && ended
    })
    expect(stdout).not.to.match(/META_DOWN|NODE_DOWN|GATEWAY_DOWN/)
    const load = s3Load(b, 'photos')
    await b.withStore((store) =>
      until('one incident is open', async () => (await store.admin.status()).incidents.length === 1),
    )
    await followAdvice(b, stdout, { only: 'machine remove' })
    expect((await a.launch().ended).stderr).to.include('removed')
    a.erase()
    await a.start(await joinFlags(b))
    await b.untilHealthy(3)
    keys.push(...(await load.stop()))
    await expectStored(a, 'photos', keys)
    await a.ok('fsck --deep')
  })

  it('makes a machine a member again under a new id when its meta directory is lost (server rule 10)', async () => {
    const c = machine('c')
    const own = (): string | undefined => c.file.meta.find(({ pid }) => pid !== 0)?.id
    const before = own()
    await c.stop()
    rmSync(join(c.dir, 'meta'), { recursive: true })
    await c.start()
    await until('it runs another member', () => own() !== undefined && own() !== before)
    await c.untilHealthy(3)
  })

  it('lets a machine that lost its data directory join with its old disk', async () => {
    const [b, c] = [machine('b'), machine('c')]
    await c.kill()
    rmSync(c.dir, { recursive: true })
    await c.start([...(await joinFlags(b)), '--machine', 'renamed'])
    expect(c.running.output()).to.include('keeps the name c')
    await c.stop()
    await c.start()
    const { nodes } = await c.untilHealthy(3)
    expect(nodes.map(({ id }) => id)).to.include('c')
  })

  it('lets a machine whose certificates were revoked join again in its directories', async () => {
    const [b, c] = [machine('b'), machine('c')]
    await b.ok('cert revoke gateway c')
    expect((await c.running.ended).stderr).to.include('--join')
    await c.start(await joinFlags(b))
    await c.untilHealthy(3)
    await expectStored(c, 'photos', keys)
  })

  it('restores from the disks and the master key after the loss of every meta directory', async () => {
    const [a, b, c] = all() as [TestMachine, TestMachine, TestMachine]
    await b.ok(`master-key export ${machine.path('master.key')}`)
    const oldToken = await joinFlags(b)
    const index = await b.withStore(async (store) => (await store.admin.status()).meta[0]!.applied)
    await b.withStore((store) =>
      until('each machine has a newer backup', async () => {
        const { machines = [] } = (await store.admin.status()).lastBackup ?? {}
        return machines.filter((one) => one.index >= index).length === 3
      }),
    )
    await Promise.all(all().map((one) => one.kill()))
    for (const path of [join(a.dir, 'meta'), b.dir, c.dir]) rmSync(path, { recursive: true })

    // Nothing recovers by itself (server rule 10).
    a.launch()
    await until('it says what to do', () => a.running.output().includes('server --restore'))
    expect(existsSync(join(a.dir, 'meta'))).to.equal(false)
    await a.stop()
    expect(await b.refusal(['--restore'])).to.include('master key')
    writeFileSync(machine.path('wrong.key'), '0'.repeat(64))
    expect(await b.refusal(['--restore', '--master-key-file', machine.path('wrong.key')])).to.include('master key')

    const restored = await b.spawn(['--restore', '--master-key-file', machine.path('master.key')]).ended
    expect(restored.code, restored.stderr).to.equal(0)
    expect(restored.stdout).to.match(/restored the backup of .* which was .* old/)
    expect(await b.refusal(['--restore'])).to.include('newer than any backup')
    await Promise.all([b.start(), a.start()])
    expect(await c.refusal(oldToken), 'a restore voids all tokens').to.include('token')
    await c.start(await joinFlags(b))
    await until('the held deletes are released', async () => (await b.cli('deletes resume --yes')).code === 0)
    await b.untilHealthy(3)
    await expectStored(c, 'photos', keys)
    await c.ok('fsck --deep')
  })

  it('keeps a meta directory that a restore has passed over, and recovers its newer changes', async () => {
    const [a, b, c] = all() as [TestMachine, TestMachine, TestMachine]
    await until('c has a backup', () => readdirSync(join(c.disk, 'meta-backups')).length > 0)
    await c.kill()
    keys.push(...(await s3Load(b, 'photos').stop()))
    await Promise.all([a.kill(), b.kill()])
    rmSync(join(c.dir, 'meta'), { recursive: true })
    expect((await c.spawn(['--restore']).ended).code).to.equal(0)
    await c.start()
    await followAdvice(b, (await b.launch().ended).stderr, { only: '--restore' })
    await b.start()
    await a.start()
    await untilStored(c, keys)
    await until('the held deletes are released', async () => (await b.cli('deletes resume --yes')).code === 0)
    await b.untilHealthy(3)
  })

  it('restores in a data directory that still has its keys', async () => {
    const a = machine('a')
    await until('a has a backup', () => readdirSync(join(a.disk, 'meta-backups')).length > 0)
    await Promise.all(all().map((one) => one.kill()))
    for (const one of all()) rmSync(join(one.dir, 'meta'), { recursive: true })
    const restored = await a.spawn(['--restore']).ended
    expect(restored.code, restored.stderr).to.equal(0)
    await Promise.all([a.start(), machine('b').start()])
    await expectStored(machine('b'), 'photos', keys)
  })
})

describe('long: holdfast server without its first machines', () => {
  const machine = testMachines()

  it('refuses a restore while members run that joined after the backup', async () => {
    const [x, y] = [machine('x'), machine('y')]
    const backups = join(x.disk, 'meta-backups')
    await x.start(['--init'])
    await until('x has a backup', () => readdirSync(backups).some((name) => name.endsWith('.hfb')))
    cpSync(backups, machine.path('first-backups'), { recursive: true })
    await y.start(x.joinFlags())
    await x.untilHealthy(2)
    const known = readdirSync(machine.path('first-backups'))
    await until('x has a backup that knows y', () => readdirSync(backups).some((name) => !known.includes(name)))
    await x.stop()
    for (const path of [backups, join(x.dir, 'meta')]) rmSync(path, { recursive: true })
    cpSync(machine.path('first-backups'), backups, { recursive: true })
    expect(await x.refusal(['--restore'])).to.include(`meta node y at ${y.host}`)
    await y.stop()
  })

  it('replaces all three first members under load, and a machine that was off finds the new ones', async () => {
    const a = machine('a')
    await a.start(['--init'])
    const token = join(a.dir, 'join-token')
    for (const name of ['b', 'c']) await machine(name).start(a.joinFlags())
    await a.untilHealthy(3)
    const d = machine('d')
    await d.start(a.joinFlags())
    await d.s3('PUT', '/photos')
    const off = machine('off')
    writeFileSync(machine.path('storage'), await a.ok('token create --role storage'))
    await off.start(a.joinFlags(machine.path('storage')))
    await off.stop()
    const load = s3Load(d, 'photos')
    for (const [gone, added] of [
      ['a', 'e'],
      ['b', 'f'],
      ['c', undefined],
    ] as const) {
      if (added !== undefined) await machine(added).start(machine('c').joinFlags(token))
      await d.ok(`machine remove ${gone} --yes`)
      expect((await machine(gone).running.ended).stderr).to.include('removed')
    }
    await off.start(d.joinFlags(machine.path('no-token')))
    const { meta } = await d.untilHealthy(3, 4)
    expect(meta.map(({ id }) => id)).to.have.members(['d', 'e', 'f'])
    await expectStored(machine('f'), 'photos', await load.stop())
  })
})

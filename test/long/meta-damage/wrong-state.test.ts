/** Wrong records in the states of supervised servers, and in the directories that release 0.5.0 has written. */

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { cliPath, until } from '../../support/processes.ts'
import { release050 } from '../../support/released.ts'
import { putMore } from '../../support/server/file-damage.ts'
import { contentOf, expectStored, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { backupsOf, bringBackDeleted, revertObject, statesAside } from '../../support/server/wrong-records.ts'

const photos = { HOLDFAST_BUCKETS: 'photos' }
const shortLog = { HOLDFAST_SMALL_LIMITS: 'on' }
const often = ['--backup-interval', '2s']

function untilSaid(machine: TestMachine, text: string): Promise<unknown> {
  return until(`machine ${machine.name} says "${text}"`, () => machine.running.output().includes(text))
}

async function untilNextBackup(machine: TestMachine): Promise<void> {
  const newest = backupsOf(machine).at(-1)
  await until('there is a new backup', () => backupsOf(machine).at(-1) !== newest)
}

/** A Raft log that begins at the first entry would need no backup. The machines must run with `shortLog`. */
function compactLog(machine: TestMachine): Promise<void> {
  return machine.withStore(async (store) => {
    const metadata = { filler: 'x'.repeat(6000) }
    for (let i = 0; i < 500; i++) await store.put('photos', 'filler', new Uint8Array(0), { metadata })
  })
}

/** Resolves when the overwrite is committed and the server has ended on it. */
async function crashOn(machine: TestMachine, key: string): Promise<void> {
  await machine.s3('PUT', `/photos/${key}`, contentOf(key)).catch(() => undefined)
  expect((await machine.running.ended).stderr).to.include('broken invariant')
}

describe('a wrong state on one machine', () => {
  const machine = testMachines()

  it('is rebuilt under the supervisor, while the other processes keep running', async () => {
    const [one, keys] = [machine('supervised'), [] as string[]]
    await one.start(['--init'], photos)
    await putMore(one, keys, 10)
    await one.stop()
    await revertObject(one, 'key-1')
    await one.start()
    await one.s3('PUT', '/photos/key-1', contentOf('key-1'))
    await untilSaid(one, 'the state was wrong in 1 record')
    await one.untilHealthy(1)
    await expectStored(one, 'photos', keys)
    await one.stop()
  })

  it('starts on a directory on which release 0.5.0 fails at each start', async () => {
    const [one, keys] = [machine('looping'), [] as string[]]
    one.build = (await release050()).cli
    await one.start(['--init', '--single'], photos)
    await putMore(one, keys, 10)
    await one.stop()
    await revertObject(one, 'key-1')
    await one.start()
    await crashOn(one, 'key-1')
    expect((await one.launch().ended).stderr).to.include('broken invariant')
    one.build = cliPath
    await one.start()
    await expectStored(one, 'photos', keys)
    await one.untilHealthy(1)
    await one.stop()
  })

  it('finds a lost delete in the backups and journals of release 0.5.0', async () => {
    const [one, keys] = [machine('silent'), [] as string[]]
    one.build = (await release050()).cli
    await one.start(['--init', '--single'], photos)
    await putMore(one, keys, 10)
    await one.stop()
    await bringBackDeleted(one, 'key-1')
    const before = backupsOf(one).at(-1)
    await one.start(['--single', '--backup-interval', '5s'])
    await until('a backup holds the wrong record', () => backupsOf(one).at(-1) !== before)
    await one.stop()
    one.build = cliPath
    await one.start(['--single', '--backup-interval', '1h'])
    await untilSaid(one, 'the state was wrong in 1 record')
    await one.untilHealthy(1)
    expect((await one.s3('HEAD', '/photos/deleted')).status).to.equal(404)
    await expectStored(one, 'photos', keys)
    await one.stop()
  })

  it('stops with advice if every backup holds the wrong record, and the advised restore works', async () => {
    const [one, keys] = [machine('hopeless'), [] as string[]]
    await one.start(['--init', '--single'], { ...photos, ...shortLog })
    await putMore(one, keys, 10)
    await compactLog(one)
    await one.stop()
    await revertObject(one, 'key-1')
    rmSync(join(one.disk, 'meta-backups'), { recursive: true })
    await one.start(['--single'])
    await crashOn(one, 'key-1')
    const before = [backupsOf(one), statesAside(one)]
    for (let start = 0; start < 2; start++) {
      const { stderr, code } = await one.launch().ended
      expect(stderr).to.match(/cannot be used: its state fails with "broken invariant.*Nothing was deleted.*--restore/)
      expect([code === 0, stderr.includes('is built again')]).to.eql([false, start === 0])
      expect([backupsOf(one), statesAside(one)]).to.eql(before)
    }
    const restored = await one.launch(['--restore']).ended
    expect(restored.code, restored.stderr).to.equal(0)
    await one.start(['--single'])
    expect((await one.s3('PUT', '/photos/key-1', contentOf('key-1'))).status).to.equal(200)
    await expectStored(one, 'photos', keys)
  })
})

describe('a wrong state on three machines', () => {
  const machine = testMachines()
  const all = (): TestMachine[] => ['a', 'b', 'c'].map((name) => machine(name))
  const keys: string[] = []
  const startAll = (): Promise<unknown> => Promise.all(all().map((one) => one.start(often)))
  const stopAll = (): Promise<unknown> => Promise.all(all().map((one) => one.stop()))

  before(async () => {
    const [a, ...others] = all() as [TestMachine, ...TestMachine[]]
    const { cli } = await release050()
    for (const one of all()) one.build = cli
    await a.start(['--init', ...often], photos)
    for (const one of others) await one.start([...a.joinFlags(), ...often])
    await a.untilHealthy(3)
    await putMore(a, keys, 10)
    await until('each machine has a backup', () => all().every((one) => backupsOf(one).length > 0))
  })

  it('replaces the member whose wrong record is older than all its backups', async () => {
    const [a, b] = all() as [TestMachine, TestMachine]
    await untilNextBackup(b)
    await stopAll()
    await bringBackDeleted(b, 'key-1')
    for (const one of all()) {
      rmSync(join(one.disk, 'meta-backups'), { recursive: true })
      one.build = cliPath
    }
    await startAll()
    await untilSaid(b, 'It is replaced if three checks in a row find the same')
    await untilSaid(b, 'its state differs from that of the other members')
    await untilSaid(b, 'is no longer a member')
    await a.untilHealthy(3)
    for (const one of all()) if (one !== b) expect(one.running.output()).not.to.match(/state (differs|was wrong)/)
    await expectStored(b, 'photos', keys)
  })

  it('rebuilds every member if one entry breaks an assertion on all of them', async () => {
    const [a] = all() as [TestMachine]
    await Promise.all(all().map(untilNextBackup))
    await stopAll()
    for (const one of all()) await revertObject(one, 'key-2')
    await Promise.all(all().map((one) => one.start(['--backup-interval', '1h'])))
    await a.s3('PUT', '/photos/key-2', contentOf('key-2'))
    for (const one of all()) await untilSaid(one, 'the state was wrong in 1 record')
    await a.untilHealthy(3)
    await expectStored(a, 'photos', keys)
  })

  it('keeps every member if an entry fails on all their states and backups', async () => {
    const [a] = all() as [TestMachine]
    await stopAll()
    await Promise.all(all().map((one) => one.start([], shortLog)))
    await compactLog(a)
    await stopAll()
    for (const one of all()) {
      await revertObject(one, 'key-3')
      rmSync(join(one.disk, 'meta-backups'), { recursive: true })
    }
    const aside = all().map(statesAside)
    await Promise.all(all().map((one) => one.start([])))
    const put = a.s3('PUT', '/photos/key-3', contentOf('key-3')).catch(() => undefined)
    const failed = (): TestMachine[] => all().filter(({ running }) => running.output().includes('cannot be used'))
    // The last member may not learn that the entry is committed.
    await until('a majority has failed', () => failed().length >= 2)
    await Promise.all([stopAll(), put])
    expect(all().map(statesAside)).to.eql(aside)
    for (const one of all()) expect(one.running.output()).not.to.include('is no longer a member')
    const restored = await a.launch(['--restore']).ended
    expect(restored.code, restored.stderr).to.equal(0)
    await a.start([])
    expect((await a.withStore((store) => store.stat('photos', 'key-4'))).size).to.equal(contentOf('key-4').length)
  })
})

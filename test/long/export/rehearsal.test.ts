/** Default servers prove that their own disks give files back. The tests run in order. */

import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { flipByte } from '../../support/disk/damage.ts'
import { codeOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { damageFile } from '../../support/server/file-damage.ts'
import { untilJournaled } from '../../support/server/journal.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'

describe('long: the rehearsal of an export', function () {
  this.timeout(240_000)
  const machine = testMachines()
  const marked = randomBytes(200_000)
  let a: TestMachine

  const codes = async (): Promise<string[]> => {
    const { notices } = await a.withStore((store) => store.admin.status())
    return notices.flatMap(({ code }) => (code.startsWith('REHEARSAL') ? code : []))
  }
  const backups = (): string[] => readdirSync(join(a.disk, 'meta-backups')).filter((name) => name.endsWith('.hfb'))
  const scratch = (): string[] => readdirSync(join(a.disk, 'archive-scratch'))

  before(async () => {
    a = machine('a')
    await a.start(['--init'], { HOLDFAST_BUCKETS: 'photos' })
    expect((await a.s3('PUT', '/photos/marked', marked)).status).to.equal(200)
    await a.withStore(async (store) => {
      await store.put('photos', 'large', randomBytes(9 * 2 ** 20))
      await store.put('photos', 'secret', 'text', { encryption: 'cluster', md5: true })
      // As after a migration from a store that encrypts.
      await store.put('photos', 'migrated', 'text', { digests: () => ({ s3Etag: '0'.repeat(32) }) })
    })
    await untilJournaled(a)
  })

  it('passes with plain, encrypted and migrated objects, shows in the status, and leaves no file', async () => {
    expect(await a.ok('status')).to.match(/^rescue +not proven yet/m)
    const run = JSON.parse(await a.ok('rehearse --json'))
    expect(run).to.include({ machine: 'a', number: 1, outcome: 'passed' })
    expect(run.proof).to.include({ objects: 4, heldObjects: 4, readBytes: 9 * 2 ** 20 + 200_008 })
    expect(await a.ok('status')).to.match(/^rescue +proven \d+ s ago on a: its disks alone hold 100 % of the objects/m)
    expect([await codes(), scratch()]).to.eql([[], []])
  })

  it('refuses a machine that keeps no backups, and a report from a user', async () => {
    const forged = a.withStore((store) => store.admin.rescue.report({ machine: 'a', number: 2 }, undefined))
    expect(await codeOf(forged)).to.equal('PERMISSION_DENIED')
    const { code, stderr } = await a.cli('rehearse nowhere')
    expect([code, stderr.includes('use one of a')], stderr).to.eql([3, true])
  })

  it('fails on a damaged backup, takes a new one, and then passes', async () => {
    const before = backups()
    for (const name of before) damageFile(join(a.disk, 'meta-backups', name), 'flipped', 0.5)
    const { code, stdout } = await a.cli('rehearse')
    expect([code, stdout.includes('no backup is intact'), await codes()], stdout).to.eql([
      1,
      true,
      ['REHEARSAL_FAILED'],
    ])
    await until('a new backup is stored', () => backups().some((name) => !before.includes(name)))
    expect([await a.ok('rehearse'), await codes()]).to.satisfy(
      ([text, left]: [string, string[]]) => text.includes('passed') && left.length === 0,
    )
  })

  it('keeps its result over a restart, and removes what a power failure has left', async () => {
    const left = join(a.disk, 'archive-scratch', 'export-rehearsal-0123456789abcdef')
    await a.stop()
    mkdirSync(left)
    await a.start()
    expect(await a.ok('status')).to.match(/^rescue +proven/m)
    await until('the folder is gone', () => !existsSync(left))
  })

  it('fails if the master key does not open an object', async () => {
    const folder = join(a.dir, 'security')
    const files = readdirSync(folder).flatMap((name) => (name.startsWith('master.key') ? join(folder, name) : []))
    const [keys, before] = [files.map((file) => readFileSync(file)), backups()]
    for (const file of files) writeFileSync(file, `${randomBytes(32).toString('hex')}\n`)
    const { code, stdout } = await a.cli('rehearse')
    for (const [at, file] of files.entries()) writeFileSync(file, keys[at]!)
    expect([code, stdout.includes('"photos/secret"')], stdout).to.eql([1, true])
    await until('a new backup is stored', () => backups().some((name) => !before.includes(name)))
  })

  it('names an object whose replica is damaged', async () => {
    await a.ok('scrub pause')
    expect(await flipByte(a.disk, marked.subarray(1000, 1032))).to.equal(true)
    const { code, stdout } = await a.cli('rehearse')
    expect([code, stdout.includes('failed: "photos/marked": chunk')], stdout).to.eql([1, true])
    await a.ok('rm photos/marked')
  })

  it('reports the share of a machine that holds only a part, without a finding', async () => {
    const others = [machine('b'), machine('c')]
    for (const other of others) await other.start(a.joinFlags())
    await a.untilHealthy(3)
    // Placement avoids a disk that is slow at the moment, so a may get few of these objects, or none.
    const halves = await a.withStore(async (store) => {
      await store.buckets.create('halves')
      let held = 0
      for (let key = 0; key < 40; key++) {
        await store.put('halves', String(key), 'text', { replicas: 2 })
        const { chunks } = await store.stat('halves', String(key))
        held += Number(chunks[0]!.replicas.some(({ node }) => node === 'a'))
      }
      await until('any machine may fail', async () => (await store.admin.status()).tolerance?.data.machines === 1)
      return held
    })
    await untilJournaled(a)
    // The three objects that are left in photos have a replica on every machine.
    const share = Math.floor((100 * (3 + halves)) / 43)
    const text = await a.ok('rehearse')
    expect(text, text)
      .to.include('machine a rehearses')
      .and.include(`hold ${share} % of the objects, and a full export needs those of any 2 machines`)
    expect(await codes()).to.eql([])
  })
})

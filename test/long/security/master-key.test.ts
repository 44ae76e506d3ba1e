/** Rotation of the master key with real processes. The tests of each suite run in order. */

import {
  appendFileSync,
  copyFileSync,
  createReadStream,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { backupNameOf } from '../../../src/server/backups/names.ts'
import { verifyBytes } from '../../../src/server/backups/verify.ts'
import { authorityFiles } from '../../../src/main/certs/directory.ts'
import type { MasterKeyStatus } from '../../../src/main/index.ts'
import { securityFiles } from '../../../src/main/local/security-files.ts'
import { TestCluster } from '../../support/cluster.ts'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { runCli, type Running, until } from '../../support/processes.ts'
import { expectStored, s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'

const textOf = (file: string): string => readFileSync(file, 'utf8').trim()

describe('long: a rotation of the master key with holdfast server', () => {
  const machine = testMachines()
  const path = (name: string): string => machine.path(name)
  const all = (): TestMachine[] => ['a', 'b', 'c'].map(machine)
  const keys: string[] = []
  /** The objects in each backup. */
  const backups = new Map<string, string[]>()
  let oldCheck = ''

  async function backUp(name: string, through: TestMachine): Promise<void> {
    backups.set(name, [...keys])
    await through.ok(`backup ${path(name)}`)
  }

  before(async () => {
    const a = machine('a')
    await a.start(['--init'])
    await Promise.all(['b', 'c'].map((name) => machine(name).start(a.joinFlags())))
    await a.untilHealthy(3)
    await a.s3('PUT', '/photos')
    await a.ok('bucket encryption photos on')
    keys.push(...(await s3Load(a, 'photos').stop()))
    await a.withStore(async (store) => {
      for (let batch = 0; batch < 20; batch++) {
        await Promise.all(Array.from({ length: 200 }, (_, i) => store.put('photos', `empty/${batch}/${i}`, '')))
      }
    })
    oldCheck = (JSON.parse(await a.ok(`master-key export ${path('old.key')} --json`)) as { check: string }).check
    await backUp('before', a)
  })

  it('fails no S3 request while a machine is down, and the leader is killed (identity rule 10)', async () => {
    const [b, c] = [machine('b'), machine('c')]
    const load = s3Load(b, 'photos')
    await c.kill()
    await b.ok(`master-key rotate ${path('new.key')} --no-wait`)
    await until('the status names c', async () => (await b.cli('status')).stdout.includes('waits for meta node c'))
    expect((await b.cli(`master-key rotate ${path('third.key')}`)).stderr).to.include('under way')
    expect(existsSync(path('third.key'))).to.equal(false)
    expect(await b.ok('master-key cancel')).to.include('rotation    none')
    await b.ok(`master-key rotate ${path('new.key')} --no-wait`)
    await backUp('distributing', b)
    await b.withStore(async ({ admin }) => {
      const leader = (await admin.status()).meta.find(({ role }) => role === 'leader')!.id
      const started = c.start()
      await until('the key is switched', async () => (await admin.masterKey.status()).check !== oldCheck)
      process.kill(machine(leader).file.meta.find(({ pid }) => pid !== 0)!.pid, 'SIGKILL')
      await Promise.all([backUp('rewrapping', b), started])
    })
    const done = JSON.parse(await b.ok(`master-key rotate ${path('new.key')} --json`)) as MasterKeyStatus
    expect(done.rewrapped).to.be.above(4000)
    expect(await b.ok('master-key retire')).to.include(`retired     ${oldCheck}`)
    await b.untilHealthy(3)
    keys.push(...(await load.stop()))
    await expectStored(c, 'photos', keys)
    await backUp('after', b)
    expect(await b.ok('status')).to.include('MASTER_KEY_NOT_EXPORTED')
    await b.ok(`master-key export ${path('exported-again.key')}`)
    expect(await b.ok('status')).not.to.include('MASTER_KEY')
  })

  it('keeps the old key file, and the new key out of all other files', async () => {
    const text = textOf(path('new.key'))
    for (const { dir } of all()) {
      const file = securityFiles(dir).masterKey
      await until('the new key is first', () => textOf(file) === text)
      expect(textOf(`${file}.${oldCheck}`)).to.equal(textOf(path('old.key')))
    }
    const { dir } = machine('a')
    const own = readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter((name) => !name.includes('master.key'))
    for (const file of [...own.map((name) => join(dir, name)), ...[...backups.keys()].map(path)]) {
      if (statSync(file, { throwIfNoEntry: false })?.isFile() !== true) continue
      const bytes = readFileSync(file)
      expect(bytes.includes(text) || bytes.includes(Buffer.from(text, 'hex')), file).to.equal(false)
    }
  })

  it('takes an automatic backup under the new key', async () => {
    const folder = join(machine('a').disk, 'meta-backups')
    const check = (JSON.parse(await machine('a').ok('master-key status --json')) as MasterKeyStatus).check!
    const hasNewKey = (name: string): boolean =>
      name.endsWith('.hfb') && readFileSync(join(folder, name)).includes(check)
    await until('it is stored', () => readdirSync(folder).find(hasNewKey))
  })

  it('gives the new key to a former member that has only the old one', async () => {
    const c = machine('c')
    const file = securityFiles(c.dir).masterKey
    await c.stop()
    const stored = readdirSync(dirname(file)).filter((name) => name.startsWith('master.key'))
    for (const name of [...stored, '../meta']) rmSync(join(dirname(file), name), { recursive: true })
    copyFileSync(path('old.key'), file)
    await c.start()
    await until('the new key is first', () => textOf(file) === textOf(path('new.key')))
    await c.untilHealthy(3)
  })

  for (const [name, key, wrong] of [
    ['after', 'new.key', 'old.key'],
    ['rewrapping', 'new.key', 'old.key'],
    ['distributing', 'new.key', undefined],
    ['distributing', 'old.key', undefined],
    ['before', 'old.key', 'new.key'],
  ] as const) {
    it(`restores the backup "${name}" with ${key} alone (identity rule 10)`, async () => {
      const a = machine('a')
      await Promise.all(
        all()
          .filter(({ running }) => running.child.signalCode === null)
          .map((one) => one.kill()),
      )
      const folder = join(a.disk, 'meta-backups')
      for (const lost of [a.dir, folder]) rmSync(lost, { recursive: true })
      mkdirSync(folder)
      const summary = await verifyBytes(await createXxHasher(), createReadStream(path(name)))
      copyFileSync(path(name), join(folder, backupNameOf(summary)))
      const restore = (file: string) => a.spawn(['--restore', '--master-key-file', path(file)]).ended
      if (wrong !== undefined)
        expect((await restore(wrong)).stderr)
          .to.include('master key is wrong')
          .and.include(oldCheck)
      const restored = await restore(key)
      // The disk may show changes after this backup, which makes the restore incomplete.
      expect(restored.code, restored.stderr).to.equal(restored.stderr.includes('the restore is incomplete') ? 6 : 0)
      await a.start([])
      await until('the objects are readable', () => expectStored(a, 'photos', backups.get(name)!).then(() => true))
    })
  }
})

describe('long: a rotation of the master key with separate nodes', () => {
  let cluster: TestCluster
  after(async () => await cluster?.stop())

  it('follows the manual, and then allows a rehearsal of an older backup and a recovery', async () => {
    cluster = await TestCluster.start({ secure: true, storage: 3, zones: 3, witnesses: ['m3'] })
    const file = authorityFiles(cluster.certificates).masterKey
    const [next, backup] = [join(cluster.directory, 'new.key'), join(cluster.directory, 'old.hfb')]
    const old = textOf(file)
    await cluster.ok(['mb', 'photos'])
    await cluster.ok(['bucket', 'encryption', 'photos', 'on'])
    await cluster.ok(['put', '-', 'photos/cat', '--write', 'all'], 'meow')
    await cluster.ok(['backup', backup])
    expect((await cluster.run(['master-key', 'rotate', next])).stderr).to.include('further line')
    appendFileSync(file, textOf(next))
    expect(await cluster.run(['master-key', 'rotate', next])).to.include({ code: 0 })
    expect(await cluster.run(['master-key', 'retire'])).to.include({ code: 0 })
    expect(textOf(file)).to.equal(`${old}\n${textOf(next)}`)

    writeFileSync(file, `${textOf(next)}\n${old}\n`)
    const { directory, listen } = await cluster.newMeta('m9')
    const place = ['--data', directory, '--id', 'm9', '--listen', listen]
    expect((await runCli(['restore', backup, ...place, '--copy', '--master-key-file', file])).code).to.equal(0)
    cluster.startNode('m9')
    await cluster.untilReady('m9')
    const copy = await cluster.connect({ meta: [listen] })
    try {
      expect(await (await copy.get('photos', 'cat')).text()).to.equal('meow')
    } finally {
      await copy.close()
    }
    await cluster.kill('m9')
    cluster.nodes.splice(cluster.nodes.indexOf(cluster.node('m9')), 1)

    copyFileSync(next, file)
    for (const id of ['m1', 'm2', 'm3']) await cluster.kill(id)
    const recover = ['meta', 'recover', '--data', cluster.node('m1').directory, '--id', 'm1', '--yes']
    await until('it is recovered', async () => (await runCli([...recover, '--master-key-file', file])).code === 0)
    cluster.startNode('m1')
    await until('it is readable', async () => (await cluster.run(['get', 'photos/cat', '-'])).stdout === 'meow')
  })
})

describe('long: a rotation of the master key with holdfast up', () => {
  let root = ''
  let up: Running | undefined
  after(async () => {
    await stopUp(up)
    rmSync(root, { recursive: true, force: true })
  })

  it('is one command, which refuses a bad file and can be repeated', async () => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-rotate-'))
    const dir = join(root, 'cluster')
    const run = (args: string, input?: string) => runCli([...args.split(' '), '--dir', dir], input, root)
    up = await startUp(dir, [])
    for (const args of ['mb photos', 'bucket encryption photos on']) await run(args)
    await run('put - photos/cat', 'meow')
    writeFileSync(join(root, 'bad.key'), 'no key')
    for (const bad of ['bad.key', '-', '.', 'bad.key/below', 'ab'.repeat(32)]) {
      expect((await run(`master-key rotate ${bad}`)).stderr)
        .to.match(/^holdfast: [^\n]+\n$/)
        .and.not.include('abab')
    }
    expect((await run('master-key rotate new.key')).stdout).to.include('finished')
    expect(statSync(join(root, 'new.key')).mode & 0o777).to.equal(0o600)
    expect((await run('master-key rotate new.key')).stdout).to.include('Nothing changed')
    expect((await run('master-key export')).stdout.trim()).to.equal(textOf(join(root, 'new.key')))
    await stopUp(up)
    up = await startUp(dir, [])
    expect((await run('get photos/cat -')).stdout).to.equal('meow')
  })
})

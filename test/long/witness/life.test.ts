/** A witness machine through losses, renewals, a roll and its replacement. The tests run in order. */

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { RollReport } from '../../../src/main/index.ts'
import { slotNames } from '../../../src/meta/wal/hard-state.ts'
import { runCli, until } from '../../support/processes.ts'
import { childrenOf, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { installRelease, LaunchedServer } from '../../support/server/releases.ts'
import { joinWitness, untilWitness, witnessToken } from '../../support/server/witness.ts'

describe('long: the life of a witness machine', function () {
  this.timeout(300_000)
  const units: LaunchedServer[] = []
  after(() => Promise.all(units.map((unit) => unit.stop())))
  const machine = testMachines()
  let [a, b, w] = [] as unknown as [TestMachine, TestMachine, TestMachine]

  before(async () => {
    ;[a, b, w] = [machine('a'), machine('b'), machine('w')]
    await a.start(['--init', '--certificate-lifetime', '40s'])
    await b.start(a.joinFlags())
    await joinWitness(w, a)
    expect(w.running.output()).to.include('witness w is a meta member')
  })

  it('renews its certificate', async () => {
    const path = join(w.dir, 'security/certs/meta-w.pem')
    const first = readFileSync(path, 'utf8')
    const [shown] = JSON.parse((await runCli(['cert', 'show', path, '--json'])).stdout).certificates
    expect(shown.role).to.equal('witness')
    await until('the first one has expired', () => Date.now() > shown.notAfterMs + 2000)
    expect(readFileSync(path, 'utf8')).not.to.equal(first)
    await untilWitness(a, 'w')
  })

  it('refuses disks, a restore and the directory of a server, and says that it is stopped', async () => {
    await w.stop()
    expect(await w.cli('status'))
      .to.include({ code: 5 })
      .and.property('stdout')
      .includes('is not running')
    expect(await w.refusal(['--disk', w.disk])).to.include('leave out --disk')
    expect(await w.refusal(['--restore'])).to.include('run --restore on a server')
    await w.startAsUnit()
    await untilWitness(a, 'w')
  })

  const losses: Readonly<Record<string, (meta: string) => void>> = {
    'its meta directory is lost': (meta) => rmSync(meta, { recursive: true }),
    'its log is lost': (meta) => {
      for (const name of readdirSync(meta).filter((one) => /^raft-(segments|tail)/.test(one)))
        rmSync(join(meta, name), { recursive: true })
    },
    'its votes are damaged': (meta) => {
      for (const name of slotNames) writeFileSync(join(meta, name), 'damaged')
    },
  }
  for (const [at, [loss, cause]] of Object.entries(losses).entries()) {
    it(`returns under a new id if ${loss}`, async () => {
      await w.kill()
      cause(join(w.dir, 'meta'))
      await w.startAsUnit()
      expect(w.running.output()).to.include('returns under a new id').and.not.include('--restore')
      await untilWitness(a, `w-${at + 2}`)
      await until('it votes', async () => (await w.cli('status')).code === 0)
    })
  }

  it('joins again after the loss of all its files', async () => {
    await w.kill()
    w.erase()
    const { stderr } = await w.launch(a.joinFlags(await witnessToken(a))).ended
    expect(stderr).to.include('If it replaces that witness, run "holdfast machine remove w" first')
    await a.ok('machine remove w')
    await joinWitness(w, a)
    await untilWitness(a, 'w-5')
  })

  it('keeps a second witness as a spare', async () => {
    const spare = machine('spare')
    await joinWitness(spare, a)
    expect(await spare.ok('status')).to.include('waits as a spare, because the cluster uses one witness, and has w')
    await a.ok('machine remove spare')
    expect((await spare.running.ended).stderr).to.include('was removed')
  })

  it('is one step of a roll', async () => {
    let newest = machine.path('releases/1.0.0')
    installRelease(newest, '1.0.0')
    await Promise.all([a, b, w].map((one) => one.stop()))
    units.push(...[a, b, w].map((one) => new LaunchedServer(one, () => newest)))
    await a.untilHealthy(3, 2)
    installRelease(machine.path('releases/1.0.1'), '1.0.1')
    newest = machine.path('releases/1.0.1')
    const report = JSON.parse(await a.ok('upgrade --roll --json')) as RollReport
    expect(report.machines.map((one) => `${one.machine} ${one.result}`)).to.have.members(['a done', 'b done', 'w done'])
    expect(report.client?.failed).to.equal(0)
    expect(readFileSync(join(w.dir, 'release'), 'utf8')).to.equal('1.0.1\n1.0.0\n')
  })

  it('stops its meta node when a third server joins', async () => {
    await a.ok(`token create`).then((token) => writeFileSync(machine.path('token'), token))
    await machine('c').start(a.joinFlags(machine.path('token')))
    await until('it is a spare', async () => (await w.cli('status')).stdout.includes('the cluster has 3 servers'))
    await until('it runs no node', () => childrenOf(w.file.pid!).length === 0)
  })
})

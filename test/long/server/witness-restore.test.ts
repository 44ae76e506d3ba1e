/** Two real servers fail in turn beside a witness. The commands are those of docs/operating/recover.md. */

import { expect } from 'chai'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { runCli, until } from '../../support/processes.ts'
import { contentOf, expectStored, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { joinWitness } from '../../support/server/witness.ts'

function put(server: TestMachine, key: string): Promise<unknown> {
  return until(`${server.name} stores ${key}`, async () =>
    expect((await server.s3('PUT', `/pair/${key}`, contentOf(key))).status).to.equal(200),
  )
}

describe('holdfast server: alternating failures beside a witness', function () {
  this.timeout(180_000)
  const machine = testMachines()
  const restore = ({ dir }: TestMachine): ReturnType<typeof runCli> => runCli(['server', '--restore', '--data', dir])
  const statusOf = async (server: TestMachine): Promise<string> =>
    (await server.cli('status')).stdout.replace(/\s+/g, ' ')

  /** Leaves alpha running without a leader. */
  async function alternate(key: string, end: 'kill' | 'stop'): Promise<void> {
    const [alpha, bravo] = [machine('alpha'), machine('bravo')]
    await alpha.kill()
    await put(bravo, key)
    await bravo[end]()
    alpha.launch()
    await until('status names the choice', async () =>
      expect(await statusOf(alpha)).to.match(
        /bravo has newer changes: start bravo, or restore on alpha and lose all since 2/,
      ),
    )
  }

  it('waits for the server that has the newer changes, and loses nothing', async () => {
    const [alpha, bravo] = [machine('alpha'), machine('bravo')]
    await alpha.start(['--init'])
    await bravo.start(alpha.joinFlags())
    await joinWitness(machine('witness'), alpha)
    await alpha.untilHealthy(3, 2)
    await alpha.ok('mb pair')
    await put(alpha, 'both')
    await alternate('first', 'kill')
    expect(await statusOf(alpha)).to.contain('holdfast help recover/the-server-that-wrote-alone')
    await bravo.start()
    await alpha.untilHealthy(3, 2)
    await until('both serve', () => expectStored(alpha, 'pair', ['both', 'first']).then(() => true))
  })

  it('refuses a restore while the witness hears a leader (pair rule 8)', async () => {
    const [alpha, bravo] = [machine('alpha'), machine('bravo')]
    await alpha.kill()
    await put(bravo, 'second')
    const { code, stderr } = await restore(alpha)
    expect(stderr).to.contain('witness witness hears a leader')
    expect(code).not.to.equal(0)
    await alpha.start()
    await alpha.untilHealthy(3, 2)
  })

  it('overrules the witness, so that the other server cannot lead while the restored one is off (pair rule 8)', async () => {
    const [alpha, bravo, witness] = [machine('alpha'), machine('bravo'), machine('witness')]
    // The journal, which the export reads, may lack the last second before a crash.
    await alternate('lost', 'stop')
    await alpha.stop()
    // The witness cannot learn of the restore by asking.
    witness.running.child.kill('SIGSTOP')
    const { code, stdout, stderr } = await restore(alpha).finally(() => witness.running.child.kill('SIGCONT'))
    expect(code, stdout + stderr).to.equal(6)
    expect(stderr).to.contain('the restore is incomplete: witness witness shows that the cluster made changes after')
    expect(existsSync(join(witness.dir, 'meta', 'raft-overruled'))).to.equal(true)
    await until('the witness has stopped', () =>
      witness.running.output().includes('a restore has overruled this witness'),
    )
    bravo.launch()
    await until('bravo runs', async () =>
      expect(await statusOf(bravo)).to.contain('no quorum: 1 of 2 meta nodes answer'),
    )
    expect((await bravo.cli('mb second-history --timeout 5s')).code).not.to.equal(0)
  })

  it('shows two histories when the other server has returned', async () => {
    const [alpha, bravo] = [machine('alpha'), machine('bravo')]
    await alpha.startAsUnit()
    await expectStored(alpha, 'pair', ['both', 'first', 'second'])
    expect((await alpha.s3('GET', '/pair/lost')).status).to.equal(404)
    await until('bravo says so', () => bravo.running.output().includes('may hold changes that the cluster has lost'))
    await put(alpha, 'new')
    expect(await alpha.ok('deletes status')).to.match(/journal .* of machine bravo .* that the metadata lacks/)
    await runCli(['export', '--disk', bravo.disk, '--into', machine.path('out')])
    expect(existsSync(join(machine.path('out'), 'pair', 'lost'))).to.equal(true)
  })

  it('takes the witness back under a new id when a second server has joined', async () => {
    const [alpha, bravo, charlie] = [machine('alpha'), machine('bravo'), machine('charlie')]
    await bravo.stop()
    writeFileSync(machine.path('token'), await alpha.ok('token create'), { mode: 0o600 })
    await charlie.start(alpha.joinFlags(machine.path('token')))
    await until('bravo is removed', () => alpha.ok('machine remove bravo'))
    // The disks of the server that returned have shown later changes, which only the operator gives up.
    expect((await alpha.cli('takeover --yes')).stdout).to.contain('later changes')
    await alpha.ok('deletes resume --yes')
    const { meta } = await alpha.untilHealthy(3, 2)
    expect(meta.find(({ role }) => role === 'witness')?.id).to.equal('witness-2')
    await alpha.kill()
    await put(charlie, 'last')
  })
})

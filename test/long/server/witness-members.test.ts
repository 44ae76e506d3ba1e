/** Two real servers and a witness grow, shrink and replace their machines, under an S3 load. */

import { expect } from 'chai'
import { writeFileSync } from 'node:fs'
import { until } from '../../support/processes.ts'
import { expectStored, s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'
import { joinWitness } from '../../support/server/witness.ts'

/** Two servers need three disks for the three replicas that a third server brings. */
function twoDisks({ disk }: TestMachine): string[] {
  return ['--disk', disk, `${disk}-2`]
}

describe('holdfast server: the members beside a witness', function () {
  this.timeout(180_000)
  const machine = testMachines()
  const keys: string[] = []

  async function untilMembers(server: TestMachine, ...ids: readonly string[]): Promise<void> {
    await until(`the members are ${ids.join()}`, async () => {
      const { meta, verdict, codes } = await server.withStore(({ admin }) => admin.status({ timeoutMs: 3000 }))
      expect([verdict, ...meta.map(({ id }) => id)], JSON.stringify(codes)).to.eql(['healthy', ...ids])
      return true
    })
  }

  /** No request may fail. */
  async function underLoad(server: TestMachine, work: () => Promise<unknown>): Promise<void> {
    const load = s3Load(server, 'pair')
    try {
      await work()
    } finally {
      keys.push(...(await load.stop()))
    }
  }

  it('names the command for a witness on two machines, and then survives one', async () => {
    const [alpha, bravo] = [machine('alpha'), machine('bravo')]
    await alpha.start(['--init', ...twoDisks(alpha)])
    await bravo.start([...alpha.joinFlags(), ...twoDisks(bravo)])
    await untilMembers(alpha, 'alpha', 'bravo')
    await alpha.ok('mb pair')
    const status = async (): Promise<string> => (await alpha.ok('status')).replace(/\s+/g, ' ')
    await until('status advises', async () => expect(await status()).to.contain('holdfast token create --role witness'))

    await underLoad(alpha, () => joinWitness(machine('witness'), alpha))
    await untilMembers(alpha, 'alpha', 'bravo', 'witness')
    expect(await status()).not.to.contain('--role witness')
    expect(await alpha.ok('machine ls')).to.match(/^witness +witness .* up +witness \(witness\)/m)
    const { tolerance } = await alpha.withStore(({ admin }) => admin.status())
    expect(tolerance?.metadata.machines).to.equal(1)
  })

  it('takes the file of "holdfast apply"', async () => {
    const alpha = machine('alpha')
    const file = machine.path('cluster.yaml')
    writeFileSync(file, 'buckets:\n  applied: {}\ndefaults:\n  replicas: grow\n')
    await alpha.ok(`apply ${file}`)
    expect(await alpha.ok('ls')).to.contain('applied')
  })

  it('stops no server during the maintenance of the witness', async () => {
    const alpha = machine('alpha')
    expect(await alpha.ok('machine maintain witness')).to.contain('machine witness is in maintenance')
    expect((await alpha.cli('machine maintain bravo')).stderr).to.contain('the cluster would stop')
    await alpha.ok('machine activate witness')
  })

  it('says that the other server writes alone during a maintenance', async () => {
    const alpha = machine('alpha')
    expect(await alpha.ok('machine maintain bravo')).to.contain('machine alpha writes alone meanwhile')
    await alpha.ok('machine activate bravo')
    await alpha.untilHealthy(3, 2)
  })

  it('grows to three servers and shrinks back, and no request fails', async () => {
    const [alpha, charlie] = [machine('alpha'), machine('charlie')]
    await underLoad(alpha, async () => {
      await charlie.start([...alpha.joinFlags(), ...twoDisks(charlie)])
      await untilMembers(alpha, 'alpha', 'bravo', 'charlie')
      expect(await alpha.ok('machine ls')).to.match(/^witness +witness .* up +- /m)
      await alpha.ok('meta transfer charlie')
      await alpha.ok('machine remove charlie')
      await untilMembers(alpha, 'alpha', 'bravo', 'witness-2')
    })
    await expectStored(machine('bravo'), 'pair', keys.slice(-50))
  })

  it('replaces a dead witness, and no request fails', async () => {
    const alpha = machine('alpha')
    await underLoad(alpha, async () => {
      await machine('witness').kill()
      await until('it is removed', () => alpha.ok('machine remove witness'))
      await joinWitness(machine('yankee'), alpha)
      await untilMembers(alpha, 'alpha', 'bravo', 'yankee')
    })
  })

  it('replaces a dead server while the other takes writes', async () => {
    const [alpha, bravo, delta] = [machine('alpha'), machine('bravo'), machine('delta')]
    await alpha.kill()
    await until('the survivor writes', async () => expect((await bravo.s3('PUT', '/pair/x', 'x')).status).to.equal(200))
    await underLoad(bravo, async () => {
      await bravo.ok('machine remove alpha')
      writeFileSync(machine.path('token'), await bravo.ok('token create'), { mode: 0o600 })
      await delta.start([...bravo.joinFlags(machine.path('token')), ...twoDisks(delta)])
      await delta.untilHealthy(3, 2)
    })
    await bravo.kill()
    await until('the new server serves', () => expectStored(delta, 'pair', keys.slice(0, 1)).then(() => true))
    await expectStored(delta, 'pair', keys)
  })
})

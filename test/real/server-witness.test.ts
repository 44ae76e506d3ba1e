/** Two real servers and a witness machine. */

import { expect } from 'chai'
import { expectStored, contentOf, childrenOf, testMachines } from '../support/server/machines.ts'
import { until } from '../support/processes.ts'
import { joinWitness, witnessToken } from '../support/server/witness.ts'

describe('holdfast server: a witness', () => {
  const machine = testMachines()

  it('joins without a disk, waits for a second server, and then keeps the quorum', async () => {
    const [alpha, bravo, witness] = [machine('alpha'), machine('bravo'), machine('witness')]
    await alpha.start(['--init'])
    witness.hasDisk = false
    const flags = alpha.joinFlags(await witnessToken(alpha))
    const refused = await witness.refusal([...flags, '--disk', witness.disk, '--s3-tls', 'off'])
    expect(refused).to.contain('a witness only votes').and.to.contain('leave out --disk, --s3-tls')

    await joinWitness(witness, alpha)
    expect(witness.running.output())
      .to.contain('waits as a spare, because the cluster has one server')
      .and.to.contain('runs on the host of server alpha')
    expect(childrenOf(witness.running.pid)).to.eql([])
    expect((await alpha.cli('doctor')).stdout)
      .to.contain('WITNESS_SPARE')
      .and.to.contain('WITNESS_SHARES_HOST')

    await bravo.start(alpha.joinFlags())
    const { meta } = await alpha.untilHealthy(3, 2)
    expect(meta.find(({ id }) => id === 'witness')?.role).to.equal('witness')
    await until('it votes', async () => expect(await witness.ok('status')).to.contain('votes, and hears the leader'))
    expect(childrenOf(witness.running.pid)).to.have.length(1)
    expect(
      alpha.file.meta.map(({ id }) => id),
      'the members that clients call',
    ).to.eql(['alpha', 'bravo'])

    await alpha.ok('mb pair')
    expect((await alpha.s3('PUT', '/pair/one', contentOf('one'))).status).to.equal(200)
    await alpha.kill()
    await until('the survivor serves', () => expectStored(bravo, 'pair', ['one']).then(() => true))
    expect((await bravo.s3('PUT', '/pair/two', contentOf('two'))).status).to.equal(200)
    expect((await bravo.cli('status')).stdout).to.contain('machine bravo writes alone since')

    await bravo.kill()
    await until('it has no leader', async () =>
      expect((await witness.cli('doctor')).stdout).to.contain('hears no leader'),
    )
  })
})

/** Live drills on two servers and a witness with default settings. */

import { expect } from 'chai'
import { serverScenarios } from '../../../src/drills/live/server-scenarios.ts'
import { passDrill } from '../../support/server/drills.ts'
import { testMachines } from '../../support/server/machines.ts'
import { joinWitness } from '../../support/server/witness.ts'

describe('live drills on two servers and a witness', function () {
  this.timeout(300_000)
  const machine = testMachines()

  before(async () => {
    const a = machine('a')
    await a.start(['--init', '--zone', 'a'])
    await machine('b').start([...a.joinFlags(), '--zone', 'b'])
    await joinWitness(machine('w'), a)
    await a.untilHealthy(3, 2)
  })

  afterEach(() => machine('a').untilHealthy(3, 2))

  for (const { name } of serverScenarios.filter((one) => one.name !== 'wrong-delete')) {
    it(`passes ${name}`, async () => {
      const { volume } = await passDrill(machine('a'), name)
      if (name.startsWith('lose-machine')) expect(volume?.flushes).to.be.above(1)
    })
  }
})

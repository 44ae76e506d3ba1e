/** A clean restart of `holdfast server` is no loss (docs/RULES.md, rule 29). */

import { testMachines } from '../support/server/machines.ts'
import { expectCleanRestart, fill } from '../support/server/restarts.ts'

describe('holdfast server: a clean restart', () => {
  const machine = testMachines()

  it('reports no loss at any moment with 8,000 objects', async () => {
    const one = machine('one')
    await one.start(['--init'])
    await fill(one, 8000)
    await expectCleanRestart(one, async () => {
      await one.stop()
      await one.start()
      await one.untilHealthy(1)
    })
  })
})

/** A server whose clock was wrong. test/long/enrollment has the other cases. */

import { requires } from '../support/requires.ts'
import { needsFaketime, setClock } from '../support/server/clocks.ts'
import { putMore } from '../support/server/file-damage.ts'
import { expectStored, testMachines } from '../support/server/machines.ts'

requires(needsFaketime).describe('holdfast server with a corrected clock', () => {
  const machine = testMachines()

  it('starts after an --init 2 hours ahead, and after a restart 400 days ahead', async () => {
    const [one, keys] = [machine('one'), [] as string[]]
    for (const offset of ['+2h', '+400d']) {
      await one.start(['--init', '--single'], setClock(machine.path('clock'), offset))
      await one.stop()
      await one.startAsUnit()
      await putMore(one, keys, 11)
      await expectStored(one, 'photos', keys)
      await one.stop()
    }
  })
})

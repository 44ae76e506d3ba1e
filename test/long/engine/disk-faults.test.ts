/** Fails every system call of the engine once: see test/support/disk/fault-run.ts. */

import { failEach, systemFaults } from '../../support/disk/fault-run.ts'
import { mayTrace } from '../../support/disk/strace.ts'
import { requires } from '../../support/requires.ts'

requires({ 'strace that may trace': mayTrace() }).describe('real disk: every system call fails once', () => {
  for (const fault of systemFaults) {
    const where = fault.paths === undefined ? '' : ' of the index'
    it(`${fault.call}${where}: ${fault.fault} loses nothing acknowledged, and is reported`, () => failEach(fault, true))
  }
})

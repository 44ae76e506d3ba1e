/** The shortest `npm run ageing` on two servers and a witness. Each restart makes the other server write alone. */

import { join } from 'node:path'
import { expect } from 'chai'
import { ageingNeeds } from '../../ageing/namespace.ts'
import { spawnProgram } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const main = join(import.meta.dirname, '../../ageing/main.js')

requires(ageingNeeds()).describe('long: ageing with a witness', () => {
  it('keeps the data of two servers right through restarts and two restores', async function () {
    this.timeout(20 * 60_000)
    const flags = '--minutes 0 --machines 2 --single --small --seed 1'.split(' ')
    const { code, stdout, stderr } = await spawnProgram(process.execPath, [main, ...flags]).ended
    expect(code, stdout + stderr).to.equal(0)
    for (const event of ['restarts', 'restores from the archive', 'restores from the journal'])
      expect(stdout).to.match(new RegExp(`^  [1-9]\\d* ${event}$`, 'm'))
  })
})

/** The shortest `npm run ageing`. Its load ends when each event has happened a few times, however long that takes. */

import { join } from 'node:path'
import { expect } from 'chai'
import { ageingNeeds } from '../../ageing/namespace.ts'
import { spawnProgram } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const main = join(import.meta.dirname, '../../ageing/main.js')

requires(ageingNeeds()).describe('long: ageing', () => {
  it('keeps the data of three servers right through compactions, backups, prunings, a snapshot and two restores', async function () {
    this.timeout(20 * 60_000)
    const flags = '--minutes 0 --machines 3 --single --small --seed 1'.split(' ')
    const { code, stdout, stderr } = await spawnProgram(process.execPath, [main, ...flags]).ended
    expect(code, stdout + stderr).to.equal(0)
    for (const event of ['Raft snapshots installed', 'restores from the archive', 'restores from the journal'])
      expect(stdout).to.match(new RegExp(`^  [1-9]\\d* ${event}$`, 'm'))
  })
})

/** The shortest `npm run ageing` with its archive on a disk that comes and goes. */

import { join } from 'node:path'
import { expect } from 'chai'
import { ageingNeeds } from '../../ageing/namespace.ts'
import { spawnProgram } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const main = join(import.meta.dirname, '../../ageing/main.js')

requires(ageingNeeds()).describe('long: ageing with an archive in a directory', () => {
  it('prunes, restores and takes over an archive whose disk is unmounted again and again', async function () {
    this.timeout(20 * 60_000)
    const flags = '--minutes 0 --machines 1 --single --small --directory --seed 1'.split(' ')
    const { code, stdout, stderr } = await spawnProgram(process.execPath, [main, ...flags]).ended
    expect(code, stdout + stderr).to.equal(0)
    for (const event of ['unmounts of the archive', 'restores from the archive'])
      expect(stdout).to.match(new RegExp(`^  [1-9]\\d* ${event}$`, 'm'))
  })
})

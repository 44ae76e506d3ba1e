/** Root goes on as the owner of a path, or says why it cannot. Each case has its own process, because the change is final. */

import { execFileSync } from 'node:child_process'
import { chownSync } from 'node:fs'
import { expect } from 'chai'
import { requires } from '../../support/requires.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const refusingNode = `
  for (const name of ['setgid', 'setuid', 'setegid', 'seteuid'])
    process[name] = () => { throw Object.assign(new Error(name + '() disabled'), { code: 'ERR_INVALID_STATE' }) }`

requires({ root: process.geteuid?.() === 0 }).describe('a Node.js that cannot change its user', () => {
  const path = temporaryDirectory()

  for (const [name, call] of Object.entries({
    becomeOwner: 'becomeOwner(path); work()',
    asOwnerOf: 'await asOwnerOf(path, work)',
  })) {
    it(`makes ${name} advise a remedy, and do nothing as root`, () => {
      chownSync(path(), 65_534, 65_534)
      const script = `
        import { ${name} } from '${import.meta.resolve('../../../src/main/process/owner.js')}'
        ${refusingNode}
        const [path, work] = [process.argv[1], () => console.log('worked')]
        try { ${call} } catch (error) { console.log(error.code, error.message) }`
      const output = execFileSync(process.execPath, ['--input-type=module', '--eval', script, path()], {
        encoding: 'utf8',
      })
      expect(output).to.match(/^USAGE this build of Node\.js cannot switch .*: use Node\.js 22 or later.*\n$/)
    })
  }
})

/** The names that `ps` shows. long/package/bare-debian looks at those of a running server. */

import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const report = `
const read = (name) => require('node:fs').readFileSync('/proc/self/' + name, 'utf8')
process.on('exit', () => process.stderr.write(read('comm') + read('cmdline').replaceAll('\\0', ' ')))`

describe('the name of a process', () => {
  const at = temporaryDirectory()
  const names = {
    server: 'hf-server',
    storage: 'hf-storage',
    console: 'hf-console',
    replicator: 'hf-replicator',
    'replicator --archive-dir a': 'hf-archiver',
    'replicator --archive-dir=a': 'hf-archiver',
    status: 'holdfast',
  }

  for (const [command, name] of Object.entries(names)) {
    it(`is ${name} for "${command}", and its arguments stay`, () => {
      writeFileSync(at('report.cjs'), report)
      const args = ['--require', at('report.cjs'), 'bin/holdfast', ...command.split(' '), '--help']
      const { stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
      expect(stderr).to.equal(`${name}\n${process.execPath} ${args.join(' ')} `)
    })
  }
})

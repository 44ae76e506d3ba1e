/** The certificate commands of the install guide, and the files that its later steps expect from them. */

import { existsSync, readFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { cliPath, runCommand } from '../support/processes.ts'

describe('the install guide', () => {
  it('creates every certificate and key that its later steps name', async () => {
    const guide = readFileSync('docs/operating/install.md', 'utf8').replace('in 1 2 3', 'in 1').replaceAll('$N', '1')
    const commands = guide.split('```').find((block) => block.includes('\nholdfast cert init')) ?? ''
    const named = guide.match(/(?:\/etc\/holdfast|holdfast-certs|machine1)\/[\w-]+\.(?:pem|key)/g) ?? []
    expect(named).to.include('/etc/holdfast/master.key')
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-guide-'))
    try {
      const script = `cd "$1"; node=$2; cli=$3; holdfast() { "$node" "$cli" "$@"; }; scp() { :; }; ${commands.slice(3)}`
      const { code, output } = await runCommand('sh', ['-ec', script, 'sh', directory, process.execPath, cliPath])
      expect(code, output).to.equal(0)
      // The guide installs the files of machine1 in /etc/holdfast.
      const missing = named.filter((path) => !existsSync(join(directory, path.replace('/etc/holdfast', 'machine1'))))
      expect(missing).to.deep.equal([])
    } finally {
      await rm(directory, { recursive: true })
    }
  })
})
